package main

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/client"
)

// If a dead and a live node share an address, remove picks the dead one and drain refuses to guess.
func TestSharedAddress(t *testing.T) {
	const addr, shards = "127.0.0.1:7001", "127.0.0.1:12001" // a dead node's shard address is unknown
	for state, removed := range map[string]string{
		"up":       "(ID cccccccc, down)\n%s was removed from the cluster\n--- stderr\n--- exit 0",
		"draining": "matches 2 nodes; choose one by its ID: %[1]s (ID bbbbbbbb, draining), %[1]s (ID cccccccc, down)\n--- exit 1",
	} {
		status := bulk(fmt.Sprintf(`{"epoch":7,"leader":"%s","slots":{"assigned":16384},"nodes":[{"id":"%s","addr":"127.0.0.1:7000","state":"up"},
{"id":"%s","addr":"%s","shard_addr":"%s","state":"%s","replica_slots":1},{"id":"%s","addr":"%s","state":"down"}]}`, idA, idA, idB, addr, shards, state, idC, addr))
		// all else is an unknown command
		n := startNode(t, map[string][]string{"CLUSTER STATUS": {status}, "CLUSTER FORGET " + idC: {"+OK\r\n"}})
		for args, want := range map[string]string{
			"remove " + addr:   fmt.Sprintf(removed, addr),
			"remove " + shards: fmt.Sprintf(removed, addr),
			"remove cccc":      addr + " was removed from the cluster\n--- stderr\n--- exit 0",
			"remove bbbb":      "unknown command\n--- exit 1",
			"drain " + addr:    fmt.Sprintf("matches 2 nodes; choose one by its ID: %s (ID bbbbbbbb, %s), %[1]s (ID cccccccc, down)\n--- exit 1", addr, state),
			"drain " + shards:  fmt.Sprintf("matches 2 nodes; choose one by its ID: %s (ID bbbbbbbb, %s), %[1]s (ID cccccccc, down)\n--- exit 1", addr, state),
		} {
			if got := call(t, false, append([]string{"-a", n.addr}, strings.Fields(args)...)...); !strings.Contains(got, want) {
				t.Errorf("%s, where one is %s: %s", args, state, got)
			}
		}
	}
}

// A node that has not joined yet must not make the named node appear to be gone.
func TestFindNodeBeforeJoin(t *testing.T) {
	if _, err := findNode(&client.Status{}, "127.0.0.1:7001"); err == nil || !strings.Contains(err.Error(), "has not joined a cluster yet") {
		t.Errorf("it says %v", err)
	}
	if _, err := findNode(&client.Status{Epoch: 1}, "127.0.0.1:7001"); err == nil || !strings.Contains(err.Error(), "no node ") {
		t.Errorf("a member says %v", err)
	}
}

var spelled = &client.Status{Epoch: 1, Nodes: []client.NodeStatus{
	{ID: idA, Addr: "127.0.0.1:7000", ShardAddr: "127.0.0.1:12500"},
	{ID: idB, Addr: "127.0.0.1:7001"},
	{ID: idC, Addr: "cache:7001", State: client.StateDown},
	{ID: "7005dddd", Addr: "[fd00::1]:7002"},
	{ID: "eeeeeeee", Addr: "bbbb:7003"},
}}

func TestNodeHostnames(t *testing.T) {
	s := &client.Status{Epoch: 1, Nodes: []client.NodeStatus{
		{ID: "a", Addr: "10.0.0.1:7000", ShardAddr: "10.0.0.1:12500", Hostname: "cache-0.svc.test"},
		{ID: "b", Addr: "10.0.0.1:7000", Hostname: "cache-1.svc.test", State: client.StateDown}, // its IP was reused
		{ID: "c", Addr: "10.0.0.2:7000", Hostname: "cache-1.svc.test"},
		{ID: "d", Addr: "10.0.0.3:7001", Hostname: "localhost", State: client.StateDown},
		{ID: "e", Addr: "10.0.0.4:7002", Hostname: "localhost"},
	}}
	for name, want := range map[string][2]string{ // the results of findNode and findNodeToRemove
		"cache-0": {"a", "a"}, "CACHE-0.svc.test": {"a", "a"}, "cache-0:7000": {"a", "a"}, "cache-0.svc.test:12500": {"a", "a"},
		"cache-1": {"", "b"}, "127.0.0.1:7002": {"e", "e"}, "localhost": {}, "cache": {}, "cache-0.svc": {}, "cache-0:7001": {},
	} {
		found, _ := findNode(s, name)
		removed, _ := findNodeToRemove(s, name)
		if got := [2]string{found.ID, removed.ID}; got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

func TestPortFlagHint(t *testing.T) {
	for args, want := range map[string]bool{"-p 7001": true, "status -p7001": true, "--port=7001 nodes": true, "--portal": false} {
		if got := call(t, false, strings.Fields(args)...); strings.Contains(got, "use -a PORT") != want {
			t.Errorf("%s: %s", args, got)
		}
	}
}

func TestNodeSpellings(t *testing.T) {
	for want, names := range map[string][]string{
		idA:               {"7000", ":7000", "127.0.0.1:7000", "localhost:7000", "12500", "localhost:12500", "aaaa", idA},
		idC:               {"cache", "CACHE:7001"},
		"7005dddd":        {"7005d", "fd00::1", "[fd00::1]", "[fd00::1]:7002"},
		"matches 2 nodes": {"7001", "localhost", "bbbb"},
		"no node matches": {"", ":", "a", "aaa", "7", "7005", "cache:7000"},
	} {
		for _, name := range names {
			for _, find := range []func(*client.Status, string) (client.NodeStatus, error){findNode, findNodeToRemove} {
				if n, err := find(spelled, name); n.ID != want && (err == nil || !strings.Contains(want, " ") || !strings.Contains(err.Error(), want)) {
					t.Errorf("%q: got %q, %v; want %s", name, n.ID, err, want)
				}
			}
		}
	}
}

// Arguments are parsed without a panic, a completed address is stable, and a key survives escaping.
func FuzzArguments(f *testing.F) {
	for _, text := range []string{"", "7000", "[::1]:7", "localhost", "\\x41\xff ä"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		findNodeToRemove(spelled, text)
		if addr, err := address(text, false, io.Discard); err == nil && !strings.HasPrefix(addr, "unix:") {
			if again, err := address(addr, false, io.Discard); again != addr {
				t.Errorf("%q became %q, %v", addr, again, err)
			}
		}
		if got := unescapeKey(escapeKey(text)); got != text {
			t.Errorf("the key became %q", got)
		}
	})
}
