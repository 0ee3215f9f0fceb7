package broker

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"slices"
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
	maxBuffered = 256 << 20
)

// maxSubscriptions limits the subscriptions accepted from one node: twice what Admit allows there.
const maxSubscriptions = 4 * (MaxChannels + MaxPatterns)

// maxInlineBytes is the most input from a listener that a loop handles itself: about 30 subscriptions.
const maxInlineBytes = 1 << 10

// listener is the sending end of an event stream to another node. It can outlive a connection.
type listener struct {
	broker *Broker
	id     ring.NodeID
	stream uint64 // random ID with which the peer resumes the stream
	dial   uint64 // dial number of the newest connection; guarded by Broker.mu

	subs        atomic.Int64
	dropped     atomic.Bool   // the peer's subscriptions no longer count
	acked       atomic.Uint64 // acknowledged stream offset
	silentTicks atomic.Int32  // ticks since the peer last sent anything

	out         outbox // its mutex guards the fields below
	generation  uint32 // counts connections; each resends all subscriptions, replacing the older ones
	synced      bool   // all subscriptions have arrived on this connection
	subsChanged bool   // a subscription has arrived since the last frameSynced was sent
	congested   bool   // counted in Broker.congested
}

// send appends an event to the stream, or drops the peer on overflow. frame is the result of sharedFrame.
func (l *listener) send(ev *Event, frame []byte) {
	if l == l.broker.self {
		l.broker.inbox.add(ev, frame)
		return
	}
	l.out.Lock()
	defer l.out.Unlock()
	switch {
	case l.dropped.Load():
	case l.out.len() > maxBuffered || ev.tooLong():
		l.broker.logEventLoss(l.id, "event buffer overflow")
		l.drop()
	default:
		if l.put(ev, frame); l.broker.coalescing.Load() == 0 {
			l.out.requestFlush(nil)
		}
	}
}

// put queues an event without checking limits or requesting a flush. The caller must hold l.out.
func (l *listener) put(ev *Event, frame []byte) {
	if l.out.len() == 0 {
		if l.broker.unacked.Add(1); l.subs.Load() == 0 {
			l.broker.Refresh() // start the timeout, which does not run for an idle peer
		}
	}
	if l.out.addShared(ev, frame); !l.congested && l.out.len() > highWater {
		l.congested = true
		l.broker.congested.Add(1)
	}
}

// ack discards the stream before offset upTo. The caller must hold l.out.
func (l *listener) ack(upTo uint64) {
	had := l.out.len()
	l.out.drop(upTo)
	l.acked.Store(l.out.start)
	if had > 0 && l.out.len() == 0 {
		l.broker.unacked.Add(-1)
	}
	if l.congested && l.out.len() <= highWater/2 {
		l.congested = false
		l.broker.congested.Add(-1)
		l.broker.wakeAll()
	}
	l.broker.wakeLoops()
}

// disconnect ends the connection but keeps the stream. The caller must hold l.out.
func (l *listener) disconnect() {
	l.out.detach()
	l.synced = false
}

// drop ends the stream, and releases everything that waits for the peer. The caller must hold l.out.
func (l *listener) drop() {
	l.dropped.Store(true)
	l.disconnect()
	l.ack(l.out.end)
	l.broker.Refresh() // the monitor removes the peer's subscriptions
}

// watermark is an offset in a listener's stream whose acknowledgement is awaited.
type watermark struct {
	listener *listener
	end      uint64
}

// watermarks appends the current end of each stream that has unacknowledged events.
func (b *Broker) watermarks(dst []watermark) []watermark {
	for _, l := range *b.listeners.Load() {
		l.out.Lock()
		if l.out.len() > 0 {
			dst = append(dst, watermark{l, l.out.end})
		}
		l.out.Unlock()
	}
	return dst
}

// allAcked reports whether every watermark is acknowledged or belongs to a dropped peer.
func allAcked(marks []watermark) bool {
	for _, m := range marks {
		if m.listener.acked.Load() < m.end {
			return false
		}
	}
	return true
}

// Accept serves an inbound connection (bus kind 'N', after the handshake) until it ends.
func (b *Broker) Accept(nc net.Conn, from ring.NodeID) {
	defer bus.CloseWith(b.opt.Context, nc)()
	if err := b.serve(nc, from); errors.Is(err, errFrame) {
		b.opt.Logger.Warn("closing an outbound event stream after a protocol error", "node", from, "err", err)
	}
}

func (b *Broker) serve(nc net.Conn, from ring.NodeID) error {
	_ = nc.SetDeadline(time.Now().Add(bus.DialTimeout)) // on a broken connection the read fails too
	first, err := readFirst(nc, frameHello)
	if err != nil {
		return err
	}
	if len(first.Name) != 8 {
		return fmt.Errorf("%w: hello without a dial number", errFrame)
	}
	c := b.newConn(b.opt.Context, from)
	defer c.close(nil)
	l, at, generation := b.welcome(c, from, first.Stamp, binary.LittleEndian.Uint64(first.Name))
	if l == nil {
		return nil
	}
	defer func() {
		l.out.Lock()
		defer l.out.Unlock()
		if l.out.conn == c {
			l.disconnect()
		}
		b.Refresh()
	}()
	if tcp, ok := bus.Socket(nc).(*net.TCPConn); ok {
		// Closing must discard unsent data. Otherwise the kernel would deliver it to a dropped peer when the network
		// heals, after newer events from the next primary. A peer that resumes the stream gets the data again.
		_ = tcp.SetLinger(0)
	}
	if _, err := nc.Write(controlFrame(frameWelcome, l.stream, at).appendTo(nil)); err != nil {
		return err
	}
	_ = nc.SetDeadline(time.Time{})
	return c.serve(nc, func(p []byte) error { return l.receive(c, p, generation) })
}

// receive handles acknowledgements, heartbeats and a few subscriptions on the loop. It offloads longer input, and all
// input up to the connection's first sync, which may sweep the whole table.
func (l *listener) receive(c *conn, p []byte, generation uint32) error {
	l.silentTicks.Store(0)
	if len(p) <= maxInlineBytes && l.syncedOrReplaced(generation) {
		return l.handleInput(c, p, generation)
	}
	input := slices.Clone(p)
	c.offload(func() error { return l.handleInput(c, input, generation) })
	return nil
}

func (l *listener) handleInput(c *conn, p []byte, generation uint32) error {
	return c.in.feed(p, func(frames []byte) (err error) {
		var ev Event
		for len(frames) > 0 && err == nil {
			size, _ := ev.parse(frames)
			frames, err = frames[size:], l.handleFrame(&ev, generation)
		}
		return err
	})
}

// welcome resumes the stream that hello names, or starts a new one. It returns nil if the peer is not a cluster member
// or has dialed again since.
func (b *Broker) welcome(c *conn, from ring.NodeID, hello Stamp, dial uint64) (l *listener, at uint64, generation uint32) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if from == b.opt.Self || b.opt.Map().IndexOf(from) == ring.None {
		return nil, 0, 0
	}
	defer b.Refresh()
	if s := b.mu.sources[from]; s != nil {
		s.dialSoon()
	}
	if l = b.mu.listeners[from]; l != nil {
		if l.dial-dial < math.MaxUint32 {
			return nil, 0, 0
		}
		l.out.Lock()
		if l.dropped.Load() || l.stream != hello.Origin || hello.Number < l.out.start || hello.Number > l.out.end {
			l.out.Unlock()
			b.removeListener(l)
			l = nil
		}
	}
	if l == nil {
		l, hello.Number = &listener{broker: b, id: from, stream: rand.Uint64() | 1, out: outbox{keep: true}}, 0
		b.mu.listeners[from] = l
		b.publishListeners()
		l.out.Lock()
	}
	defer l.out.Unlock()
	l.disconnect()
	l.ack(hello.Number)
	l.silentTicks.Store(0)
	l.out.attach(c, hello.Number)
	l.dial = dial
	l.generation++
	return l, hello.Number, l.generation
}

var errReplaced = errors.New("the connection has been replaced")

// handleFrame processes a control frame received on the connection with the given generation.
func (l *listener) handleFrame(ev *Event, generation uint32) error {
	if ev.Kind == frameSubscription {
		return l.handleSubscription(ev, generation)
	}
	if ev.Kind == frameSync && !l.syncedOrReplaced(generation) {
		if generation > 1 {
			l.broker.subs.sweep(l, generation)
		}
		defer l.broker.Refresh()
	}
	l.out.Lock()
	defer l.out.Unlock()
	switch {
	case l.generation != generation || l.out.conn == nil:
		return errReplaced
	case ev.Kind == frameSync && l.out.len() <= 2*maxBuffered:
		l.synced = true
		l.sendSynced(ev.Stamp)
	case ev.Kind == frameAck && ev.Stamp.Origin <= l.out.end:
		l.ack(ev.Stamp.Origin)
	default:
		return fmt.Errorf("%w: kind %d, number %d", errFrame, ev.Kind, ev.Stamp.Origin)
	}
	return nil
}

// sendSynced echoes a sync request, or sends a heartbeat if numbers is zero. The caller must hold l.out.
func (l *listener) sendSynced(numbers Stamp) {
	l.subsChanged = false
	l.put(&Event{Kind: frameSynced, Stamp: numbers}, nil)
	l.out.requestFlush(nil)
}

func (l *listener) syncedOrReplaced(generation uint32) bool {
	l.out.Lock()
	defer l.out.Unlock()
	return l.synced || l.generation != generation || l.out.conn == nil
}

func (l *listener) handleSubscription(ev *Event, generation uint32) error {
	t, clients := &l.broker.subs, ev.Stamp.Number
	if ev.Stamp.Origin >= kinds || t.stripes[ev.Stamp.Origin] == nil || clients > math.MaxUint32 || len(ev.Name) > MaxName ||
		l.subs.Load() > maxSubscriptions || t.bytes.Load() > 4*MaxNameBytes {
		return fmt.Errorf("%w: a subscription of kind %d for %d bytes, or too many", errFrame, ev.Stamp.Origin, len(ev.Name))
	}
	kind := Kind(ev.Stamp.Origin)
	p := t.stripeOf(kind, ev.Name)
	p.Lock()
	defer p.Unlock()
	l.out.Lock() // held until the subscription is recorded, or a sweep could miss it
	defer l.out.Unlock()
	if l.generation != generation || l.out.conn == nil {
		return errReplaced
	}
	if l.subs.Load() == 0 {
		defer l.broker.Refresh() // the monitor expects heartbeats from now on
	}
	l.subsChanged = true
	t.set(kind, p, string(ev.Name), subscription{node: l, clients: uint32(clients), generation: generation})
	return nil
}
