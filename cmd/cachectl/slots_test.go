package main

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcache/ringcache/client"
)

// spread returns ranges of step slots each, assigned to the nodes round-robin.
func spread(nodes, step, until int) (ranges []client.SlotRange) {
	at := func(i int) client.SlotNode {
		return client.SlotNode{Addr: fmt.Sprintf("100.100.100.1%02d:17000", i%nodes)}
	}
	for i := 0; i*step < until; i++ {
		ranges = append(ranges, client.SlotRange{Start: i * step, End: min((i+1)*step, until) - 1, Primary: at(i), Replicas: []client.SlotNode{at(i + 1 + i%2)}})
	}
	return ranges
}

// Long lists of ranges are truncated with a count, and every line fits a terminal.
func TestPlacement(t *testing.T) {
	two := []client.SlotRange{
		{Start: 5, End: 5, Primary: client.SlotNode{Addr: "b"}, Replicas: []client.SlotNode{{Addr: "a"}}},
		{Start: 6, End: 9, Primary: client.SlotNode{Addr: "b"}, Replicas: []client.SlotNode{{Addr: "c"}}},
		{Start: 10, End: 10, Primary: client.SlotNode{Addr: "a"}},
	}
	want := `a is the primary of 1 slot:
  10
  no replicas

b is the primary of 5 slots:
  5-9
  replicas on a, c

16378 slots have no primary:
  0-4, 11-16383
`
	if diff := cmp.Diff(want, placement(two)); diff != "" {
		t.Error(diff)
	}
	for _, nodes := range []int{1, 3, 5, 100} {
		for _, step := range []int{1, 7, 100, 512, client.TotalSlots} {
			text := placement(spread(nodes, step, 16000))
			paragraphs := strings.Split(text, "\n\n")
			if len(paragraphs) != min(nodes, (16000+step-1)/step)+1 {
				t.Errorf("%d nodes, every %d slots: %d paragraphs", nodes, step, len(paragraphs))
			}
			for _, p := range paragraphs {
				if lines := strings.Split(strings.TrimSpace(p), "\n"); len(lines) > 2+shownLines {
					t.Errorf("%d nodes, every %d slots: %d lines:\n%s", nodes, step, len(lines), p)
				}
			}
			for line := range strings.Lines(text) {
				if utf8.RuneCountInString(strings.TrimSpace(line)) > columns-2 {
					t.Errorf("%d nodes, every %d slots: a line is too long: %q", nodes, step, line)
				}
			}
			if step == 7 && nodes > 1 && nodes < 10 && !strings.Contains(text, " more (--all)\n") {
				t.Errorf("%d nodes: nothing says that there is more:\n%s", nodes, text)
			}
		}
	}
}

// TestNodesAreNarrow: the table of nodes fits a terminal, also with long addresses. A pipe gets every column.
func TestNodesAreNarrow(t *testing.T) {
	t.Setenv("NO_COLOR", "1") // colour codes would count as width
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {bulk(`{"epoch":7,"slots":{},"nodes":[
{"id":"` + idA + `","addr":"100.100.100.100:17000","state":"up","leader":true,"pid":4194303,"weight":100,"zone":"eu-west"},
{"id":"` + idB + `","addr":"100.100.100.101:17000","state":"draining","pid":4194302,"weight":100,"zone":"eu-west"}]}`)}})
	for _, tty := range []bool{false, true} {
		got := call(t, tty, "-a", n.addr, "nodes")
		for line := range strings.Lines(got) {
			if tty && utf8.RuneCountInString(strings.TrimSuffix(line, "\n")) > columns {
				t.Errorf("on a terminal %v: a line is too long: %s", tty, line)
			}
		}
		if !strings.Contains(got, "aaaaaaaa") || !tty && !strings.Contains(got, "4194303") {
			t.Error(got)
		}
	}
}
