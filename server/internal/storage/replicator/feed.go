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

// feed is the connection of this node's effects to one replica. Its sender is used by all loops; the rest belongs to one loop.
type feed struct {
	c      *Replicator
	l      *Loop
	id     ring.NodeID
	sender *replication.Sender
	source *source
	ch     *bus.Channel
	posted atomic.Bool // the loop has been told that there is something to send

	full, resumed uint64 // of sender.Syncs, that the loop has counted

	conn *netloop.Conn       // nil while it is down
	in   []byte              // the start of a frame that has not arrived whole
	loss control.HeldWarning // about the last connection
}

// Bounds of one stream.
const (
	// streamBacklog is how many bytes may lie in the connection unwritten.
	streamBacklog = 1 << 20
	// syncSlice is about how many bytes of a full sync a batch makes: what it costs clients of that batch.
	syncSlice = 8 << 10
	// attachSlice is how many slots a batch attaches, at most, while the rate of a rebalance lets no keys through.
	attachSlice = 1 << 10
	// streamRedialMax is the longest wait between two dials of a replica.
	streamRedialMax = 200 * time.Millisecond
)

var errStreamEnded = errors.New("copies: the node has no copy any more")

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

// setAddr says where the replica is; the loop dials.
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

// pump goes on with syncs, and hands what there is to send to the connection.
func (f *feed) pump() {
	f.tellCarried()
	if f.conn == nil || f.conn.Closed() {
		return
	}
	if f.conn.Backlog() >= streamBacklog {
		f.conn.TellDrained()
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

// hand gives the connection what there is to send, as far as it has room.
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
		f.conn.TellDrained()
	}
}

// goOnSyncing makes a slice of a full sync. What a rebalance's rate does not let through now waits for the next tick, but for slots that are to be attached: clients wait for these.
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
	// Who takes no streams is about to stop, or has just begun: it has no copy for long, or none yet.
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

// Data implements front.Handler: acknowledgements have come. What they make room for is sent at the end of the batch.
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

// tellNews has the leader hear at once of what it should know.
func (f *feed) tellNews() {
	if f.sender.News() {
		f.c.node.Cluster.Kick()
	}
}

// Drained implements front.Handler.
func (f *feed) Drained(*netloop.Conn) { f.pump() }

// Close implements front.Handler.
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
