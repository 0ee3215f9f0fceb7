package planner

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/resp"
)

// TestCutModel runs random commands in parts, as the router does, and as transactions. The model is a single keyspace.
func TestCutModel(t *testing.T) {
	rnd := testenv.Rand(t)
	var cut Cut
	for _, n := range []int{2, 3, 20} {
		model, routed, atomic := newNodes(t, 1), newNodes(t, n), newNodes(t, n)
		for i := range testenv.Iterations(20000, 500) {
			model.proto = uint8(2 + rnd.IntN(2))
			routed.proto, atomic.proto = model.proto, model.proto
			args := words([]string{"MSET", "MSET", "MGET", "MGET", "DEL", "UNLINK", "EXISTS", "TOUCH"}[rnd.IntN(8)])
			row := table.Lookup(args)
			var slots []uint16
			for k := range 1 + rnd.IntN(3*n) {
				pair := words(fmt.Sprintf("{%d}%d %d.%d", rnd.IntN(3*n), rnd.IntN(2), i, k))
				args, slots = append(args, pair[:row.KeyStep]...), append(slots, ring.SlotOf(pair[0]))
			}
			perSlot := []int{NoNode, rnd.IntN(n)}[rnd.IntN(2)]
			cut.ByNode(slots, routed.primary, perSlot)

			replies, seen := make([][]byte, len(cut.Nodes)), map[[2]int]bool{}
			for _, part := range rnd.Perm(len(cut.Nodes)) {
				partArgs, partSlots := cut.Part(args[:1:1], part, args[1:], row.KeyStep, row.KeyStep)
				node := cut.Nodes[part]
				for k, slot := range partSlots {
					if slot != ring.SlotOf(partArgs[1+k*row.KeyStep]) || routed.primary(slot) != node || node == perSlot && slot != partSlots[0] {
						t.Fatalf("%s: node %d gets %s with the slots %v", show(args), node, show(partArgs), partSlots)
					}
				}
				target := [2]int{node, 0}
				if node == perSlot {
					target[1] = int(partSlots[0])
				}
				if seen[target] {
					t.Fatalf("%s: two parts for %v", show(args), target)
				}
				seen[target], replies[part] = true, routed.at(node, row, partArgs, partSlots[0])
			}
			joined := resp.Writer{Proto: int(model.proto)}
			row.JoinReplies(&joined, replies, cut.Order)
			if want, got := model.do(args...), atomic.work(row, args); !bytes.Equal(joined.B, want) || !bytes.Equal(got, want) {
				t.Fatalf("%s\n  want %q\n  in parts %q\n  as a transaction %q", show(args), want, joined.B, got)
			}
		}
	}
}

func TestShares(t *testing.T) {
	got := Shares(slices.Values([]uint16{2, 3, 4, 5, 6}), func(slot uint16) int { return int(slot)%3 - 1 })
	if fmt.Sprint(got) != "[[2 5] [3 6] [4]]" {
		t.Errorf("got %v", got)
	}
}

func TestJoinStreams(t *testing.T) {
	for _, tc := range []struct {
		name        string
		proto       uint8
		parts, want string
		found       bool
	}{
		{"xread", 2, "*1|+a| *-1| *1|+b|", "*2|+a|+b|", true},
		{"xread", 3, "%1|+a|+x| _| %1|+b|+y|", "%2|+a|+x|+b|+y|", true},
		{"xread", 3, "_| _|", "_|", false},
		{"xread", 2, "*1|+a| -A| -B|", "-A|", true},
		{"xreadgroup", 2, "-A| *1|+a|", "*1|+a|", true},
		{"xreadgroup", 2, "*-1| -A|", "-A|", true},
	} {
		parts := bytes.Split(bytes.ReplaceAll([]byte(tc.parts), []byte("|"), []byte("\r\n")), []byte(" "))
		if got, found := JoinStreams(table.LookupName(tc.name), tc.proto, parts); lines(got) != tc.want || found != tc.found {
			t.Errorf("%s %s: got %s, %v", tc.name, tc.parts, lines(got), found)
		}
	}
}
