package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/client"
)

// If a dead and a live node share an address, remove picks the dead one and drain refuses to guess.
func TestSharedAddress(t *testing.T) {
	const addr, shards = "127.0.0.1:7001", "127.0.0.1:12001" // a dead node's shard address is unknown
	for state, removed := range map[string]string{
		"up":       "(cccccccc), chosen as the one that is down, of 2 nodes that have had this address\n%s is forgotten\n--- stderr\n--- exit 0",
		"draining": "2 nodes have had the address %s: name one by its id: bbbbbbbb (draining), cccccccc (down)\n--- exit 1",
	} {
		status := bulk(fmt.Sprintf(`{"epoch":7,"leader":"%s","slots":{"assigned":16384},"nodes":[{"id":"%s","addr":"127.0.0.1:7000","state":"up"},
{"id":"%s","addr":"%s","shard_addr":"%s","state":"%s"},{"id":"%s","addr":"%s","state":"down"}]}`, idA, idA, idB, addr, shards, state, idC, addr))
		// all else is an unknown command
		n := startNode(t, map[string][]string{"CLUSTER STATUS": {status}, "CLUSTER FORGET " + idC: {"+OK\r\n"}})
		for args, want := range map[string]string{
			"remove " + addr:   fmt.Sprintf(removed, addr),
			"remove " + shards: fmt.Sprintf(removed, addr),
			"remove c":         addr + " is forgotten\n--- stderr\n--- exit 0",
			"remove b":         "unknown command\n--- exit 1",
			"drain " + addr:    fmt.Sprintf("2 nodes have had the address %s: name one by its id: bbbbbbbb (%s), cccccccc (down)\n--- exit 1", addr, state),
			"drain " + shards:  fmt.Sprintf("2 nodes have had the address %s: name one by its id: bbbbbbbb (%s), cccccccc (down)\n--- exit 1", addr, state),
		} {
			if got := call(t, false, append([]string{"-a", n.addr}, strings.Fields(args)...)...); !strings.Contains(got, want) {
				t.Errorf("%s, where one is %s: %s", args, state, got)
			}
		}
	}
}

// A node that has not joined yet must not make the named node appear to be gone.
func TestFindNodeBeforeJoin(t *testing.T) {
	if _, err := findNode(&client.Status{}, "127.0.0.1:7001"); err == nil || !strings.Contains(err.Error(), "has not joined its cluster yet") {
		t.Errorf("it says %v", err)
	}
	if _, err := findNode(&client.Status{Epoch: 1}, "127.0.0.1:7001"); err == nil || !strings.Contains(err.Error(), "no node ") {
		t.Errorf("a member says %v", err)
	}
}

func TestFindNodeReason(t *testing.T) {
	s := &client.Status{Epoch: 1, Nodes: []client.NodeStatus{{ID: idA, Addr: "h:7000", ShardAddr: "h:12500"}, {ID: idB, Addr: "h:7001"}}}
	for name, want := range map[string]string{"h:7000": "by its address", "h:12500": "by its shard port", idA: "by its id", "a": "by the beginning of its id"} {
		if n, err := findNode(s, name); err != nil || n.ID != idA || n.why != want {
			t.Errorf("%s: %s, chosen %s, %v", name, n.Addr, n.why, err)
		}
		if n, err := findNodeToRemove(s, name); err != nil || n.ID != idA || n.why != want {
			t.Errorf("%s is to leave: %s, chosen %s, %v", name, n.Addr, n.why, err)
		}
	}
}
