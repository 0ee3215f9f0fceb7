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

// Replicator replicates a node's slots. As the keyspace's effect sink, it is created first, and gets its other
// dependencies through [Replicator.Attach].
type Replicator struct {
	opt       Options
	node      Host // like loops, set before the first map
	loops     []*Loop
	positions replication.Positions
	requests  replication.Requests
	received  replication.Received

	out   atomic.Pointer[outgoing]
	own   atomic.Pointer[ownSlots] // cached result of PrimarySlots
	epoch atomic.Uint64            // epoch of the last completed SetMap

	mu struct {
		sync.Mutex // leaf lock
		feeds      map[ring.NodeID]*feed
		ended      uint64 // sum of the final offsets of streams to removed nodes
	}
	encoded sync.Pool // *[]byte for encoding effects

	throttle throttle
	gaps     gaps
	backlogs backlogs

	stages  [store.Shards]*run         // by shard, under its latch: where effects are buffered, or nil
	watched [store.Shards]*watchedKeys // by shard, under its latch; nil if empty
	logs    [store.Shards]shardLogs    // by shard, under its latch
	origins origins
}

// Options configure a [Replicator].
type Options struct {
	Self        ring.NodeID
	Incarnation uint64
	NodeTimeout time.Duration
	Buffer      int        // --replica-buffer: maximum replica lag in bytes
	Dial        bus.Dialer // if nil, streams never connect

	largeFrom int // replaces the constant of that name unless it is 0
}

// Cluster is the replicator's view of the control plane.
type Cluster interface {
	Map() *ring.Map            // never nil
	LeaseUntil() time.Duration // a clock.Mono time; 0 without a lease
	View() *control.View       // node states according to the leader; never nil
	Kick()                     // triggers a report to the leader
}

// Host holds the replicator's dependencies on the rest of the node.
type Host struct {
	Keyspace *store.Keyspace
	Table    *command.Table
	Cluster  Cluster
	Logger   *slog.Logger
	Tracking *tracking.Tracker // notified of changed keys; may be nil

	Context context.Context   // ends when the node closes
	Go      func(func())      // starts a goroutine that the node waits for when it closes
	Barrier func()            // waits until every event loop uses the newest map, or the node closes
	Came    func(bytes int64) // called under the slot's latch after each incoming full sync
	// BeforeMap and AfterMap, if set, pass each map to the transaction driver: before the streams adopt it, and after
	// that but before the node serves gained slots.
	Leave, Follow func(m *ring.Map)
	// Transactions is the protocol level from which replicas support transaction frames; 0 means never.
	Transactions int
}

// New returns a Replicator, which drops effects until it has a host and a map.
func New(opt Options) *Replicator {
	c := &Replicator{opt: opt}
	c.mu.feeds = map[ring.NodeID]*feed{}
	c.encoded.New = func() any { return new([]byte) }
	return c
}

// Attach sets the host. It must precede AddLoop and SetMap.
func (c *Replicator) Attach(n Host) { c.node = n }

// Options returns the options passed to New.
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

// send appends effects, followed by rest, to a slot's streams. The caller must hold the slot's latch.
func (c *Replicator) send(slot uint16, effects, rest []byte) {
	o := c.out.Load()
	for _, f := range o.sets[o.of[slot]] {
		f.sender.AppendWith(slot, effects, rest)
	}
}

// sendGroup is like send, but makes the effects, if any, an atomic group.
func (c *Replicator) sendRun(slot uint16, effects, rest []byte) {
	if len(effects)+len(rest) > 0 {
		replication.Chain(effects)
		c.send(slot, effects, rest)
	}
}

// maxKeptEffect is the capacity in bytes up to which an encoding buffer is reused.
const maxKeptEffect = 64 << 10

// Quiescent reports whether a slot is fully replicated, and neither locked nor in doubt.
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

// NoTxnState reports whether a slot has no transaction state. The caller must hold the slot's latch.
func (c *Replicator) Plain(slot uint16) bool { return c.positions.Plain(slot) }

// Blank reports whether a slot has no keys and the zero position.
func (c *Replicator) Blank(slot uint16) bool {
	ks := c.node.Keyspace
	if ks.SlotKeys(slot) > 0 {
		return false
	}
	ks.LockSlot(slot)
	defer ks.UnlockSlot(slot)
	return c.positions.Get(slot) == replication.Position{}
}

// ClearSlot removes a slot's keys and replication state. The caller must hold the slot's latch.
func (c *Replicator) Empty(slot uint16) {
	c.node.Keyspace.FlushSlot(slot)
	c.positions.Clear(slot)
	c.requests.Forget(slot)
	c.gaps.forget(slot)
	c.backlogs.drop(slot)
}

// StampOf returns a version that changes whenever the slot does. The caller must hold the slot's latch.
func (c *Replicator) StampOf(slot uint16) command.Stamp {
	at := c.positions.Get(slot)
	return command.Stamp{Term: at.Term ^ uint64(c.positions.Uncounted(slot))<<32, Seq: at.Seq}
}

type levels interface{ Level() int }

// supportsLevel reports whether all nodes support a protocol level.
func speaks(cluster Cluster, level int) bool {
	l, ok := cluster.(levels)
	return ok && l.Level() >= level
}

func (c *Replicator) knowTransactions() bool {
	return c.node.Transactions > 0 && speaks(c.node.Cluster, c.node.Transactions)
}

// Confirmed returns the primary that a replica slot follows, and the clock.Mono time as of which the slot is known to
// be current. It returns zero values if the slot must not be read. The caller must hold the slot's latch.
func (c *Replicator) Confirmed(slot uint16) (by ring.NodeID, at time.Duration) {
	if c.backlogs.at(slot) != nil {
		return "", 0
	}
	return c.received.Confirmed(c.positions.Following(slot))
}

// Prefetch loads a slot's replication state into the CPU cache.
func (c *Replicator) Prefetch(slot uint16) {
	c.positions.Prefetch(slot)
	if o := c.out.Load(); o != nil {
		prefetch.Line(unsafe.Pointer(&o.term[slot]))
		for _, f := range o.sets[o.of[slot]] {
			f.sender.Prefetch(slot)
		}
	}
}
