package client

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

// Ranges are sorted and merged, and use client addresses, however CLUSTER SLOTS splits its rows.
func TestPlacement(t *testing.T) {
	a, b := "*4\r\n+h\r\n:12000\r\n+a\r\n*0\r\n", "*4\r\n+h\r\n:12001\r\n+b\r\n*0\r\n"
	for name, alone := range map[string]string{
		"RESP2":            "*4\r\n+h\r\n:12000\r\n+a\r\n*2\r\n+replicas\r\n+b\r\n",
		"hostname":         "*4\r\n+name\r\n:12000\r\n+a\r\n%2\r\n+ip\r\n+h\r\n+replicas\r\n+b\r\n",
		"unknown endpoint": "*4\r\n_\r\n:12000\r\n+a\r\n%2\r\n+ip\r\n+h\r\n+replicas\r\n+b\r\n",
		"RESP3":            "*4\r\n+h\r\n:12000\r\n+a\r\n%1\r\n+replicas\r\n+b\r\n",
	} {
		v, err := reader("*3\r\n*3\r\n:0\r\n:0\r\n" + alone + "*4\r\n:10\r\n:16383\r\n" + b + a + "*4\r\n:1\r\n:9\r\n" + a + b).read()
		if err != nil {
			t.Fatal(err)
		}
		got, err := placement(v.Elems)
		if err != nil {
			t.Fatal(err)
		}
		s := &Status{Nodes: []NodeStatus{{ID: "a", Addr: "h:7000", ShardAddr: "h:12000"}, {ID: "b", Addr: "h:7001"}}}
		s.clientAddrs(got)
		// b's status has no ShardAddr, so its address is kept
		nodeA, nodeB := SlotNode{"a", "h:7000"}, SlotNode{"b", "h:12001"}
		want := []SlotRange{{0, 9, nodeA, []SlotNode{nodeB}}, {10, 16383, nodeB, []SlotNode{nodeA}}}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
