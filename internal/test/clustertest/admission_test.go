package clustertest

import (
	"net"
	"strings"
	"testing"
)

// TestClientPortClosedUntilJoined: a node refuses clients while it cannot join, and accepts them once it has.
func TestClientPortClosedUntilJoined(t *testing.T) {
	parallel(t)
	first := NewNode(t, "--cluster-secret", "the right one")
	first.Start()
	n := NewNode(t, "--join", first.Addr(), "--cluster-secret", "another")
	n.Start()
	Eventually(t, readyTimeout, "the node to say why it cannot join", func() bool { return strings.Contains(n.Log(), "secrets differ") })
	if nc, err := net.Dial("tcp", n.Addr()); err == nil {
		nc.Close()
		t.Error("a node that cannot join accepts clients")
	}
	n.Stop()
	n.SetArgs("--join", first.Addr(), "--cluster-secret", "the right one")
	n.Start()
	if err := n.Client().Ping(t.Context()).Err(); err != nil {
		t.Error(err)
	}
}
