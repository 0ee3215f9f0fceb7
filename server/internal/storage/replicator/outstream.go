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
type feed struct {
	c      *Replicator
	l      *Loop
	id     ring.NodeID
	sender *replication.Sender
	source *source
	ch     *bus.Channel
	posted atomic.Bool // a pump is queued on the loop

	full, resumed uint64 // results of sender.Syncs already added to the stats

	conn *netloop.Conn       // nil while disconnected
	in   []byte              // incomplete frame
	loss control.HeldWarning // delayed warning about the last lost connection
}

const (
	// streamBacklog limits a connection's unwritten bytes.
	streamBacklog = 1 << 20
	// syncSlice is about how many bytes of a full sync a loop produces per batch, which bounds client latency.
	syncSlice = 8 << 10
	// attachSlice limits the slots attached per batch while the rebalance rate limit blocks keys.
	attachSlice = 1 << 10
	// streamRedialMax is the longest wait between two dials of a replica.
	streamRedialMax = 200 * time.Millisecond
)

var errStreamEnded = errors.New("replicator: the replica has left the cluster")

func newFeed(c *Replicator, id ring.NodeID) *feed {
	f := &feed{c: c, id: id}
	n := 0
	for _, b := range []byte(id) {
		n += int(b)
	}
	f.l = c.loops[n%len(c.loops)]
	f.ch = bus.NewChannel(c.node.Context, bus.ChannelConfig{
		Peer: id, Dial: c.opt.Dial, Go: c.node.Go, MaxBackoff: streamRedialMax, DialFailed: f.dialFailed,
		Now:   func() time.Duration { return f.l.ev.Mono() },
		Adopt: func(nc net.Conn) { f.l.ev.Adopt(nc, f.opened) },
		Post:  func(fn func()) { c.post(f.l, fn) },
	})
	f.source = &source{ks: c.node.Keyspace, largeFrom: c.opt.largeFrom, cluster: c.node.Cluster, touched: map[touched]keyChange{}}
	f.sender = replication.NewSender(replication.SenderOptions{
		Self: c.opt.Self, Peer: id, Incarnation: c.opt.Incarnation, Buffer: c.opt.Buffer, NodeTimeout: c.opt.NodeTimeout,
		Source: f.source, Stride: store.Shards, Positions: &c.positions, Requests: &c.requests,
		Transactions: c.knowTransactions, Behind: c.backlogs.has, Changes: c.changes,
	})
	return f
}

// setAddr sets the replica's address, and makes the loop dial.
func (f *feed) setAddr(addr string) {
	f.ch.SetAddr(addr)
	f.c.post(f.l, f.dial)
}

// end closes the stream to a node that has left.
func (f *feed) end() {
	f.c.post(f.l, func() {
		f.ch.Close()
		f.sender.LoseParcels()
		f.tellCarried()
		if f.conn != nil {
			f.conn.Close(errStreamEnded)
		}
	})
}

func (f *feed) pumpPosted() {
	f.posted.Store(false)
	f.pump()
}

// pump advances full syncs and flushes pending bytes.
func (f *feed) pump() {
	f.tellCarried()
	if f.conn == nil || f.conn.Closed() {
		return
	}
	if f.conn.Backlog() >= streamBacklog {
		f.conn.NotifyDrained()
		return
	}
	if f.sender.NeedsSync() {
		f.goOnSyncing()
	}
	f.hand()
	f.tellCarried()
	full, resumed := f.sender.Syncs()
	f.l.usage.Count[stats.SyncFull] += int64(full - f.full)
	f.l.usage.Count[stats.SyncPartial] += int64(resumed - f.resumed)
	f.full, f.resumed = full, resumed
}

// flush moves pending bytes to the connection, up to streamBacklog.
func (f *feed) hand() {
	n := f.sender.Pending()
	if n == 0 {
		return
	}
	some := min(n, streamBacklog-f.conn.Backlog())
	f.conn.Reserve(some)
	before := len(f.conn.Out)
	f.conn.Out = f.sender.Take(f.conn.Out, some)
	f.l.usage.Count[stats.ReplOut] += int64(len(f.conn.Out) - before)
	f.conn.Dirty()
	if some < n || f.sender.Carries() {
		f.conn.NotifyDrained()
	}
}

// advanceSync does one slice of full sync work. Attaching is exempt from the rate limit, because clients wait for it.
func (f *feed) goOnSyncing() {
	now := f.l.ev.Mono()
	var more bool
	if slice := f.c.throttle.allowed(syncSlice, now); slice > 0 {
		var sent int
		sent, more = f.sender.Sync(now, slice)
		f.c.throttle.spend(sent)
	} else {
		more = f.sender.Attach(now, attachSlice)
	}
	if more {
		f.l.ev.Post(nothing)
	}
}

// dial reconnects in the background if that is due.
func (f *feed) dial() {
	if f.c.opt.Dial != nil {
		f.ch.Poll()
	}
}

func (f *feed) dialFailed(_ string, err error, _ bool) {
	f.loss.Dialled(err)
	// A node that refuses streams is starting or stopping, so its data cannot be relied on.
	f.sender.Closed(f.l.ev.Mono(), bus.Refused(err))
	f.tellNews()
}

// opened takes over the connection that a dial has made.
func (f *feed) opened(c *netloop.Conn) netloop.Handler {
	f.loss.Dialled(nil)
	if !f.ch.Opened() {
		return nil
	}
	f.conn = c
	f.sender.Open(f.l.ev.Mono())
	f.pump()
	return f
}

// Data processes acknowledgements. Data that they unblock is sent at the end of the batch.
func (f *feed) Data(c *netloop.Conn, p []byte) {
	f.l.usage.OtherWork()
	if len(f.in) > 0 {
		f.in = append(f.in, p...)
		p = f.in
	}
	before, lit := f.sender.Acked(), f.sender.Lit()
	rest, err := f.sender.Receive(p, clock.Mono())
	if err != nil {
		f.c.node.Logger.Error("malformed answer from a replica, closing the stream", "node", f.id, "err", err)
		c.Close(err)
		return
	}
	f.in = bus.KeepRest(f.in, rest)
	if f.sender.Acked() != before || f.sender.Lit() != lit {
		f.l.acked()
	}
	f.tellNews()
}

func (f *feed) tellNews() {
	if f.sender.News() {
		f.c.node.Cluster.Kick()
	}
}

func (f *feed) Drained(*netloop.Conn) { f.pump() }

func (f *feed) Close(_ *netloop.Conn, err error) {
	f.conn, f.in = nil, nil
	f.ch.Lost(false)
	if !f.ch.Closed() {
		n := &f.c.node
		f.loss = control.Witness{Context: n.Context, Log: n.Logger, View: n.Cluster.View, NodeTimeout: f.c.opt.NodeTimeout}.Warn("stream to a replica lost", f.id, err)
	}
	f.sender.Closed(f.l.ev.Mono(), false)
	f.sender.LoseParcels()
	f.tellCarried()
	f.dial()
}
