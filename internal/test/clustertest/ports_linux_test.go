package clustertest

import (
	"errors"
	"net"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// A node whose client port is held by an outgoing connection does not join until it can bind the port.
func TestPortBeforeCluster(t *testing.T) {
	parallel(t)
	c := Start(t, Options{Nodes: 1})
	server, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(testenv.FreePort(t)))
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	var n *Node
	var out net.Conn
	// a port in TIME_WAIT is free only for listeners
	for err = syscall.EADDRINUSE; errors.Is(err, syscall.EADDRINUSE); {
		n = NewNode(t, "--join", c.Nodes[0].Addr())
		out, err = (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: n.Port}}).Dial("tcp", server.Addr().String())
	}
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	n.Start()
	Eventually(t, readyTimeout, "the node to say who has its port", func() bool {
		return strings.Contains(n.Log(), "port in use by an outgoing connection")
	})
	if nc, err := net.Dial("tcp", "127.0.0.1:"+strconv.Itoa(n.Port+10000)); err == nil {
		nc.Close()
		t.Error("nodes can reach it, and clients cannot")
	}
	if err := out.(*net.TCPConn).SetLinger(0); err != nil { // skip TIME_WAIT
		t.Fatal(err)
	}
	out.Close()
	c.Nodes = append(c.Nodes, n)
	c.WaitHealthy()
}
