package client

import (
	"slices"
	"testing"
)

func TestDiscoverHostnames(t *testing.T) {
	seed, ip := node{addr: "seed:7000"}, node{"10.0.0.1:7000", "a"}
	for _, tc := range []struct {
		hostname    string
		sameMachine bool
		want        []node
	}{
		{"a.test", false, []node{seed, {"a.test:7000", "a"}, ip}},
		{"localhost", true, []node{seed, {"localhost:7000", "a"}, ip}},
		{"localhost", false, []node{seed, ip}},
		{"seed", true, []node{seed, ip}},
		{"unix", true, []node{seed, ip}},
		{"", true, []node{seed, ip}},
	} {
		b := addressBook{seeds: []node{seed}}
		b.update(&Status{Nodes: []NodeStatus{{ID: ip.id, Addr: ip.addr, Hostname: tc.hostname}}}, tc.sameMachine)
		if got := b.inOrder(); !slices.Equal(got, tc.want) {
			t.Errorf("%+v: got %v", tc, got)
		}
	}
}

func TestDiscoverTLSPorts(t *testing.T) {
	for secure, want := range map[bool][]node{
		false: {{"a.test:7000", "a"}, {"10.0.0.1:7000", "a"}},
		true:  {{"a.test:7443", "a"}, {"10.0.0.1:7443", "a"}},
	} {
		b := addressBook{tls: secure}
		b.update(&Status{Nodes: []NodeStatus{{ID: "a", Addr: "10.0.0.1:7000", TLSAddr: "10.0.0.1:7443", Hostname: "a.test"}}}, false)
		if got := b.inOrder(); !slices.Equal(got, want) {
			t.Errorf("TLS %v: got %v", secure, got)
		}
	}
}
