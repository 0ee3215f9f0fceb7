package clustertest

import (
	"errors"
	"net"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/ringcache/ringcache/internal/testenv"
)

// TestPortBeforeCluster: a node whose port an outgoing connection has is in no cluster until it can serve clients.
func TestPortBeforeCluster(t *testing.T) {
	plainly(t)
	inCheck(t)
	beside(t)
	c := Start(t, Options{Nodes: 1})
	server, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(testenv.FreePort(t)))
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	var n *Node
	var out net.Conn
	for err = syscall.EADDRINUSE; errors.Is(err, syscall.EADDRINUSE); { // a port in TIME_WAIT is free only for listeners
		n = NewNode(t, "--join", c.Nodes[0].Addr())
		out, err = (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: n.Port}}).Dial("tcp", server.Addr().String())
	}
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	n.Start()
	Eventually(t, readyTimeout, "the node to say who has its port", func() bool {
		return strings.Contains(n.Log(), "an outgoing connection has the port")
	})
	if nc, err := net.Dial("tcp", "127.0.0.1:"+strconv.Itoa(n.Port+10000)); err == nil {
		nc.Close()
		t.Error("nodes can reach it, and clients cannot")
	}
	if err := out.(*net.TCPConn).SetLinger(0); err != nil { // the port is free as soon as it is closed
		t.Fatal(err)
	}
	out.Close()
	c.Nodes = append(c.Nodes, n)
	c.WaitWhole()
}
