package gossip

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
)

const (
	// packetMax is the largest UDP datagram in bytes.
	packetMax = 65536
	// packetQueue is the backlog of received packets. Further packets are dropped.
	packetQueue = 256
	// streamQueue is the backlog of accepted streams. Further streams are closed.
	streamQueue = 16
	// readPause is how long the reader waits after a failed read before it tries again.
	readPause = 10 * time.Millisecond
)

// transport carries memberlist's packets by UDP on the bus port and its streams over the bus.
type transport struct {
	bus       *bus.Listener
	advertise string // host:port of the bus as others reach it
	keys      *keyring
	refused   *log.Logger  // logs invalid packets
	unread    atomic.Int64 // bytes buffered for validation, across all streams
	udp       net.PacketConn
	packets   chan *memberlist.Packet
	streams   chan net.Conn
	ctx       context.Context // ends at Shutdown
	cancel    context.CancelFunc
	once      sync.Once
	wg        sync.WaitGroup

	suspect  func(ring.NodeID) // Config.Suspect
	slowDial time.Duration
}

var _ memberlist.NodeAwareTransport = (*transport)(nil)

func newTransport(l *bus.Listener, advertise, cluster string, log *log.Logger) (*transport, error) {
	udp, err := l.Identity().Net().ListenPacket(l.Addr().String())
	if err != nil {
		return nil, fmt.Errorf("opening the gossip port: %w", err)
	}
	t := &transport{
		bus: l, advertise: advertise, udp: udp, refused: log, keys: &keyring{id: l.Identity(), cluster: cluster},
		packets: make(chan *memberlist.Packet, packetQueue),
		streams: make(chan net.Conn, streamQueue),
	}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	l.Handle(bus.KindGossip, t.accept)
	t.wg.Add(1)
	go t.read()
	return t, nil
}

// FinalAdvertiseAddr returns the resolved bus address to advertise to peers.
func (t *transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	a, err := net.ResolveUDPAddr("udp", t.advertise)
	if err != nil {
		return nil, 0, fmt.Errorf("advertised bus address: %w", err)
	}
	if a.IP == nil || a.IP.IsUnspecified() {
		return nil, 0, fmt.Errorf("the advertised bus address %q has no host", t.advertise)
	}
	return a.IP, a.Port, nil
}

func (t *transport) read() {
	defer t.wg.Done()
	buf := make([]byte, packetMax)
	for {
		n, from, err := t.udp.ReadFrom(buf)
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				return
			}
			select {
			case <-t.ctx.Done():
				return
			case <-time.After(readPause):
			}
			continue
		}
		if n == 0 {
			continue
		}
		plain, err := t.keys.openPacket(buf[:n])
		if err != nil {
			t.refused.Printf("[ERR] memberlist: rejected a packet from %v: %v", from, err)
			continue
		}
		p := &memberlist.Packet{Buf: plain, From: from, Timestamp: time.Now()}
		select {
		case t.packets <- p:
		default:
		}
	}
}

// accept queues a stream from the bus listener, or closes it if the queue is full or the transport is shut down.
func (t *transport) accept(nc net.Conn, _ bus.Peer) {
	nc, err := t.stream(nc, false)
	if err != nil {
		return
	}
	select {
	case t.streams <- nc:
	default:
		_ = nc.Close()
	}
}

// stream prepares a bus connection for memberlist, or closes it. The stream is encrypted with the secret of the bus
// handshake, which both sides are known to have.
func (t *transport) stream(nc net.Conn, dialed bool) (net.Conn, error) {
	cluster := t.keys.cluster
	key, err := newCipher(t.bus.Identity().SecretOf(nc), cluster)
	if err != nil {
		_ = nc.Close()
		return nil, err
	}
	c := &checkedConn{Conn: t.own(nc), unread: &t.unread}
	if key != nil {
		c.Conn = &sealedConn{Conn: c.Conn, key: key, cluster: cluster, dialed: dialed}
	}
	if !dialed {
		c.label = cluster
	}
	return c, nil
}

// own returns nc as a connection that Shutdown closes. memberlist would keep it until its deadline.
func (t *transport) own(nc net.Conn) net.Conn { return &ownedConn{nc, bus.CloseWith(t.ctx, nc)} }

type ownedConn struct {
	net.Conn
	release func()
}

// Write closes the connection on an error, because memberlist forgets to if it cannot write its label header.
func (c *ownedConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if err != nil {
		c.release()
	}
	return n, err
}

func (c *ownedConn) Close() error {
	c.release()
	return nil
}

func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packets }
func (t *transport) StreamCh() <-chan net.Conn           { return t.streams }

func (t *transport) WriteTo(b []byte, addr string) (time.Time, error) {
	return t.WriteToAddress(b, memberlist.Address{Addr: addr})
}

func (t *transport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	to, err := net.ResolveUDPAddr("udp", a.Addr)
	if err != nil {
		return time.Time{}, err
	}
	if b, err = t.keys.sealPacket(b); err == nil {
		_, err = t.udp.WriteTo(b, to)
	}
	return time.Now(), err
}

func (t *transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	return t.DialAddressTimeout(memberlist.Address{Addr: addr}, timeout)
}

func (t *transport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	// memberlist dials a node whose direct ping has failed. It hides that failure if other nodes reach the node.
	suspect := func() {
		if t.suspect != nil {
			t.suspect(ring.NodeID(a.Name))
		}
	}
	defer time.AfterFunc(t.slowDial, suspect).Stop()
	nc, _, err := bus.Dial(ctx, a.Addr, bus.KindGossip, t.bus.Identity(), a.Name)
	if err != nil {
		suspect()
		return nil, err
	}
	return t.stream(nc, true)
}

func (t *transport) Shutdown() error {
	t.once.Do(func() {
		t.bus.Handle(bus.KindGossip, nil)
		t.cancel()
		_ = t.udp.Close()
		t.wg.Wait()
		for {
			select {
			case nc := <-t.streams:
				_ = nc.Close()
			default:
				return
			}
		}
	})
	return nil
}
