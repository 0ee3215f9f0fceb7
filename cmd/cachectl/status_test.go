package main

import (
	"strings"
	"testing"
)

func TestStatusWarnsOfMissingPassword(t *testing.T) {
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {bulk(`{"epoch":7,"leader":"","slots":{},"nodes":[
{"id":"` + idA + `","addr":"127.0.0.1:7000","state":"up"},
{"id":"` + idB + `","addr":"127.0.0.1:7001","state":"up","open":true}]}`)}})
	got := call(t, false, "-a", n.addr, "status")
	if !strings.Contains(got, "reach 127.0.0.1:7001 may read and write all keys: set a password with requirepass\n") || strings.Contains(got, "reach 127.0.0.1:7000") {
		t.Error(got)
	}
}

func TestStatusWarnsOfUnprotectedBus(t *testing.T) {
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {bulk(`{"epoch":7,"leader":"","slots":{},"nodes":[
{"id":"` + idA + `","addr":"127.0.0.1:7000","state":"up","open_bus":true},
{"id":"` + idB + `","addr":"127.0.0.1:7001","state":"up","open_bus":true}]}`)}})
	got := call(t, false, "-a", n.addr, "status")
	if !strings.Contains(got, "The password does not protect the bus of 127.0.0.1:7000, 127.0.0.1:7001: set the same requirepass on all nodes") {
		t.Error(got)
	}
}

func TestStatusWarnsOfDiskErrors(t *testing.T) {
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {bulk(`{"epoch":7,"leader":"","slots":{},"nodes":[
{"id":"` + idA + `","addr":"127.0.0.1:7000","state":"up"},
{"id":"` + idB + `","addr":"127.0.0.1:7001","state":"up","disk":"no space left on device"}]}`)}})
	got := call(t, false, "-a", n.addr, "status")
	if !strings.Contains(got, "The disk of 127.0.0.1:7001 is in trouble: no space left on device\n") || strings.Contains(got, "disk of 127.0.0.1:7000") {
		t.Error(got)
	}
}

// Without a quorum, other nodes are shown as unknown rather than in their last known state.
func TestStatusWithoutQuorum(t *testing.T) {
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {bulk(`{"epoch":7,"leader":"","unknown_since":1700000000123,"slots":{},"nodes":[
{"id":"` + idA + `","addr":"127.0.0.1:7000","state":"up"},
{"id":"` + idB + `","addr":"127.0.0.1:7001","state":"unknown"},{"id":"` + idC + `","addr":"127.0.0.1:7002","state":"unknown"}]}`)}})
	got := call(t, false, "-a", n.addr, "status")
	for _, want := range []string{"leader  unknown\n", "nodes   1 of 3 up, 2 unknown\n", "since 2023-11-14T22:13:20Z: nothing is served"} {
		if !strings.Contains(got, want) {
			t.Errorf("it lacks %q:\n%s", want, got)
		}
	}
}
