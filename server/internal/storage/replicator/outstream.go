package replicator

import (
	"errors"
	"net"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// outStream is the connection to one replica. All event loops use its sender, and the rest belongs to the loop l.
type outStream struct {
	rep    *Replicator
	l      *Loop
	id     ring.NodeID
	sender *replication.Sender
	source *source
	ch     *bus.Channel
	posted atomic.Bool              // a pump is queued on the loop
	hints  []replication.AccessHint // scratch of sendHints, on any loop

	full, resumed uint64 // results of sender.Syncs already added to the stats
	paused        bool   // counted in Replicator.pausedStreams

	conn *netloop.Conn           // nil while disconnected
	in   []byte                  // incomplete frame
	loss control.DeferredWarning // delayed warning about the last lost connection
}

const (
	// streamBacklog limits a connection's unwritten bytes.
	streamBacklog = 1 << 20
	// syncSlice is about how many bytes of a full sync a loop produces per batch, which bounds client latency.
	syncSlice = 8 << 10
	// leavingSlice replaces syncSlice on a leaving node, whose streams share it. Pipelines make batches so long that
	// smaller slices leave the syncs a tenth of their speed.
	leavingSlice = 512 << 10
	// attachSlice limits the slot positions sent per batch while the rebalance rate limit allows no keys to be sent.
	attachSlice = 1 << 10
	// streamRedialMax is the longest wait between two dials of a replica.
	streamRedialMax = 200 * time.Millisecond
)

var errStreamEnded = errors.New("the replica has left the cluster")

func newOutStream(c *Replicator, id ring.NodeID) *outStream {
	f := &outStream{rep: c, id: id}
	n := 0
	for _, b := range []byte(id) {
		n += int(b)
	}
	f.l = c.loops[n%len(c.loops)]
	f.ch = bus.NewChannel(c.host.Context, bus.ChannelConfig{
		Peer: id, Dial: c.opt.Dial, Go: c.host.Go, MaxBackoff: streamRedialMax, DialFailed: f.dialFailed,
		Now:   func() time.Duration { return f.l.ev.Mono() },
		Adopt: func(nc net.Conn) { f.l.ev.Adopt(nc, f.opened) },
		Post:  func(fn func()) { c.post(f.l, fn) },
	})
	f.source = c.newSource()
	f.source.stream = f
	f.sender = replication.NewSender(replication.SenderOptions{
		Self: c.opt.Self, Peer: id, Incarnation: c.opt.Incarnation, Buffer: c.opt.Buffer, NodeTimeout: c.opt.NodeTimeout,
		Source: f.source, Stride: store.Shards, Positions: &c.positions, Dedup: &c.dedup,
		Transactions: c.supportsTransactions, HasBacklog: c.backlogs.has, Mutable: c.isMutable, RepliesNeedDisk: c.repliesNeedDisk,
		LazyInSync: c.lazyInSync, MayKeep: c.mayKeep, OnMiss: func() { c.host.Cluster.Kick() },
		Urgent: c.leaving.Load,
	})
	return f
}

// setAddr sets the replica's address, and makes the loop dial.
func (s *outStream) setAddr(addr string) {
	s.ch.SetAddr(addr)
	s.rep.post(s.l, s.dial)
}

// end closes the stream to a node that has left.
func (s *outStream) end() {
	s.rep.post(s.l, func() {
		s.ch.Close()
		s.sender.AbortPreSends()
		s.runPreSendCallbacks()
		if s.conn != nil {
			s.conn.Close(errStreamEnded)
		}
	})
}

// postPump makes the stream's loop call pump. Any goroutine may call it.
func (s *outStream) postPump() {
	if s.posted.CompareAndSwap(false, true) && !s.l.ev.Post(s.pumpPosted) {
		s.posted.Store(false)
	}
}

func (s *outStream) pumpPosted() {
	s.posted.Store(false)
	s.pump()
}

// pump advances full syncs and flushes pending bytes.
func (s *outStream) pump() {
	s.runPreSendCallbacks()
	if !s.hasCapacity() {
		return
	}
	if s.sender.NeedsSync() {
		s.advanceSync()
	}
	s.flush()
	s.runPreSendCallbacks()
	full, resumed := s.sender.Syncs()
	s.l.usage.Count[stats.SyncFull] += int64(full - s.full)
	s.l.usage.Count[stats.SyncPartial] += int64(resumed - s.resumed)
	s.full, s.resumed = full, resumed
}

// hasCapacity reports whether the connection takes more output. If it is full, a call of Drained follows.
func (s *outStream) hasCapacity() bool {
	if s.conn == nil || s.conn.Closed() {
		return false
	}
	if s.conn.Backlog() >= streamBacklog {
		s.conn.NotifyDrained()
		return false
	}
	return true
}

// flush moves pending bytes to the connection, up to streamBacklog.
func (s *outStream) flush() {
	n := s.sender.Pending()
	if n == 0 {
		return
	}
	some := min(n, streamBacklog-s.conn.Backlog())
	s.conn.Reserve(some)
	before := len(s.conn.Out)
	s.conn.Out = s.sender.Take(s.conn.Out, some)
	s.l.usage.Count[stats.ReplOut] += int64(len(s.conn.Out) - before)
	s.conn.Dirty()
	if some < n || s.sender.PreSending() {
		s.conn.NotifyDrained()
	}
}

// advanceSync does one slice of full sync work. Attaching is exempt from the rate limit, because clients wait for it.
func (s *outStream) advanceSync() {
	now := s.l.ev.Mono()
	var more bool
	if slice := s.rep.syncBudget(now); slice > 0 {
		var sent int
		sent, more = s.sender.Sync(now, slice)
		if metered := sent - int(s.source.unmetered.Swap(0)); metered > 0 && !s.rep.leaving.Load() {
			s.rep.throttle.spend(metered)
		}
	} else {
		more = s.sender.Attach(now, attachSlice)
	}
	if more {
		s.l.ev.Post(noop)
	}
}

// SetLeaving says whether the node is shutting down. Its full syncs then take precedence over the latency of clients,
// and over the rate limit of a rebalance, because the node may be killed before they end.
func (rep *Replicator) SetLeaving(leaving bool) { rep.leaving.Store(leaving) }

// syncBudget returns how many bytes of full syncs a stream may produce in this batch.
func (rep *Replicator) syncBudget(now time.Duration) int {
	switch o := rep.out.Load(); {
	case rep.lacksMemory():
		return 0
	case o != nil && rep.leaving.Load():
		return max(syncSlice, leavingSlice/max(1, len(o.all)))
	}
	return rep.throttle.allowed(syncSlice, now)
}

// dial reconnects in the background if that is due.
func (s *outStream) dial() {
	if s.rep.opt.Dial != nil {
		s.ch.Poll()
	}
}

func (s *outStream) dialFailed(_ string, err error, _ bool) {
	s.loss.Dialled(err)
	// A node that refuses streams is starting or stopping, so its data cannot be relied on.
	s.sender.Closed(s.l.ev.Mono(), bus.Refused(err))
	s.reportIfNeeded()
}

// opened takes over the connection that a dial has made.
func (s *outStream) opened(c *netloop.Conn) netloop.Handler {
	s.loss.Dialled(nil)
	if !s.ch.Opened() {
		return nil
	}
	s.conn = c
	s.sender.Open(s.l.ev.Mono())
	s.pump()
	return s
}

// Data processes acknowledgements. Data that they unblock is sent at the end of the batch.
func (s *outStream) Data(c *netloop.Conn, p []byte) {
	s.l.usage.SuspendTiming()
	if len(s.in) > 0 {
		s.in = append(s.in, p...)
		p = s.in
	}
	before, durable, verified := s.sender.Acked(), s.sender.Durable(), s.sender.VerifiedCount()
	rest, err := s.sender.Receive(p, clock.Mono())
	if err != nil {
		if s.sender.Broken() == nil { // Close logs an overflow or a timeout
			s.rep.host.Logger.Error("malformed reply from a replica, closing the stream", "node", s.id, "err", err)
		}
		c.Close(err)
		return
	}
	s.in = bus.KeepRest(s.in, rest)
	s.noteBackpressure()
	if s.sender.Acked() != before || s.sender.Durable() != durable || s.sender.VerifiedCount() != verified {
		s.l.acked()
	}
	s.reportIfNeeded()
}

func (s *outStream) reportIfNeeded() {
	if s.sender.NeedsReport() {
		s.rep.host.Cluster.Kick()
	}
}

func (s *outStream) Drained(*netloop.Conn) { s.pump() }

func (s *outStream) Close(_ *netloop.Conn, err error) {
	s.conn, s.in = nil, nil
	s.ch.Lost(false)
	if !s.ch.Closed() && !s.rep.drained() {
		n := &s.rep.host
		s.loss = control.ConnLogger{Context: n.Context, Log: n.Logger, View: n.Cluster.View, NodeTimeout: s.rep.opt.NodeTimeout}.Warn("stream to a replica lost", s.id, err)
	}
	s.sender.Closed(s.l.ev.Mono(), false)
	s.noteBackpressure()
	s.sender.AbortPreSends()
	s.runPreSendCallbacks()
	s.reportIfNeeded()
	s.dial()
}

// drained reports whether this node is drained or removed, and so has nothing to replicate. Its peers close its streams
// when it is removed, possibly before it learns of that.
func (rep *Replicator) drained() bool {
	m := rep.host.Cluster.Map()
	self := m.IndexOf(rep.opt.Self)
	return self == ring.None || m.Nodes[self].Draining && m.Counts()[self].Primaries == 0
}
