package boottest

import (
	"context"
	"errors"
	"net"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/test/testenv/memnet"
)

// nic is a process's access to the network. Once it is down, the process sends nothing more.
type nic struct {
	*memnet.Network
	node *Node
	down atomic.Bool
}

var errDown = errors.New("the machine has lost power")

func (n *nic) towards(addr string) direction { return direction{n.node, n.node.Cluster.nodeAt(addr)} }

func (n *nic) Dial(ctx context.Context, addr string) (net.Conn, error) {
	nc, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	n.node.Cluster.Links.add(nc, n.towards(addr))
	return nicConn{nc, n}, nil
}

func (n *nic) Listen(addr string) (net.Listener, error) {
	nl, err := n.Network.Listen(addr)
	return nicListener{nl, n}, err
}

func (n *nic) ListenPacket(addr string) (net.PacketConn, error) {
	pc, err := n.Network.ListenPacket(addr)
	return nicSocket{pc, n}, err
}

type nicListener struct {
	net.Listener
	nic *nic
}

func (l nicListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return nicConn{nc, l.nic}, nil
}

type nicConn struct {
	net.Conn
	nic *nic
}

func (c nicConn) Write(p []byte) (int, error) {
	if c.nic.down.Load() {
		return 0, errDown
	}
	c.nic.node.Cluster.Sent.Add(int64(len(p)))
	return c.Conn.Write(p)
}

func (c nicConn) Close() error {
	c.nic.node.Cluster.Links.remove(c.Conn)
	return c.Conn.Close()
}

type nicSocket struct {
	net.PacketConn
	nic *nic
}

func (s nicSocket) WriteTo(p []byte, to net.Addr) (int, error) {
	if s.nic.down.Load() || s.nic.node.Cluster.Links.isCut(s.nic.towards(to.String())) {
		return len(p), nil
	}
	return s.PacketConn.WriteTo(p, to)
}
