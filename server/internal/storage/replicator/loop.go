package replicator

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Loop holds the replication streams of one event loop. Only that loop's goroutine may use it.
type Loop struct {
	// Replicas holds the outgoing streams by node index. An element is nil if there is no stream to that node.
	Replicas []Replica
	// WriteJournal is journal.Journal.WriteForReplies, bound once.
	WriteJournal func()

	rep            *Replicator
	ev             EventLoop
	usage          *stats.Counters
	acked          func()
	m              *ring.Map     // the map that Replicas is indexed by
	good           *GoodReplicas // cached, or nil
	lastEarlyPing  time.Duration
	inStreams      map[*inStream]struct{}
	borrowed       atomic.Pointer[borrowed] // request memory that streams need not copy; see ShareRequest
	journalPosted  atomic.Bool              // a call of onJournal is queued
	journalChanged func()                   // onJournal, bound once
	throttled      bool                     // a write has had to wait since the last onJournal
	retryThrottled bool
}

// EventLoop is the part of *netloop.Loop that the replicator uses.
type EventLoop interface {
	Post(fn func()) bool
	PostWait(ctx context.Context, fn func()) bool
	Mono() time.Duration
	TickBy(at time.Duration)
	Adopt(nc net.Conn, h func(*netloop.Conn) netloop.Handler)
}

// Replica is what the replication barrier needs of an outgoing stream. [replication.Sender] documents the methods.
type Replica interface {
	Last(slot uint16) uint64
	Written() uint64
	Acked() uint64
	Waits(slot uint16) bool
	Unverified(slot uint16) bool // call Acked first; its result does not count for an unverified slot
	AnyUnverified() bool
	VerifiedCount() uint64
	Live(slot uint16) bool
	Unresponsive() bool
	Backpressure() replication.Backpressure
}

// AddLoop registers an event loop, which must happen before the first map. The loop calls acked when a replica or the
// journal has made progress, which may release replies on any loop.
func (rep *Replicator) AddLoop(l *Loop, ev EventLoop, u *stats.Counters, acked func()) {
	l.rep, l.ev, l.usage, l.acked, l.inStreams = rep, ev, u, acked, map[*inStream]struct{}{}
	l.journalChanged, l.WriteJournal = l.onJournal, rep.opt.Journal.WriteForReplies
	rep.loops = append(rep.loops, l)
}

// SetMap rebuilds Replicas for m.
func (l *Loop) SetMap(m *ring.Map) { l.m, l.Replicas, l.good = m, l.rep.Replicas(m), nil }

// Accept takes over a stream that a primary has opened. Any goroutine may call it.
func (l *Loop) Accept(nc net.Conn, from ring.NodeID) {
	l.ev.Adopt(nc, func(conn *netloop.Conn) netloop.Handler {
		c := l.rep
		in := &inStream{l: l, c: conn, peer: from, to: newTarget(c)}
		in.r = replication.NewReceiver(replication.ReceiverOptions{
			Self: c.opt.Self, Peer: from, Incarnation: c.opt.Incarnation,
			Target: in.to, Positions: &c.positions, Dedup: &c.dedup, Inbound: &c.inbound, Disk: c.disk,
		})
		l.inStreams[in] = struct{}{}
		return in
	})
}

// Send flushes this batch's effects: to the journal, directly on this loop's streams, and by waking the loops of the
// others.
func (l *Loop) Send() {
	l.rep.flushJournal()
	l.rep.each(func(f *outStream) {
		switch {
		case f.l == l:
			f.pump()
		case !f.posted.Load() && f.sender.Pending() > 0: // Pending takes a lock that all loops share
			// Blocking on another loop's queue could deadlock. If the queue is full, that loop pumps at its next tick.
			f.postPump()
		}
	})
}

// SendEarly is Send in the middle of a long batch, for the streams that have enough for a write.
func (l *Loop) SendEarly() {
	l.rep.each(func(f *outStream) {
		switch {
		case f.sender.Pending() < netloop.RelayOutput:
		case f.l != l:
			f.postPump()
		case f.hasCapacity():
			f.flush()
		}
	})
}

// Tick runs the timers of this loop's streams. Call it about ten times a second.
func (l *Loop) Tick() {
	now, view := l.ev.Mono(), l.rep.host.Cluster.View()
	for in := range l.inStreams {
		if in.r.HelloPending() {
			in.resume()
		}
		in.resumePaced()
		in.reportUnfollowed()
		in.requestPings(now)
		in.reportSynced() // in case that the loop's queue was full
		in.reportBackpressure()
		in.uncountIfStalled(now)
		if in.deaf && !l.rep.ignoresStreams() {
			in.c.Close(nil) // the primary reconnects, and resends what was discarded
		}
	}
	l.rep.trimSuperseded()
	l.rep.sendHints(now, time.Now().UnixMilli())
	l.rep.each(func(f *outStream) {
		if f.l != l {
			return
		}
		f.dial()
		f.sender.SetDown(view.Nodes[f.id].State == control.StateDown)
		f.sender.Tick(now)
		if times, timeout, again := f.sender.Slow(view.Nodes[f.id].State.Serving()); again {
			l.rep.host.Logger.Warn("a replica keeps timing out although its node is up: raising its timeout, so writes wait longer",
				"node", f.id, "times", times, "for", timeout)
		}
		l.ev.TickBy(f.sender.SilentAt())
		if err := f.sender.Broken(); err != nil && f.conn != nil {
			f.conn.Close(err)
		}
		f.pump()
		f.reportIfNeeded()
	})
}

// Idle reports whether all streams of this loop are connected and idle, and no hints wait.
func (l *Loop) Idle() bool {
	for in := range l.inStreams {
		if in.r.Waiting() || in.r.HasUnfollowed() || in.deaf {
			return false
		}
	}
	idle := !l.rep.host.Keyspace.HasHints()
	l.rep.each(func(f *outStream) {
		idle = idle && (f.l != l || f.conn != nil && f.sender.Idle())
	})
	return idle
}

// earlyPingInterval rate-limits pingEarly.
const earlyPingInterval = 20 * time.Millisecond

// pingEarly sends the pings that are nearly due, since incoming data has woken this node anyway.
func (l *Loop) pingEarly() {
	now := l.ev.Mono()
	if now-l.lastEarlyPing < earlyPingInterval {
		return
	}
	l.lastEarlyPing = now
	l.rep.each(func(f *outStream) {
		if f.l == l {
			f.sender.PingEarly(now) // only queues the ping; Send flushes it at the end of the batch
		}
	})
}

// Resume reports a new map to the primaries, and processes the frames that waited for it.
func (l *Loop) Resume() {
	for in := range l.inStreams {
		in.resume()
	}
}

// Applying returns the effect being applied and its primary, or empty strings. It is for reporting panics.
func (l *Loop) Applying() (effect string, by ring.NodeID) {
	for in := range l.inStreams {
		if c := &in.to.ctx; c.Applying() {
			return c.Describe(), in.peer
		}
	}
	return "", ""
}

func noop() {}
