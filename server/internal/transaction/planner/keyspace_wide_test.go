package planner

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// Only the first DBSIZE of an attempt lists all slots, which is slow while the whole cluster is locked.
func TestAllSlotsAreNamedOnce(t *testing.T) {
	w := workOf(t, "DBSIZE", "DBSIZE", "DBSIZE")
	for range 2 {
		w.Begin()
		var named []int
		for steps := w.Next(nil); len(steps) > 0; {
			var results [][]byte
			n := 0
			for _, step := range steps {
				n, results = n+len(step.Slots), append(results, each(step, "DBSIZE", ":1\r\n"))
			}
			named, steps = append(named, n), w.Next(results)
		}
		if reply, _ := w.Reply(); string(reply) != "*3\r\n:3\r\n:3\r\n:3\r\n" || !slices.Equal(named, []int{ring.Slots, 3}) {
			t.Errorf("the reply is %q, and the commands have named %v slots", reply, named)
		}
	}
}

// each returns a step's result with the same reply for each command called name.
func each(step txn.Step, name, reply string) []byte {
	n := bytes.Count(step.Command, []byte(name))
	return fmt.Appendf(nil, "*%d\r\n%s", n, strings.Repeat(reply, n))
}

// workOf plans a transaction in a cluster of three nodes.
func workOf(t *testing.T, lines ...string) txn.Work {
	t.Helper()
	var q command.Queue
	for _, line := range lines {
		q.Add(table.Lookup(words(line)), request(words(line)), len(words(line)), 0, 2)
	}
	var rd resp.Reader
	rd.Feed(q.Request())
	cmd, _, _ := rd.Next()
	s := newNodes(t, 3)
	w, err := s.m.New(table.LookupInternal(cmd.Args), cmd.Args, command.Caller{Proto: 2}, s.primary)
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// play runs a transaction against fake primaries, which answer DBSIZE with keys and other commands with other.
func play(t *testing.T, table *command.Table, keys int, other string, lines ...string) (reply []byte, all []txn.Step) {
	w := workOf(t, lines...)
	w.(*work).planner.Table = table
	w.Begin()
	for steps := w.Next(nil); len(steps) > 0; {
		var results [][]byte
		for _, step := range steps {
			if bytes.Contains(step.Command, []byte("DBSIZE")) {
				results = append(results, fmt.Appendf(nil, "*1\r\n:%d\r\n", keys))
			} else {
				results = append(results, each(step, lines[len(lines)-1][:4], other))
			}
		}
		all, steps = append(all, steps...), w.Next(results)
	}
	reply, _ = w.Reply()
	return reply, all
}

// With few keys, several KEYS share a step, and all slots are listed once. With many, each slot is in one chunk.
func TestKeysCostScalesWithKeyCount(t *testing.T) {
	for _, c := range []struct {
		line         string
		keys         int
		steps, named int // totals for ten commands
	}{
		{"KEYS *", 0, 9, ring.Slots + 6},
		{"KEYS *", chunkKeys, 33, ring.Slots + 30},
		{"SCAN 0 COUNT 5000", 10, 9, ring.Slots + 6},
		{"KEYS *", 5 * chunkKeys / 2, 120, 11*ring.Slots + 27},
		{"KEYS *", 1 << 40, 690, 11*ring.Slots + 27},
	} {
		_, steps := play(t, table, c.keys, "*1\r\n:0\r\n", slices.Repeat([]string{c.line}, 10)...)
		named := 0
		for _, step := range steps {
			named += len(step.Slots)
		}
		if len(steps) != c.steps || named != c.named {
			t.Errorf("%s with %d keys: %d steps name %d slots, want %d and %d", c.line, c.keys, len(steps), named, c.steps, c.named)
		}
	}
}

// Reads after the reply limit are not sent, because the coordinator would have to buffer their replies.
func TestNoReadsBehindLongReply(t *testing.T) {
	limited := *table
	limited.Limits.LongReply = 5000
	part := fmt.Sprintf("*1\r\n$1000\r\n%s\r\n", make([]byte, 1000))
	reply, steps := play(t, &limited, chunkKeys, part, slices.Repeat([]string{"KEYS *"}, 100)...)
	if refused := bytes.Count(reply, []byte(command.ErrLongTransaction)); refused != 98 || len(steps) != 9 {
		t.Errorf("%d commands are refused, after %d steps", refused, len(steps))
	}
}
