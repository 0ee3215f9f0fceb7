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
	All   bool   `help:"Show each range of slots in a row of its own, with all its nodes."`
	By    string `enum:",ops,bytes,keys,cpu" default:"" placeholder:"ops|bytes|keys|cpu" help:"Show the slots that have most of this instead: operations per second of late, memory, keys, CPU time."`
	Limit int    `placeholder:"N" help:"With --by: show so many. Default: 20."`
	watchFlags
}

func (*slotsCmd) Help() string {
	return `For each node, the slots that it is primary of, and the nodes that have copies of them. Consistent hashing spreads a node's slots,
so there may be many ranges. With --all, there is a row for each range of slots that have the same primary and replicas.

    cachectl slots -o json | jq 'map(.end - .start + 1) | add'

With --by, the hottest or largest slots, with their primary. Operations, CPU time and bytes in and out are those since the
node became the slot's primary, and of commands that ran there.

    cachectl slots --by ops --limit 5`
}

func (s *slotsCmd) Validate() error {
	switch {
	case s.By == "" && s.Limit != 0:
		return errors.New("--limit goes with --by")
	case s.By != "" && s.All:
		return errors.New("--all does not go with --by, which has --limit")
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
		rows[i] = []any{r.Start, r.End, r.End - r.Start + 1, r.Primary.Addr, dash(strings.Join(replicas, ","))}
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
	for _, node := range slices.Sorted(maps.Keys(byNode)) {
		s := byNode[node]
		replicas := "  no copies"
		if slices.Sort(s.replicas); len(s.replicas) > 0 {
			s.replicas[0] = "copies at " + s.replicas[0]
			replicas = wrap(s.replicas, 1, "")
		}
		text = append(text, fmt.Sprintf("%s is primary of %d slots:\n%s\n%s\n", node, s.slots, s.text(), replicas))
	}
	if lost.slots > 0 {
		text = append(text, fmt.Sprintf("%d slots have no primary:\n%s\n", lost.slots, lost.text()))
	}
	return strings.Join(text, "\n")
}
