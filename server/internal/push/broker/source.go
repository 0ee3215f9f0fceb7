package broker

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/ring"
)

// Backoff for redialing a source. A node that starts dials its peers, which cuts their backoff short.
const minRedial, maxRedial = 10 * time.Millisecond, time.Second

// maxUnsentBytes limits the subscription updates queued for a source. On overflow the connection is closed, and the
// next one sends only the subscriptions that still exist.
const maxUnsentBytes = 128 << 20

// source is the receiving end of the event stream from another node.
type source struct {
	broker *Broker
	id     ring.NodeID
	ch     *bus.Channel

	synced      atomic.Uint64 // highest sync number that the peer has echoed
	connected   atomic.Bool
	streaming   atomic.Bool  // the peer has confirmed all subscriptions on this connection
	refused     atomic.Bool  // the last dial found no process, or one that is shutting down
	dropped     atomic.Bool  // syncs do not wait for the peer until it reconnects
	blocked     atomic.Bool  // reading is paused because the loops lag behind the inbox
	silentTicks atomic.Int32 // ticks since the peer last sent anything

	stream, at uint64 // stream ID and read offset; owned by receive while connected, otherwise by serve
	dials      uint64 // numbers the connection attempts; owned by serve

	out        outbox // subscription updates; its mutex guards the fields below
	sentAll    bool   // all subscriptions have been queued on this connection
	stalled    bool   // the last connection ended with errStalled
	generation uint64 // counts connections; only serve changes it
}

func newSource(b *Broker, id ring.NodeID) *source {
	s := &source{broker: b, id: id, dials: rand.Uint64()}
	s.ch = bus.NewChannel(b.opt.Context, bus.ChannelConfig{
		Peer: id, Dial: b.opt.Dial, MinBackoff: minRedial, MaxBackoff: maxRedial,
		DialFailed: func(_ string, err error, _ bool) {
			s.refused.Store(bus.Refused(err))
			b.Refresh()
		},
	})
	return s
}

// sendSubscription queues a subscription update. It does nothing while disconnected.
func (s *source) sendSubscription(ev *Event) {
	s.out.Lock()
	defer s.out.Unlock()
	switch {
	case s.out.conn == nil:
	case s.out.len() > maxUnsentBytes:
		s.disconnect()
	default:
		s.out.put(ev)
	}
}

// sync asks the peer to echo the latest sync number.
func (s *source) sync() {
	s.out.Lock()
	defer s.out.Unlock()
	if s.sentAll && s.out.len() <= maxUnsentBytes {
		s.out.put(controlFrame(frameSync, s.broker.syncs.Load(), s.generation))
	}
}

// disconnect ends the connection and discards unsent updates. The caller must hold s.out.
func (s *source) disconnect() {
	s.out.detach()
	s.sentAll, s.out.queue = false, queue{}
}

// dialSoon skips the redial backoff. It is called when the peer is likely to be reachable again.
func (s *source) dialSoon() {
	if s.refused.Store(false); s.connected.Load() {
		s.sync() // if the peer's machine has rebooted, only a write reveals the dead connection
		return
	}
	s.ch.RetryNow()
}

// serve has a loop read a new connection, and waits until it ends. It reports whether the peer kept to the protocol.
func (s *source) serve(ctx context.Context, nc net.Conn) (useful bool) {
	s.refused.Store(false)
	defer s.broker.Refresh()
	c := s.broker.newConn(ctx, s.id)
	defer c.close(nil)
	err := s.handshake(nc)
	if err == nil {
		defer s.attach(c)()
		if err = c.serve(nc, func(p []byte) error { return s.receive(ctx, c, p) }); !errors.Is(err, errFrame) {
			return true
		}
		s.stream = 0 // resuming would replay the malformed frame
	}
	if errors.Is(err, errFrame) {
		s.broker.opt.Logger.Warn("closing an inbound event stream after a protocol error", "node", s.id, "err", err)
	}
	return false
}

// handshake asks the peer to resume the stream, or to start a new one.
func (s *source) handshake(nc net.Conn) error {
	if s.dials++; s.dropped.Load() {
		s.stream = 0 // do not resume: a dropped peer's old events would arrive after newer ones
	}
	_ = nc.SetDeadline(time.Now().Add(bus.DialTimeout)) // on a broken connection the write fails too
	if _, err := nc.Write(hello(s.stream, s.at, s.dials).appendTo(nil)); err != nil {
		return err
	}
	welcome, err := readFirst(nc, frameWelcome)
	if err != nil {
		return err
	}
	s.stream, s.at = welcome.Stamp.Origin, welcome.Stamp.Number
	return nc.SetDeadline(time.Time{})
}

// attach starts sending all subscriptions on a new connection, and returns a function that detaches it.
func (s *source) attach(c *conn) (end func()) {
	s.out.Lock()
	s.generation++
	s.out.attach(c, 0)
	if s.dropped.Swap(false) || !s.stalled { // a peer that only completes handshakes must still time out
		s.silentTicks.Store(0)
	}
	s.stalled = false
	s.out.Unlock()
	s.broker.opt.Go(func() { s.sendAllSubscriptions(c) })
	s.connected.Store(true)
	s.broker.Refresh() // restart the timeout, which does not run for a dropped peer
	return func() {
		s.out.Lock()
		s.disconnect()
		s.out.Unlock()
		s.connected.Store(false)
		if s.streaming.Swap(false) {
			s.broker.inbox.force(&Event{Kind: StreamLost, Name: []byte(s.id)})
		}
	}
}

// sendAllSubscriptions sends this node's subscriptions, followed by the first sync. Concurrent changes are sent under
// the same locks, so the last update for each name is the current one.
func (s *source) sendAllSubscriptions(c *conn) {
	state := func() (ok, congested bool) {
		s.out.Lock()
		defer s.out.Unlock()
		return s.out.conn == c, s.out.len() > highWater
	}
	s.broker.subs.each(func(kind Kind, p *stripe) bool {
		ok, congested := state()
		for ; ok && congested; ok, congested = state() {
			time.Sleep(time.Millisecond)
		}
		p.RLock()
		defer p.RUnlock()
		n := 0
		for name := range p.topics {
			if clients := p.topics[name].clients(s.broker.self); ok && clients > 0 {
				s.sendSubscription(subscriptionFrame(kind, longcopy.UnsafeBytes(name), clients))
			}
			if n++; n%sweepStep == 0 {
				p.RUnlock()
				p.RLock() // let waiting goroutines take the lock
			}
		}
		return ok && s.broker.self.subs.Load() > 0
	})
	s.out.Lock()
	if s.out.conn == c {
		s.sentAll = true
	}
	s.out.Unlock()
	s.sync()
}

// receive moves events to the inbox. While the loops lag, it stops reading and delays the acknowledgement, so that
// publishers cannot outrun delivery. That wait outlasts the connection, because the next hello also acknowledges.
func (s *source) receive(ctx context.Context, c *conn, p []byte) error {
	s.silentTicks.Store(0)
	before := s.at
	err := c.in.feed(p, s.handleFrames)
	if c.loop != nil {
		c.sock.ReadLong(c.in.inLongFrame())
	}
	if err != nil || s.at == before {
		return err
	}
	if !s.broker.inbox.lagging.Load() {
		s.acknowledge(c)
		return nil
	}
	mark := s.broker.inbox.watermark()
	c.offload(func() error {
		s.blocked.Store(true)
		s.broker.inbox.await(c.ctx, mark)
		if !errors.Is(context.Cause(c.ctx), errStalled) { // after a stall, heartbeats need a new connection now
			s.broker.inbox.await(ctx, mark)
		}
		s.blocked.Store(false)
		s.acknowledge(c)
		return nil
	})
	return nil
}

// acknowledge reports the read offset to the peer. It bypasses the queue, which may hold millions of subscriptions.
func (s *source) acknowledge(c *conn) {
	s.out.Lock()
	c.ack = s.at
	s.out.Unlock()
	c.requestFlush(nil)
}

func (s *source) handleFrames(p []byte) error {
	var ev Event
	from := 0
	for at := 0; at < len(p); {
		size, _ := ev.parse(p[at:])
		switch ev.Kind {
		case Channel, Shard, Change, Tracked, Monitor:
		case frameSynced:
			s.broker.inbox.addFrames(p[from:at])
			from = at + size
			if ev.Stamp.Number == s.generation && !s.streaming.Swap(true) {
				s.broker.inbox.force(&Event{Kind: StreamRestored, Name: []byte(s.id)})
			}
			if ev.Stamp.Origin > s.synced.Load() {
				s.synced.Store(ev.Stamp.Origin)
				s.broker.wakeLoops()
			}
		default:
			return fmt.Errorf("%w: kind %d in a stream", errFrame, ev.Kind)
		}
		at += size
	}
	s.broker.inbox.addFrames(p[from:])
	s.at += uint64(len(p))
	return nil
}

// syncedUpTo returns the highest sync number that all other nodes have echoed, ignoring those dropped as unreachable.
func (b *Broker) syncedUpTo() uint64 {
	least := b.syncs.Load()
	for _, s := range *b.sources.Load() {
		if !s.dropped.Load() {
			least = min(least, s.synced.Load())
		}
	}
	return least
}
