package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/client"
)

func TestStatusWarnsOfMissingPassword(t *testing.T) {
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {bulk(`{"epoch":7,"leader":"","slots":{},"nodes":[
{"id":"` + idA + `","addr":"127.0.0.1:7000","state":"up"},
{"id":"` + idB + `","addr":"127.0.0.1:7001","state":"up","open":true}]}`)}})
	got := call(t, false, "-a", n.addr, "status")
	if !strings.Contains(got, "reach 127.0.0.1:7001 can read and write all keys. Set a password with requirepass.\n") || strings.Contains(got, "reach 127.0.0.1:7000") {
		t.Error(got)
	}
}

func TestStatusWarnsOfUnprotectedBus(t *testing.T) {
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {bulk(`{"epoch":7,"leader":"","slots":{},"nodes":[
{"id":"` + idA + `","addr":"127.0.0.1:7000","state":"up","open_bus":true},
{"id":"` + idB + `","addr":"127.0.0.1:7001","state":"up","open_bus":true}]}`)}})
	got := call(t, false, "-a", n.addr, "status")
	if !strings.Contains(got, "The password does not protect the cluster bus of 127.0.0.1:7000, 127.0.0.1:7001. Set the same requirepass on all nodes") {
		t.Error(got)
	}
}

func TestStatusWarnsOfDiskErrors(t *testing.T) {
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {bulk(`{"epoch":7,"leader":"","slots":{},"nodes":[
{"id":"` + idA + `","addr":"127.0.0.1:7000","state":"up"},
{"id":"` + idB + `","addr":"127.0.0.1:7001","state":"up","disk":"no space left on device"}]}`)}})
	got := call(t, false, "-a", n.addr, "status")
	if !strings.Contains(got, "Disk error on 127.0.0.1:7001: no space left on device\n") || strings.Contains(got, "error on 127.0.0.1:7000") {
		t.Error(got)
	}
}

// Without a quorum, other nodes are shown as unknown rather than in their last known state.
func TestStatusWithoutQuorum(t *testing.T) {
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {bulk(`{"epoch":7,"leader":"","unknown_since":1700000000123,"slots":{},"nodes":[
{"id":"` + idA + `","addr":"127.0.0.1:7000","state":"up"},
{"id":"` + idB + `","addr":"127.0.0.1:7001","state":"unknown"},{"id":"` + idC + `","addr":"127.0.0.1:7002","state":"unknown"}]}`)}})
	got := call(t, false, "-a", n.addr, "status")
	for _, want := range []string{"leader  unknown\n", "nodes   1 of 3 up, 2 unknown\n", "since 2023-11-14T22:13:20Z: this node serves no keys"} {
		if !strings.Contains(got, want) {
			t.Errorf("it lacks %q:\n%s", want, got)
		}
	}
}

// expect checks that the output contains each text, ignoring the padding of columns.
func expect(t *testing.T, n *node, args string, texts ...string) {
	t.Helper()
	got := regexp.MustCompile(" +").ReplaceAllString(call(t, false, append([]string{"-a", n.addr}, strings.Fields(args)...)...), " ")
	for _, want := range texts {
		if !strings.Contains(got, want) {
			t.Errorf("%s lacks %q:\n%s", args, want, got)
		}
	}
}

func TestStatusAndNodes(t *testing.T) {
	const rest = `"epoch":7,"health":{"state":"degraded","reason":"why"},"nodes":[
{"id":"a","addr":"10.0.0.10:1","state":"down","pid":5,"keys":9,"voter":true,"version":"0.3.0","down_since":1700000000000},
{"id":"b","addr":"10.0.0.9:1","state":"draining","drained":true,"version":"0.3.0","uptime_s":61},
{"id":"c","addr":"10.0.0.8:1","state":"up","leader":true,"voter":true,"underloaded":true,"version":"0.3.0","uptime_s":90000}]}`
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {bulk(`{}`), bulk(`{"rebalance":{"slots":9,"slots_done":2},` + rest), bulk("{" + rest)}})
	expect(t, n, "status", "down: "+notJoined, "--join")
	expect(t, n, "status", "A rebalance is running: 2 of 9")
	expect(t, n, "status", "degraded: why\n", "10.0.0.8:1 up 0 0 0 0B 0\n10.0.0.9:1 drained 0 0 0 0B 0\n10.0.0.10:1 down 0 0 - - -\n",
		"on 10.0.0.8:1. Run `cachectl rebalance`")
	expect(t, n, "nodes", "0.3.0 1d1h leader -\n", "0.3.0 1m1s no -\n", "down - 0 - 0.3.0 - yes 2023-11-14T22:13:20Z\n")
}

func TestHealthOfOldNode(t *testing.T) {
	for state, want := range map[string]string{"up": "healthy", "draining": "healthy", "down": "degraded"} {
		s := &client.Status{Slots: client.SlotCounts{Assigned: client.TotalSlots}, Nodes: []client.NodeStatus{{State: state}}}
		if got := healthOf(s); got.State != want {
			t.Errorf("%s: %v", state, got)
		}
	}
}

func TestStatusAndWaitShowProblems(t *testing.T) {
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {bulk(`{"slots":{"assigned":16384},
"problems":[{"kind":"link-cut","text":"a link is cut","action":"Repair it."}],
"nodes":[{"id":"a","addr":"10.0.0.8:1","state":"up","pid":1,"degraded":true}]}`)}})
	expect(t, n, "status", "10.0.0.8:1 degraded", "A link is cut. Repair it.")
	expect(t, n, "wait --timeout 0", "not ready", "; a link is cut")
}
