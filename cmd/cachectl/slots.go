package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/client"
)

type slotsCmd struct {
	All   bool   `help:"List every slot range with its primary and replicas."`
	By    string `enum:",ops,bytes,keys,cpu" default:"" placeholder:"ops|bytes|keys|cpu" help:"List the top slots by recent ops/s, memory, number of keys or CPU time."`
	Limit int    `placeholder:"N" help:"Number of slots to list with --by. Default: 20."`
	watchFlags
}

func (*slotsCmd) Help() string {
	return `Every key belongs to one of 16384 slots. By default, this command shows each node's primary slots, which usually form many
ranges, and the nodes that replicate them.

With --by, it lists the busiest or largest slots. OPS, CPU-MS, IN and OUT are totals of the commands that ran on the slot's current
primary since it became the primary.

    cachectl slots --all
    cachectl slots --by ops --limit 5`
}

func (s *slotsCmd) Validate() error {
	switch {
	case s.By == "" && s.Limit != 0:
		return errors.New("--limit requires --by")
	case s.By != "" && s.All:
		return errors.New("--all cannot be combined with --by; use --limit")
	case s.Limit < 0 || s.Limit > client.TotalSlots:
		return fmt.Errorf("--limit must be from 1 to %d", client.TotalSlots)
	}
	return nil
}

func (s *slotsCmd) Run(e *env) error {
	if s.By != "" {
		return s.runBy(e)
	}
	var ranges []client.SlotRange
	err := e.withConn(e.ctx, func(ctx context.Context, c *client.Conn) (err error) {
		ranges, err = c.Slots(ctx)
		return err
	})
	switch {
	case err != nil:
		return err
	case e.json:
		return e.writeJSON(ranges)
	case s.All:
		e.showRanges(ranges)
	default:
		fmt.Fprint(e.stdout, placement(ranges))
	}
	return nil
}

// showRanges prints a row for each range.
func (e *env) showRanges(ranges []client.SlotRange) {
	rows := make([][]any, len(ranges))
	for i, r := range ranges {
		replicas := make([]string, len(r.Replicas))
		for j, n := range r.Replicas {
			replicas[j] = n.Addr
		}
		rows[i] = []any{r.Start, r.End, r.End - r.Start + 1, r.Primary.Addr, strings.Join(replicas, ",")}
	}
	e.table([]any{"first", "last", "count", "primary", "replicas"}, rows)
}

// shownLines is how many lines of ranges are shown for a node.
const shownLines = 3

// nodeSlots holds one node's primary slots.
type nodeSlots struct {
	slots    int
	ranges   [][2]int // first and last slot
	replicas []string // addresses of the nodes that replicate any of the slots
}

// add adds slots, which come in ascending order.
func (s *nodeSlots) add(first, last int) {
	s.slots += last - first + 1
	if n := len(s.ranges); n > 0 && s.ranges[n-1][1]+1 == first {
		s.ranges[n-1][1] = last
		return
	}
	s.ranges = append(s.ranges, [2]int{first, last})
}

// text lists the ranges.
func (s *nodeSlots) text() string {
	list := make([]string, len(s.ranges))
	for i, r := range s.ranges {
		if list[i] = fmt.Sprintf("%d-%d", r[0], r[1]); r[0] == r[1] {
			list[i] = strconv.Itoa(r[0])
		}
	}
	return wrap(list, shownLines, " (--all)")
}

// placement formats a paragraph for each primary, sorted by address, and then the unassigned slots.
func placement(ranges []client.SlotRange) string {
	byNode, lost, next := map[string]*nodeSlots{}, nodeSlots{}, 0
	for _, r := range ranges {
		if r.Start > next {
			lost.add(next, r.Start-1)
		}
		next = r.End + 1
		s := byNode[r.Primary.Addr]
		if s == nil {
			s = &nodeSlots{}
			byNode[r.Primary.Addr] = s
		}
		s.add(r.Start, r.End)
		for _, n := range r.Replicas {
			if !slices.Contains(s.replicas, n.Addr) {
				s.replicas = append(s.replicas, n.Addr)
			}
		}
	}
	if next < client.TotalSlots {
		lost.add(next, client.TotalSlots-1)
	}
	var text []string
	for _, node := range slices.SortedFunc(maps.Keys(byNode), compareAddrs) {
		s := byNode[node]
		replicas := "  no replicas"
		if slices.SortFunc(s.replicas, compareAddrs); len(s.replicas) > 0 {
			s.replicas[0] = "replicas on " + s.replicas[0]
			replicas = wrap(s.replicas, 1, "")
		}
		text = append(text, fmt.Sprintf("%s is the primary of %s:\n%s\n%s\n", plain(node), counted(s.slots, "slot"), s.text(), replicas))
	}
	if lost.slots > 0 {
		text = append(text, fmt.Sprintf("%d slots have no primary:\n%s\n", lost.slots, lost.text()))
	}
	return strings.Join(text, "\n")
}
