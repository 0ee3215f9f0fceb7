// Package memnet is an in-memory network for tests that run in virtual time.
//
// testing/synctest advances its clock only while every goroutine waits for another one, and a goroutine that reads from
// a socket does not count. The connections and packet sockets of this package wait on channels and timers instead.
//
// Addresses are IP literals with a port. Nothing is lost or reordered, and everything arrives after [Latency]. As on
// loopback, a dial to an address without a listener fails with ECONNREFUSED, and a packet to one is dropped.
package memnet

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"
)

// Latency is the one-way delay. It is not zero, so that a loop of requests and replies lets virtual time advance.
const Latency = 100 * time.Microsecond

const (
	backlog   = 128   // connections that wait for Accept; further dials are refused
	firstPort = 1024  // base of FreePort; low enough for the offsets of a node's other ports
	dialPort  = 65535 // the source port of every connection
)

// Network is a set of listeners and packet sockets. The zero value is empty and ready for use.
type Network struct {
	// ExtraLatency is added to [Latency]. Set it before the first call of Dial or ListenPacket.
	ExtraLatency time.Duration

	mu        sync.Mutex // guards what follows
	listeners map[netip.AddrPort]*listener
	sockets   map[netip.AddrPort]*socket
	ports     int // number of ports that FreePort has handed out
}

// FreePort returns a port that it has not returned before.
func (n *Network) FreePort() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ports++
	return firstPort + n.ports
}

// bind enters the value that open returns into a table, unless the address is in use.
func bind[T any](n *Network, table *map[netip.AddrPort]*T, addr string, open func(netip.AddrPort) *T) (*T, error) {
	at, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, err
	}
	if at.Port() == 0 {
		at = netip.AddrPortFrom(at.Addr(), uint16(n.FreePort()))
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if (*table)[at] != nil {
		return nil, &net.OpError{Op: "listen", Net: "memnet", Err: syscall.EADDRINUSE}
	}
	if *table == nil {
		*table = map[netip.AddrPort]*T{}
	}
	(*table)[at] = open(at)
	return (*table)[at], nil
}

// Listen accepts connections at addr. Port 0 stands for a free port.
func (n *Network) Listen(addr string) (net.Listener, error) {
	l, err := bind(n, &n.listeners, addr, func(at netip.AddrPort) *listener {
		return &listener{net: n, at: at, queue: make(chan *conn, backlog)}
	})
	if err != nil {
		return nil, err
	}
	return l, nil
}

// Dial connects to the listener at addr. It takes one round trip.
func (n *Network) Dial(ctx context.Context, addr string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, err
	}
	select {
	case <-ctx.Done():
		return nil, &net.OpError{Op: "dial", Net: "memnet", Err: ctx.Err()}
	case <-time.After(2 * (Latency + n.ExtraLatency)):
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[to]
	if l == nil || len(l.queue) == backlog {
		return nil, &net.OpError{Op: "dial", Net: "memnet", Err: syscall.ECONNREFUSED}
	}
	from, here, there := netip.AddrPortFrom(to.Addr(), dialPort), n.newInbox(), n.newInbox()
	l.queue <- &conn{inbox: there, peer: here, local: to, remote: from}
	return &conn{inbox: here, peer: there, local: from, remote: to}, nil
}

// ListenPacket receives packets at addr.
func (n *Network) ListenPacket(addr string) (net.PacketConn, error) {
	s, err := bind(n, &n.sockets, addr, func(at netip.AddrPort) *socket { return &socket{inbox: n.newInbox(), net: n, at: at} })
	if err != nil {
		return nil, err
	}
	return s, nil
}

type listener struct {
	net   *Network
	at    netip.AddrPort
	queue chan *conn // written and closed under net.mu
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.at) }

func (l *listener) Accept() (net.Conn, error) {
	if c, ok := <-l.queue; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l *listener) Close() error {
	l.net.mu.Lock()
	defer l.net.mu.Unlock()
	if l.net.listeners[l.at] != l {
		return net.ErrClosed
	}
	delete(l.net.listeners, l.at)
	close(l.queue)
	for c := range l.queue {
		_ = c.Close()
	}
	return nil
}

// conn is one end of a connection.
type conn struct {
	*inbox
	peer          *inbox
	local, remote netip.AddrPort
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

func (c *conn) Read(p []byte) (int, error) {
	n, _, err := c.take(p, true)
	return n, err
}

func (c *conn) Write(p []byte) (int, error) {
	err := c.writable()
	if err == nil {
		err = c.peer.put(message{data: p})
	}
	if err != nil {
		return 0, &net.OpError{Op: "write", Net: "memnet", Err: err}
	}
	return len(p), nil
}

func (c *conn) Close() error {
	if !c.close() {
		return net.ErrClosed
	}
	_ = c.peer.put(message{eof: true}) // the peer may have closed first
	return nil
}

// CloseWrite sends end of file, and leaves the connection open for reading.
func (c *conn) CloseWrite() error { return c.peer.put(message{eof: true}) }

// socket sends and receives packets.
type socket struct {
	*inbox
	net *Network
	at  netip.AddrPort
}

func (s *socket) LocalAddr() net.Addr { return net.UDPAddrFromAddrPort(s.at) }

func (s *socket) ReadFrom(p []byte) (int, net.Addr, error) { return s.take(p, false) }

func (s *socket) WriteTo(p []byte, addr net.Addr) (int, error) {
	to, err := netip.ParseAddrPort(addr.String())
	if err == nil {
		err = s.writable()
	}
	if err != nil {
		return 0, err
	}
	s.net.mu.Lock()
	peer := s.net.sockets[to]
	s.net.mu.Unlock()
	if peer != nil {
		_ = peer.put(message{data: p, from: s.LocalAddr()}) // a packet may be dropped
	}
	return len(p), nil
}

func (s *socket) Close() error {
	if !s.close() {
		return net.ErrClosed
	}
	s.net.mu.Lock()
	defer s.net.mu.Unlock()
	delete(s.net.sockets, s.at)
	return nil
}
