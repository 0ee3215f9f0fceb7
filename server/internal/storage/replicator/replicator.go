package replicator

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/prefetch"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/push/tracking"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Replicator replicates a node's slots. As the keyspace's effect sink, it is created first, and gets its other
// dependencies through [Replicator.Attach].
type Replicator struct {
	positions replication.Positions // first, so that no entry straddles two cache lines

	opt       Options
	host      Host // set by Attach, before the first SetMap
	loops     []*Loop
	dedup     replication.DedupTable
	inbound   replication.Inbound
	disk      replication.Disk // Options.Journal, unless that is nil
	snapshots snapshotList

	batchRetries atomic.Uint64 // retries of one-slot batches, each counted under its slot's latch

	out   atomic.Pointer[routes]
	own   atomic.Pointer[primarySlotsCache] // cached result of PrimarySlots
	epoch atomic.Uint64                     // epoch of the last completed SetMap

	pausedStreams atomic.Int32 // outgoing streams whose replica asks to pause writes
	holds         atomic.Int32 // see HoldWrites
	incomplete    atomic.Int64 // see IncompleteBytes
	preSentNeeds  atomic.Int64 // what the inbound streams need for their pre-sent values
	leaving       atomic.Bool  // see SetLeaving

	mu struct {
		sync.Mutex // leaf lock
		streams    map[ring.NodeID]*outStream
		ended      uint64 // sum of the final offsets of streams to removed nodes
	}
	encoded sync.Pool // *[]byte for encoding effects

	throttle throttle
	gaps     gaps
	backlogs backlogs
	hints    hintSender

	superseded supersededCopies

	buffers [store.Shards]*effectBuffer // by shard, under its latch: the running command's buffer, or nil
	watched [store.Shards]*watchedKeys  // WATCH tables by shard, under its latch; nil if empty
	logs    [store.Shards]shardLogs     // transaction log state by shard, under its latch
	origins origins
}

// Options configure a [Replicator].
type Options struct {
	Self        ring.NodeID
	Incarnation uint64
	NodeTimeout time.Duration
	Buffer      int        // --replica-buffer: maximum replica lag in bytes
	Dial        bus.Dialer // if nil, streams never connect
	// Journal, if set, is what replies and acknowledgements wait for. Its OnChange must call JournalChanged.
	Journal *journal.Journal
	// BeforeBacklog, if set, runs on the worker of each backlog before it applies anything. Tests hold a backlog there.
	BeforeBacklog func()

	largeFrom int // if not 0, overrides the size from which a full sync sends a collection in chunks
	freeHints int // if not 0, overrides that constant
}

// Cluster is the replicator's view of the control plane.
type Cluster interface {
	Map() *ring.Map            // never nil
	LeaseUntil() time.Duration // a clock.Mono time; 0 without a lease
	View() *control.View       // node states according to the leader; never nil
	Kick()                     // triggers a report to the leader
}

// Memory is what replication needs of the node's memory ledger. Its methods take no lock.
type Memory interface {
	// MayKeep reports whether that many bytes may be kept for replicas that are away.
	MayKeep(bytes int) bool
	// Short reports whether full syncs should wait, both those that the node sends and those that it receives.
	Short() bool
	// Lags reports whether keys must be evicted before more large input arrives.
	Lags() bool
}

// Host holds the replicator's dependencies on the rest of the node.
type Host struct {
	Keyspace *store.Keyspace
	Table    *command.Table
	Cluster  Cluster
	Logger   *slog.Logger
	Tracking *tracking.Tracker // notified of changed keys; may be nil

	// MaxMemory, if set, returns the node's memory limit. While that is 0, the node saves the cost of access hints.
	MaxMemory func() int64
	// Capacity, if set, returns how many bytes the keys may take, or 0 for no limit. It takes no lock.
	Capacity func() int64
	// Memory, if set, paces repair and large values.
	Memory Memory
	// EvictFor, if set, starts to evict keys for that many bytes of arriving values.
	EvictFor func(bytes int64)

	Context    context.Context   // ends when the node closes
	Go         func(func())      // starts a goroutine that the node waits for when it closes
	Barrier    func()            // waits until every event loop uses the newest map, or the node closes
	OnFullSync func(bytes int64) // called under the slot's latch after each incoming full sync
	// BeforeMap and AfterMap, if set, pass each map to the transaction driver: before the streams adopt it, and after
	// that but before the node serves gained slots.
	BeforeMap, AfterMap func(m *ring.Map)
	// Suspend, if set, has the transaction driver roll back a slot in doubt until its outcome. It takes the latch.
	Suspend func(slot uint16)
	// Transactions is the protocol level from which replicas support transaction frames; 0 means never.
	Transactions int
}

// New returns a Replicator, which drops effects until it has a host and a map.
func New(opt Options) *Replicator {
	c := &Replicator{opt: opt}
	if opt.Journal != nil {
		c.disk = opt.Journal
	}
	c.mu.streams = map[ring.NodeID]*outStream{}
	c.encoded.New = func() any { return new([]byte) }
	return c
}

// Attach sets the host. It must precede AddLoop and SetMap.
func (rep *Replicator) Attach(n Host) { rep.host = n }

// Options returns the options passed to New.
func (rep *Replicator) Options() Options { return rep.opt }

// Effect implements store.Sink.
func (rep *Replicator) Effect(slot uint16, db int, args [][]byte) {
	rep.effect(rep.out.Load(), rep.positions.Recording(), slot, db, args)
}

// EffectIfUnsent implements store.UnsentSink. A transaction's effects go into its prepare record even without replicas.
func (rep *Replicator) EffectIfUnsent(slot uint16, db int, args [][]byte) bool {
	o := rep.out.Load()
	unsent := o != nil && len(o.streamsOf(slot)) == 0 && !rep.positions.Recording() && rep.positions.NoTxnState(slot)
	if unsent {
		rep.effect(o, false, slot, db, args)
	}
	return unsent
}

// effect takes the routes and the recording state from its caller, because the slot's latch does not guard them.
func (rep *Replicator) effect(o *routes, recording bool, slot uint16, db int, args [][]byte) {
	if o == nil {
		return
	}
	term := o.termOf(slot)
	if term == 0 {
		rep.inbound.Unfollow(rep.positions.Invalidate(slot), slot)
		return
	}
	if rep.host.Tracking.Active() {
		rep.invalidateTracked(slot, args)
	}
	before := rep.positions.Get(slot)
	if followed := rep.positions.Next(slot, term); followed == replication.Withheld {
		rep.withholdEffect(o, slot, db, args)
		return
	} else if followed != 0 {
		rep.inbound.Unfollow(followed, slot)
	}
	by := rep.buffers[slot%store.Shards]
	if w := rep.watched[slot%store.Shards]; w != nil && (by == nil || !by.noOps) {
		rep.recordChange(w, by, slot, db, args)
	}
	set := o.streamsOf(slot)
	for _, f := range set {
		if f.sender.Syncing(slot) {
			f.touch(slot, db, args)
		}
	}
	encode := len(set) > 0
	if recording {
		encode = true
		rep.willRecord(slot, db, args)
	}
	if by != nil {
		by.add(slot, before, db, args, encode, rep.borrowedArg(args))
		return
	}
	if !encode {
		return
	}
	if long := rep.borrowedArg(args); long > 0 {
		if effect, rest := replication.AppendEffectZeroCopy(nil, slot, db, args, long); rest != nil {
			rep.send(slot, effect, rest)
			return
		}
	}
	b := rep.encoded.Get().(*[]byte)
	*b = replication.AppendEffect((*b)[:0], slot, db, args, writeid.ID{}, nil)
	rep.send(slot, *b, nil)
	if cap(*b) > maxKeptBytes {
		*b = nil
	}
	rep.encoded.Put(b)
}

// send records effects, followed by rest, and appends them to a slot's streams. The caller must hold the slot's latch.
func (rep *Replicator) send(slot uint16, effects, rest []byte) {
	rep.positions.RecordFrames(slot, effects, rest)
	rep.sendToReplicas(slot, effects, rest)
}

func (rep *Replicator) sendToReplicas(slot uint16, effects, rest []byte) {
	o := rep.out.Load()
	for _, f := range o.streamsOf(slot) {
		f.sender.AppendWith(slot, effects, rest)
	}
}

// maxKeptBytes is the capacity in bytes up to which an encoding buffer is reused. Streams never borrow so few.
const maxKeptBytes = ZeroCopyMin / 2

// Quiescent reports whether a slot is fully replicated, and neither locked nor in doubt.
func (rep *Replicator) Quiescent(slot uint16) bool {
	if rep.positions.Busy(slot) {
		return false
	}
	o := rep.out.Load()
	for _, f := range o.streamsOf(slot) {
		if f.sender.Waits(slot) && (f.sender.Last(slot) > f.sender.Acked() || f.sender.Unverified(slot)) {
			return false
		}
	}
	return true
}

// NoTxnState reports whether a slot has no transaction state. The caller must hold the slot's latch.
func (rep *Replicator) NoTxnState(slot uint16) bool { return rep.positions.NoTxnState(slot) }

// Blank reports whether a slot has no keys and the zero position.
func (rep *Replicator) Blank(slot uint16) bool {
	ks := rep.host.Keyspace
	if ks.SlotKeys(slot) > 0 {
		return false
	}
	ks.LockSlot(slot)
	defer ks.UnlockSlot(slot)
	return rep.positions.Get(slot) == replication.Position{}
}

// StampOf returns a version that changes whenever the slot does. The caller must hold the slot's latch.
func (rep *Replicator) StampOf(slot uint16) command.Stamp {
	at := rep.positions.Get(slot)
	return command.Stamp{Term: at.Term ^ uint64(rep.positions.Uncounted(slot))<<32, Seq: at.Seq}
}

type protocolLeveler interface{ Level() int }

// supportsLevel reports whether all nodes support a protocol level.
func supportsLevel(cluster Cluster, level int) bool {
	l, ok := cluster.(protocolLeveler)
	return ok && l.Level() >= level
}

func (rep *Replicator) supportsTransactions() bool {
	return rep.host.Transactions > 0 && supportsLevel(rep.host.Cluster, rep.host.Transactions)
}

// lazyInSync reports whether every possible leader replaces a replica that is absent but in sync.
func (rep *Replicator) lazyInSync() bool {
	return supportsLevel(rep.host.Cluster, feature.PartialFailures)
}

// Confirmed returns the primary that a replica slot follows, and the clock.Mono time as of which the slot is known to
// be current. It returns zero values if the slot must not be read. The caller must hold the slot's latch.
func (rep *Replicator) Confirmed(slot uint16) (by ring.NodeID, at time.Duration) {
	if rep.backlogs.at(slot) != nil {
		return "", 0
	}
	return rep.inbound.Confirmed(rep.positions.Following(slot))
}

// PrefetchRoute loads what Prefetch itself reads into the CPU cache.
func (rep *Replicator) PrefetchRoute(slot uint16) {
	if o := rep.out.Load(); o != nil {
		prefetch.Line(unsafe.Pointer(&o.routeAt[slot]))
	}
}

// Prefetch loads the replication state that a read or write of slot needs into the CPU cache.
func (rep *Replicator) Prefetch(slot uint16, write bool) {
	o := rep.out.Load()
	if o == nil {
		return
	}
	if write {
		rep.positions.Prefetch(slot)
	}
	streams := o.streamsOf(slot)
	for _, f := range streams {
		f.sender.Prefetch(slot)
	}
	if write && len(streams) > 0 {
		rep.dedup.Prefetch(slot)
	}
}
