package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/client"
)

func TestRemoveDrain(t *testing.T) {
	t.Parallel()
	const refused = "-ERR try again\r\n"
	only := func(id string) string {
		return bulk(fmt.Sprintf(`{"epoch":9,"leader":%q,"nodes":[{"id":%[1]q,"addr":"127.0.0.1:7000","state":"up"}]}`, id))
	}
	other := startNode(t, map[string][]string{"CLUSTER STATUS": {only(idA)}})
	status := func(state string, slots int) string {
		return bulk(fmt.Sprintf(`{"epoch":8,"leader":%q,"nodes":[{"id":%[1]q,"addr":%q,"state":"up"},{"id":%q,"addr":"b:1","state":%q,"primary_slots":%d}]}`,
			idA, other.addr, idB, state, slots))
	}
	up, drained := status("up", 5), status("draining", 0)
	for name, test := range map[string]struct {
		status, drain, remove []string
		timeout, want         string
	}{
		"refusals":        {[]string{up, up, up, drained}, []string{refused, "*2\r\n:5\r\n:0\r\n"}, []string{refused, "+OK\r\n"}, "0", "was removed"},
		"a dead node":     {[]string{status("down", 0)}, nil, []string{"+OK\r\n"}, "0", "was removed"},
		"lost connection": {[]string{drained}, nil, []string{"garbage\r\n"}, "1m", "was removed"},
		"the last node":   {[]string{only(idB)}, nil, nil, "0", "no other node"},
		"no permission":   {[]string{up}, []string{"-NOPERM no\r\n"}, nil, "0", "NOPERM"},
		"timeout":         {[]string{status("draining", 5)}, nil, nil, "10ms", "cachectl drain --undo bbbbbbbb"},
	} {
		n := startNode(t, map[string][]string{"CLUSTER STATUS": test.status, "CLUSTER DRAIN " + idB: test.drain, "CLUSTER FORGET " + idB: test.remove})
		if got := call(t, false, "-a", n.addr, "remove", "--drain", "--timeout", test.timeout, idB); !strings.Contains(got, test.want) {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestStatusNamesDrainedNodes(t *testing.T) {
	notes := statusNotes(&client.Status{Nodes: []client.NodeStatus{{ID: idB, Addr: "b:1", State: client.StateDraining}}})
	if len(notes) != 1 || !strings.Contains(notes[0], "drain --undo") {
		t.Errorf("notes: %q", notes)
	}
}
