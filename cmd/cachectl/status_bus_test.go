package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/client"
)

func TestBusRows(t *testing.T) {
	open := &client.BusStatus{Secrets: []string{"none"}, TLS: "no"}
	ahead := &client.BusStatus{Secrets: []string{"aa", "none"}, TLS: "yes", CAs: []string{"c1", "c2"}, Issuer: "c1"}
	for want, buses := range map[string][]*client.BusStatus{
		"[]":                           {open, nil},
		"[[aa,none yes c1,c2 c1 all]]": {ahead, ahead},
		"[[none no   n0] [aa,none yes c1,c2 c1 n1] [unknown unknown   n2]]": {open, ahead, nil},
	} {
		var nodes []client.NodeStatus
		for i, b := range buses {
			nodes = append(nodes, client.NodeStatus{Addr: fmt.Sprint("n", i), Bus: b})
		}
		if got := fmt.Sprint(busRows(nodes)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestRotationWaits(t *testing.T) {
	waits := &client.BusStatus{WaitingFor: "c to answer"}
	got := rotationWaits([]client.NodeStatus{{Addr: "a", Bus: waits}, {Addr: "b", Bus: waits}, {Addr: "c"}})
	if len(got) != 1 || !strings.Contains(got[0], "b is waiting for c to answer.") {
		t.Errorf("got %q", got)
	}
}

func TestBusLegend(t *testing.T) {
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {bulk(`{"nodes":[{"addr":"a:1","state":"up","bus":{"secrets":["aa"]}}]}`)}})
	expect(t, n, "status", "SECRETS TLS-CLUSTER", "These fingerprints")
}
