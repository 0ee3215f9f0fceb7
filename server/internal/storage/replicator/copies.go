// Package replicator is a node's part in copies of slots. It brings what commands change to the replicas of each slot, applies what the primaries send whose
// replica this node is, and has each write that comes again done once.
//
// [Replicator] is the sink of the keyspace: each effect comes to it under the lock of its slot, and goes to the feeds of the slot's replicas. A feed is this
// node's stream to one replica, and an intake is the other end of such a stream. How both sides agree on what a copy has is decided in package
// replication. Here is what that needs of the node: connections, the keyspace, and the commands that effects consist of.
//
// What goes where follows the map. [Replicator.SetMap] is called with each, in order, off the event loops. The connections belong to loops, one
// each: a [Loop] reads and writes them with everything else that its event loop does.
//
// Where a run of commands has effects in several places, [Once] holds them back until it has ended. A replica then has all that was done in a slot, with the id
// and the reply of the request, or nothing of it.
package replicator

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/prefetch"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/push/tracking"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Replicator is a node's part in copies of slots. It is the keyspace's sink, and so made before it and before the rest of the node, which it meets in [Replicator.Attach].
type Replicator struct {
	opt       Options
	node      Host    // set before the first map, as loops
	loops     []*Loop // in the order in which they were added
	positions replication.Positions
	requests  replication.Requests
	received  replication.Received

	out   atomic.Pointer[outgoing]
	own   atomic.Pointer[ownSlots] // what Own has answered last
	epoch atomic.Uint64            // of the last map that SetMap is through with

	mu struct {
		sync.Mutex // leaf
		feeds      map[ring.NodeID]*feed
		ended      uint64 // offsets at which streams to nodes that have left ended, added up
	}
	encoded sync.Pool // *[]byte: effects on their way to streams

	throttle throttle // of full syncs
	gaps     gaps
	backlogs backlogs

	stages  [store.Shards]*run         // what holds back the effects of a shard's slots; guarded by its lock
	watched [store.Shards]*watchedKeys // nil = none of the shard; guarded by its lock
	logs    [store.Shards]shardLogs    // of transactions over several nodes; each is guarded by the lock of its shard
	origins origins
}

// Options are what a [Replicator] is made of.
type Options struct {
	Self        ring.NodeID
	Incarnation uint64
	NodeTimeout time.Duration
	Buffer      int        // bytes that a replica may be behind: --replica-buffer
	Dial        bus.Dialer // nil: no stream is ever made

	largeFrom int // replaces the constant of that name unless it is 0
}

// Cluster is what copies have to know of the cluster. *control.Plane is one.
type Cluster interface {
	Map() *ring.Map            // never nil
	LeaseUntil() time.Duration // on the clock of clock.Mono; 0 = no lease
	View() *control.View       // the leader's word on the nodes; never nil
	Kick()                     // there is something to report
}

// Host is what the copies use of the node that they belong to.
type Host struct {
	Keyspace *store.Keyspace
	Table    *command.Table
	Cluster  Cluster
	Logger   *slog.Logger
	Tracking *tracking.Tracker // is told of changed keys; nil = nobody is

	Context context.Context   // ends when the node closes
	Go      func(func())      // runs a function on a goroutine of its own, for whose end the node waits when it closes
	Barrier func()            // returns once every loop has begun a batch with the newest map, or the node closes
	Came    func(bytes int64) // is told of each copy that is whole now, under the lock of its slot
	// Leave and Follow, where they are not nil, have transactions over several nodes go by a map: Leave before this node becomes a replica of slots by it, and Follow
	// before it serves any by it.
	Leave, Follow func(m *ring.Map)
	// Transactions is the protocol level from which on replicas know the frames of such transactions; 0 = they never do.
	Transactions int
}

// New is the sink of a keyspace. It drops effects until it has a node and a map.
func New(opt Options) *Replicator {
	c := &Replicator{opt: opt}
	c.mu.feeds = map[ring.NodeID]*feed{}
	c.encoded.New = func() any { return new([]byte) }
	return c
}

// Attach has the copies go by a node. It comes before the first loop and the first map.
func (c *Replicator) Attach(n Host) { c.node = n }

// Options answers what the copies were made of.
func (c *Replicator) Options() Options { return c.opt }

// Effect implements store.Sink.
func (c *Replicator) Effect(slot uint16, db int, args [][]byte) {
	o := c.out.Load()
	if o == nil {
		return
	}
	term := o.term[slot]
	if term == 0 {
		c.received.Left(c.positions.Stray(slot), slot)
		return
	}
	if c.node.Tracking.Listens() {
		c.tellTrackers(slot, args)
	}
	before := c.positions.Get(slot)
	if followed := c.positions.Next(slot, term); followed == replication.Kept {
		c.keepBack(o, slot, db, args)
		return
	} else if followed != 0 {
		c.received.Left(followed, slot)
	}
	by := c.stages[slot%store.Shards]
	if w := c.watched[slot%store.Shards]; w != nil && (by == nil || !by.restates) {
		c.noteChange(w, by, slot, db, args)
	}
	set := o.sets[o.of[slot]]
	for _, f := range set {
		if f.sender.Syncing(slot) {
			f.touch(slot, db, args)
		}
	}
	if by != nil {
		by.add(slot, before, db, args, len(set) > 0, c.isLent(args))
		return
	}
	if len(set) == 0 {
		return
	}
	if c.isLent(args) {
		if effect, rest := replication.AppendLent(nil, slot, db, args); rest != nil {
			c.send(slot, effect, rest)
			return
		}
	}
	b := c.encoded.Get().(*[]byte)
	*b = replication.AppendEffect((*b)[:0], slot, db, args, writeid.ID{}, nil)
	c.send(slot, *b, nil)
	if cap(*b) > maxKeptEffect {
		*b = nil
	}
	c.encoded.Put(b)
}

// send gives effects of a slot to its streams; the last one ends in rest. Under the slot's lock.
func (c *Replicator) send(slot uint16, effects, rest []byte) {
	o := c.out.Load()
	for _, f := range o.sets[o.of[slot]] {
		f.sender.AppendWith(slot, effects, rest)
	}
}

// sendRun is send for all effects of one run in the slot: replicas apply them together. They may be none.
func (c *Replicator) sendRun(slot uint16, effects, rest []byte) {
	if len(effects)+len(rest) > 0 {
		replication.Chain(effects)
		c.send(slot, effects, rest)
	}
}

// maxKeptEffect is the size in bytes up to which the buffer of an effect is used again.
const maxKeptEffect = 64 << 10

// Quiet reports whether the replicas that this node waits for in a slot have all its effects, and no transaction over several nodes has it.
func (c *Replicator) Quiet(slot uint16) bool {
	if c.positions.Busy(slot) {
		return false
	}
	o := c.out.Load()
	for _, f := range o.sets[o.of[slot]] {
		if f.sender.Waits(slot) && (f.sender.Last(slot) > f.sender.Acked() || f.sender.Dark(slot)) {
			return false
		}
	}
	return true
}

// Plain reports whether nothing is left of transactions over several nodes in a slot. Under the slot's lock.
func (c *Replicator) Plain(slot uint16) bool { return c.positions.Plain(slot) }

// Blank reports whether there is nothing of a slot here.
func (c *Replicator) Blank(slot uint16) bool {
	ks := c.node.Keyspace
	if ks.SlotKeys(slot) > 0 {
		return false
	}
	ks.LockSlot(slot)
	defer ks.UnlockSlot(slot)
	return c.positions.Get(slot) == replication.Position{}
}

// Empty removes all keys of a slot, and all that is known of it. Under the slot's lock.
func (c *Replicator) Empty(slot uint16) {
	c.node.Keyspace.FlushSlot(slot)
	c.positions.Clear(slot)
	c.requests.Forget(slot)
	c.gaps.forget(slot)
	c.backlogs.drop(slot)
}

// StampOf is command.Ctx.StampOf: what is different once a slot has changed. Under the slot's lock.
func (c *Replicator) StampOf(slot uint16) command.Stamp {
	at := c.positions.Get(slot)
	return command.Stamp{Term: at.Term ^ uint64(c.positions.Uncounted(slot))<<32, Seq: at.Seq}
}

// levels is a cluster that says which protocol level all its nodes speak.
type levels interface{ Level() int }

// speaks reports whether all nodes speak a protocol level.
func speaks(cluster Cluster, level int) bool {
	l, ok := cluster.(levels)
	return ok && l.Level() >= level
}

// knowTransactions reports whether replicas know of transactions over several nodes.
func (c *Replicator) knowTransactions() bool {
	return c.node.Transactions > 0 && speaks(c.node.Cluster, c.node.Transactions)
}

// Confirmed answers which primary a slot's copy follows, and when that had last proved on the clock of clock.Mono that the stream stands. Under the slot's lock.
func (c *Replicator) Confirmed(slot uint16) (by ring.NodeID, at time.Duration) {
	if c.backlogs.at(slot) != nil {
		return "", 0
	}
	return c.received.Confirmed(c.positions.Following(slot))
}

// Prefetch has the processor ask for what an effect on a slot needs.
func (c *Replicator) Prefetch(slot uint16) {
	c.positions.Prefetch(slot)
	if o := c.out.Load(); o != nil {
		prefetch.Line(unsafe.Pointer(&o.term[slot]))
		for _, f := range o.sets[o.of[slot]] {
			f.sender.Prefetch(slot)
		}
	}
}
