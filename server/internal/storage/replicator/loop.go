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

// Loop is an event loop's part in copies: the streams that it reads and writes. Only that loop's goroutine touches it.
type Loop struct {
	// Replicas are the streams to this node's replicas, by place in the nodes of the map. They are nil for this node itself, and where nobody has needed one yet.
	Replicas []Replica

	c       *Replicator
	ev      Events
	usage   *stats.Counters
	acked   func()
	m       *ring.Map     // that Replicas goes by
	along   time.Duration // when pingAlong last looked at the streams
	intakes map[*intake]struct{}
	lent    atomic.Pointer[lent] // see Lend
}

// Events is an event loop. *front.Loop is one.
type Events interface {
	Post(fn func()) bool
	PostWait(ctx context.Context, fn func()) bool
	Mono() time.Duration
	TickBy(at time.Duration)
	Adopt(nc net.Conn, h func(*netloop.Conn) netloop.Handler)
}

// Replica is what replies that wait have to know of the stream to a replica.
type Replica interface {
	Last(slot uint16) uint64 // offset after the slot's last effect
	End() uint64             // offset after the last effect of all
	Acked() uint64           // what the replica has acknowledged, or was given up with its stream; MaxUint64 while it is waited for nowhere
	Waits(slot uint16) bool  // whether this node waits for it in the slot
	Dark(slot uint16) bool   // ... though it is not known to have what the slot had: asked after Acked
	AnyDark() bool           // whether there is a slot of that kind
	Lit() uint64             // how often one has ceased to be
	Live(slot uint16) bool   // whether its copy of the slot is this node's, but for what it has not acknowledged
}

// AddLoop has an event loop take part, which calls acked when replicas have answered: replies may wait for that on other loops, and slots to be served. All loops are
// added before the first map comes.
func (c *Replicator) AddLoop(l *Loop, ev Events, u *stats.Counters, acked func()) {
	l.c, l.ev, l.usage, l.acked, l.intakes = c, ev, u, acked, map[*intake]struct{}{}
	c.loops = append(c.loops, l)
}

// SetMap has Replicas fit the nodes of a map.
func (l *Loop) SetMap(m *ring.Map) { l.m, l.Replicas = m, l.c.Replicas(m) }

// Accept takes over a stream that a primary has opened. Any goroutine may call it.
func (l *Loop) Accept(nc net.Conn, from ring.NodeID) {
	l.ev.Adopt(nc, func(conn *netloop.Conn) netloop.Handler {
		c := l.c
		in := &intake{l: l, c: conn, peer: from, to: newTarget(c)}
		in.r = replication.NewReceiver(replication.ReceiverOptions{
			Self: c.opt.Self, Peer: from, Incarnation: c.opt.Incarnation,
			Target: in.to, Positions: &c.positions, Requests: &c.requests, Received: &c.received,
		})
		l.intakes[in] = struct{}{}
		return in
	})
}

// Send has the effects of this batch leave: on this loop's streams now, on those of others as soon as they can.
func (l *Loop) Send() {
	l.c.each(func(f *feed) {
		switch {
		case f.l == l:
			f.pump()
		case f.sender.Pending() > 0 && f.posted.CompareAndSwap(false, true):
			// A loop waits for no other's queue: two that do so would wait for each other. One that is so far behind pumps at its next tick.
			if !f.l.ev.Post(f.pumpPosted) {
				f.posted.Store(false)
			}
		}
	})
}

// Tick looks after the streams of this loop, about ten times a second.
func (l *Loop) Tick() {
	now, view := l.ev.Mono(), l.c.node.Cluster.View()
	for in := range l.intakes {
		if in.r.Behind() {
			in.goOn()
		}
		in.tellLeft()
		in.ask(now)
	}
	l.c.each(func(f *feed) {
		if f.l != l {
			return
		}
		f.dial()
		f.sender.SetDown(view.Nodes[f.id].State == control.StateDown)
		f.sender.Tick(now)
		if times, patience, again := f.sender.Slow(view.Nodes[f.id].State.Serving()); again {
			l.c.node.Logger.Warn("a replica is silent again and again although its node is up: writes wait longer for it from now on",
				"node", f.id, "times", times, "for", patience)
		}
		l.ev.TickBy(f.sender.SilentAt())
		if err := f.sender.Broken(); err != nil && f.conn != nil {
			f.conn.Close(err)
		}
		f.pump()
		f.tellNews()
	})
}

// Rest reports whether all streams of this loop stand, and rest.
func (l *Loop) Rest() bool {
	for in := range l.intakes {
		if in.r.Waiting() || in.r.HasLeft() {
			return false
		}
	}
	rests := true
	l.c.each(func(f *feed) {
		rests = rests && (f.l != l || f.conn != nil && f.sender.Rests())
	})
	return rests
}

// alongEvery is the least time between two looks of pingAlong.
const alongEvery = 20 * time.Millisecond

// pingAlong has this loop's streams ping now if it is nearly time: another node has just said something, so this one is awake.
func (l *Loop) pingAlong() {
	now := l.ev.Mono()
	if now-l.along < alongEvery {
		return
	}
	l.along = now
	l.c.each(func(f *feed) {
		if f.l == l {
			f.sender.PingAlong(now) // the end of the batch sends it
		}
	})
}

// GoOn tells the primaries of a new map, and takes what has waited for that.
func (l *Loop) GoOn() {
	for in := range l.intakes {
		in.goOn()
	}
}

// Applying answers the effect that is being applied, and its primary, after a panic on the loop; "" = none is.
func (l *Loop) Applying() (effect string, by ring.NodeID) {
	for in := range l.intakes {
		if c := &in.to.ctx; c.Applying() {
			return c.Named(), in.peer
		}
	}
	return "", ""
}

func nothing() {}
