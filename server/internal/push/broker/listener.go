package broker

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
)

// Limits on the bytes buffered in a stream or in the inbox.
const (
	// Above highWater, PUBLISH commands are paused.
	highWater = 8 << 20
	// Above maxBuffered, events are lost. Only events that cannot be paused, such as notifications, get this far.
	maxWaiting = 256 << 20
)

// maxSubscriptions limits the subscriptions accepted from one node: twice what Admit allows there.
const maxWishes = 4 * (MaxChannels + MaxPatterns)

// listener is the sending end of an event stream to another node. It can outlive a connection.
type listener struct {
	n      *Broker
	id     ring.NodeID
	stream uint64 // random ID with which the peer resumes the stream
	dial   uint64 // dial number of the newest connection; guarded by Broker.mu

	wishes atomic.Int64
	gone   atomic.Bool   // the peer's subscriptions no longer count
	acked  atomic.Uint64 // acknowledged stream offset
	silent atomic.Int32  // ticks since the peer last sent anything

	out     outlet   // its mutex guards the fields below
	conn    net.Conn // nil while disconnected
	round   uint32   // counts connections; each resends all subscriptions, replacing the older ones
	told    bool     // all subscriptions have arrived on this connection
	wished  bool     // a subscription has arrived since the last frameSynced was sent
	crowded bool     // counted in Broker.congested
}

// send appends an event to the stream, or drops the peer on overflow. frame is the result of sharedFrame.
func (l *listener) send(it *Item, frame []byte) {
	if l == l.n.self {
		l.n.inbox.add(it, frame)
		return
	}
	l.out.Lock()
	defer l.out.Unlock()
	switch {
	case l.gone.Load():
	case l.out.len() > maxWaiting || it.tooLong():
		l.n.miss(l.id, "event buffer overflow")
		l.end()
	default:
		if l.put(it, frame); l.n.gathering.Load() == 0 {
			l.out.wake()
		}
	}
}

// put queues an event without checking limits or waking the writer. The caller must hold l.out.
func (l *listener) put(it *Item, frame []byte) {
	if l.out.len() == 0 {
		if l.n.unacked.Add(1); l.wishes.Load() == 0 {
			l.n.Look() // start the timeout, which does not run for an idle peer
		}
	}
	if l.out.addShared(it, frame); !l.crowded && l.out.len() > highWater {
		l.crowded = true
		l.n.crowded.Add(1)
	}
}

// ack discards the stream before offset upTo. The caller must hold l.out.
func (l *listener) ack(upTo uint64) {
	had := l.out.len()
	l.out.drop(upTo)
	l.acked.Store(l.out.start)
	if had > 0 && l.out.len() == 0 {
		l.n.unacked.Add(-1)
	}
	if l.crowded && l.out.len() <= highWater/2 {
		l.crowded = false
		l.n.crowded.Add(-1)
		l.n.wakeAll()
	}
	l.n.wakeLoops()
}

// disconnect ends the connection but keeps the stream. The caller must hold l.out.
func (l *listener) hangUp() {
	if l.conn != nil {
		_ = l.conn.SetDeadline(time.Unix(1, 0)) // Close may block, so leave it to the reading goroutine
		l.conn, l.told = nil, false
		l.out.stop()
	}
}

// drop ends the stream, and releases everything that waits for the peer. The caller must hold l.out.
func (l *listener) end() {
	l.gone.Store(true)
	if tcp, ok := l.conn.(*net.TCPConn); ok {
		// Discard unsent data. Otherwise the kernel would deliver it when the network heals, after newer events from
		// the next primary.
		_ = tcp.SetLinger(0)
	}
	l.hangUp()
	l.ack(l.out.end)
	l.n.Look() // the monitor removes the peer's subscriptions
}

// watermark is an offset in a listener's stream whose acknowledgement is awaited.
type mark struct {
	of  *listener
	end uint64
}

// watermarks appends the current end of each stream that has unacknowledged events.
func (n *Broker) marks(dst []mark) []mark {
	for _, l := range *n.listeners.Load() {
		l.out.Lock()
		if l.out.len() > 0 {
			dst = append(dst, mark{l, l.out.end})
		}
		l.out.Unlock()
	}
	return dst
}

// allAcked reports whether every watermark is acknowledged or belongs to a dropped peer.
func passed(marks []mark) bool {
	for _, m := range marks {
		if m.of.acked.Load() < m.end {
			return false
		}
	}
	return true
}

// Accept serves an inbound connection (bus kind 'N', after the handshake) until it ends.
func (n *Broker) Accept(nc net.Conn, from ring.NodeID) {
	defer bus.CloseWith(n.opt.Context, nc)()
	if err := n.serve(nc, from); errors.Is(err, errFrame) {
		n.opt.Logger.Warn("closing an outbound event stream after a protocol error", "node", from, "err", err)
	}
}

func (n *Broker) serve(nc net.Conn, from ring.NodeID) error {
	_ = nc.SetDeadline(time.Now().Add(bus.DialTimeout)) // on a broken connection the read fails too
	r := reader{r: nc, heard: func() {}}
	first, err := r.first(frameHello)
	if err != nil {
		return err
	}
	if len(first.Name) != 8 {
		return fmt.Errorf("%w: hello without a dial number", errFrame)
	}
	_ = nc.SetDeadline(time.Time{})
	l, at, round, w := n.welcome(nc, from, first.Stamp, binary.LittleEndian.Uint64(first.Name))
	if l == nil {
		return nil
	}
	r.heard = func() { l.silent.Store(0) }
	n.opt.Go(func() {
		if _, err := nc.Write(signal(frameWelcome, l.stream, at).appendTo(nil)); err == nil {
			l.out.pump(w, true)
		}
		_ = nc.Close()
	})
	defer func() {
		l.out.Lock()
		defer l.out.Unlock()
		if l.conn == nc {
			l.hangUp()
		}
		n.Look()
	}()
	for {
		p, err := r.next()
		for it := new(Item); len(p) > 0 && err == nil; {
			size, _ := it.parse(p)
			p, err = p[size:], l.take(it, round)
		}
		if err != nil {
			return err
		}
	}
}

// welcome resumes the stream that hello names, or starts a new one. It returns nil if the peer is not a cluster member
// or has dialed again since.
func (n *Broker) welcome(nc net.Conn, from ring.NodeID, hello Stamp, dial uint64) (l *listener, at uint64, round uint32, w *writer) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if from == n.opt.Self || n.opt.Map().IndexOf(from) == ring.None {
		return nil, 0, 0, nil
	}
	defer n.Look()
	if s := n.mu.sources[from]; s != nil {
		s.dialSoon()
	}
	if l = n.mu.listeners[from]; l != nil {
		if l.dial-dial < math.MaxUint32 {
			return nil, 0, 0, nil
		}
		l.out.Lock()
		if l.gone.Load() || l.stream != hello.Origin || hello.Number < l.out.start || hello.Number > l.out.end {
			l.out.Unlock()
			n.forget(l)
			l = nil
		}
	}
	if l == nil {
		l, hello.Number = &listener{n: n, id: from, stream: rand.Uint64() | 1}, 0
		n.mu.listeners[from] = l
		n.showListeners()
		l.out.Lock()
	}
	defer l.out.Unlock()
	l.hangUp()
	l.ack(hello.Number)
	l.silent.Store(0)
	l.conn, l.dial = nc, dial
	l.round++
	return l, hello.Number, l.round, l.out.begin(nc, hello.Number)
}

var errReplaced = errors.New("broker: the connection has been replaced")

// handleFrame processes a control frame received on the connection with the given generation.
func (l *listener) take(it *Item, round uint32) error {
	if it.Kind == frameWish {
		return l.wish(it, round)
	}
	if it.Kind == frameSync && !l.hasTold(round) {
		if round > 1 {
			l.n.wishes.sweep(l, round)
		}
		defer l.n.Look()
	}
	l.out.Lock()
	defer l.out.Unlock()
	switch {
	case l.round != round || l.conn == nil:
		return errReplaced
	case it.Kind == frameSync && l.out.len() <= 2*maxWaiting:
		l.told = true
		l.answer(it.Stamp)
	case it.Kind == frameAck && it.Stamp.Origin <= l.out.end:
		l.ack(it.Stamp.Origin)
	default:
		return fmt.Errorf("%w: kind %d, number %d", errFrame, it.Kind, it.Stamp.Origin)
	}
	return nil
}

// sendSynced echoes a sync request, or sends a heartbeat if numbers is zero. The caller must hold l.out.
func (l *listener) answer(numbers Stamp) {
	l.wished = false
	l.put(&Item{Kind: frameSynced, Stamp: numbers}, nil)
	l.out.wake()
}

func (l *listener) hasTold(round uint32) bool {
	l.out.Lock()
	defer l.out.Unlock()
	return l.told || l.round != round
}

func (l *listener) wish(it *Item, round uint32) error {
	t, clients := &l.n.wishes, it.Stamp.Number
	if it.Stamp.Origin >= kinds || t.parts[it.Stamp.Origin] == nil || clients > math.MaxUint32 || len(it.Name) > MaxName ||
		l.wishes.Load() > maxWishes || t.bytes.Load() > 4*MaxNameBytes {
		return fmt.Errorf("%w: a subscription of kind %d for %d bytes, or too many", errFrame, it.Stamp.Origin, len(it.Name))
	}
	kind := Kind(it.Stamp.Origin)
	p := t.partOf(kind, it.Name)
	p.Lock()
	defer p.Unlock()
	l.out.Lock() // held until the subscription is recorded, or a sweep could miss it
	defer l.out.Unlock()
	if l.round != round || l.conn == nil {
		return errReplaced
	}
	if l.wishes.Load() == 0 {
		defer l.n.Look() // the monitor expects heartbeats from now on
	}
	l.wished = true
	t.set(kind, p, string(it.Name), wish{of: l, clients: uint32(clients), round: round})
	return nil
}
