package store

import (
	"cmp"
	"math/bits"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/server/internal/storage/overhead"
)

// Sizes of the keyspace.
const (
	Slots     = slots.Count
	Databases = 16 // numbered 0 to 15
	Shards    = 64 // each shard has one latch, and one bit in a LockSet
)

// Sink receives a keyspace's effects: the commands whose replay reproduces its state.
type Sink interface {
	// Effect is called under the slot's latch, in the order of the changes. args is valid only during the call.
	Effect(slot uint16, db int, args [][]byte)
}

// Options configure a [Keyspace].
type Options struct {
	Hash func(key []byte) uint64 // required; the top bits must be well distributed. See SetHash
	Sink Sink                    // may be nil: effects then cost nothing

	// Poison fills freed memory with a pattern, to detect use after free. For tests; the race detector turns it on.
	Poison bool

	// Arena limits each shard's pool, in bytes; 0 means 4 GB. For tests.
	Arena int

	// Random, if not nil, makes sampling and LFU counters repeatable. For tests: all shards share it without a lock.
	Random *rand.Rand

	// Spill, if not nil, gets each new range of memory once the keyspace is large, and may map a file over it. It is
	// for a scratch keyspace that one goroutine uses at a time.
	Spill func(m []byte)

	system *system // replaces the OS's memory calls in tests; nil otherwise
}

// Keyspace holds all keys of a node. "The latch" in a method's comment is the mutex of the slot's shard.
type Keyspace struct {
	shards [Shards]shard // first, so that each starts a cache line

	hash func([]byte) uint64
	sink Sink

	watcher Watcher // notified when keys are created, deleted or change type
	events  atomic.Pointer[Events]

	dbs    [Databases]atomic.Pointer[database] // nil until a database's first key
	maps   *mappings
	large  large
	staged stagedValues

	nonEmpty     bitmap              // slots that hold a key in any database
	due          [Slots]atomic.Int64 // time of the slot's next expiry pass, unix ms; 0 = nothing expires
	first        [Slots]atomic.Int64 // lower bound of the slot's expiries, unix ms; 0 = nothing expires
	horizon      [Slots]atomic.Int64 // see ExpiryHorizon
	dueSlots     bitmap              // slots whose due is not 0: those with a key that expires
	maxExpiryLag atomic.Int64        // copy of expirer.maxLag, in ms

	importHold   atomic.Int64                // an ImportHold; written under all latches
	keepsOverdue atomic.Bool                 // derived from importHold
	importScope  atomic.Pointer[ImportScope] // nil for all keys

	overhead   *overhead.Meter // memory besides keys that counts toward the limit
	coarseMem  atomic.Int64    // approximates KeyBytes to within Shards*memFlush bytes
	accessMode accessState
	importMode atomic.Bool  // written under all latches
	lfuFactor  atomic.Int64 // lfu-log-factor
	lfuDecay   atomic.Int64 // lfu-decay-time in minutes; 0 = no decay
	thresholds atomic.Pointer[Thresholds]
	eviction   eviction
	hints      accessHints
	sweeper    sweeper
	expirer    expirer
	forecast   forecaster
	maintainer maintainer
	rand       randSource

	compression compression

	locks       slotLocks
	onContended func(slot uint16)
	newStreams  atomic.Bool // see HadNewStreams
	hadOpaque   [Types]atomic.Bool
}

// database holds the per-slot state of one database, in separate arrays so that lookups touch only tables.
type database struct {
	tables [Slots]table        // guarded by the slot's latch
	info   [Slots]slotInfo     // guarded by the slot's latch
	counts [Slots]atomic.Int32 // number of keys; written under the slot's latch
}

// slotInfo holds the memory usage and expiry schedule of a slot in one database.
type slotInfo struct {
	bytes int // memory of the slot's entries and their index
	saved int // bytes by which compression has shortened its strings
	expiry
}

// memFlush is how far a shard's usage may drift before coarseMem is updated. It is large enough that writers rarely
// contend for that cache line, and small against any sensible limit (256 KB over 64 shards).
const memFlush = 4 << 10

// shard is padded by over two cache lines against false sharing, because CPUs prefetch lines in pairs.
type shard struct {
	mu struct {
		sync.Mutex        // the latch; it shares a cache line with the fields up to pool.limit
		hits       uint64 // reads that found their key
		misses     uint64
		changes    uint64 // effects emitted
		watched    bool   // whether the Watcher is notified of changes in this shard
		unsettled  bool   // whether the forecast has yet to learn the result of a write
		pool       pool
		flushedMem int64  // the part of mem that coarseMem includes
		expired    uint64 // keys that expired
		effect     [2][]byte
		objects    objects
		lazyFree   lazyFreeQueue
		dueHashes  dueHashes
		compaction compaction
		sizeHint   sizeHint
		undo       *UndoLog        // records changes for rollback; nil if none is attached
		number     [maxIntLen]byte // buffer in which Item.Value formats integers
		plain      []byte          // buffer into which it decompresses strings

		identities map[unsafe.Pointer]*Identity // of opaque values, by large block: see cursor_opaque.go
	}
	mem      atomic.Int64            // this shard's share of KeyBytes, in bytes; changed under mu
	saved    atomic.Int64            // its share of SavedBytes; changed under mu
	keys     [Databases]keyCount     // sums of the slots' counts; changed under mu
	volatile [Databases]atomic.Int32 // keys with an expiry; changed under mu

	fieldsDue  atomic.Int64 // when to next check for expired hash fields, unix ms; changed under mu
	accessMode *accessState // the keyspace's, for Item.Idle
	_          [216]byte    // to an odd number of cache lines, so that the latches use different cache sets
}

// New returns an empty keyspace.
func New(o Options) *Keyspace {
	if o.Hash == nil {
		panic("store: Options.Hash is nil")
	}
	ks := &Keyspace{hash: o.Hash, sink: o.Sink, maps: &mappings{system: *cmp.Or(o.system, realSystem()), spill: o.Spill}, rand: randSource{o.Random}}
	ks.overhead = overhead.New(ks)
	poison := o.Poison || raceEnabled
	ks.large.maps, ks.large.poison = ks.maps, poison
	for i := range ks.shards {
		pool := &ks.shards[i].mu.pool
		ks.shards[i].fieldsDue.Store(never)
		ks.shards[i].accessMode = &ks.accessMode
		pool.maps, pool.poison, pool.color, pool.limit = ks.maps, poison, uint32(i), maxPages
		if o.Arena > 0 {
			pool.limit = o.Arena / pageSize
		}
	}
	ks.SetThresholds(DefaultThresholds)
	ks.SetLFU(lfuLogFactor, lfuDecayMinutes)
	ks.eviction.start = time.Now()
	ks.SetEviction(NoEviction, defaultSamples)
	runtime.AddCleanup(ks, (*mappings).close, ks.maps)
	return ks
}

// Close returns all memory to the OS, which invalidates the keyspace and its items. An unreachable keyspace is closed
// automatically. If the caller holds all latches, other goroutines may still read statistics, and see no keys.
func (ks *Keyspace) Close() {
	for db := range ks.dbs {
		ks.dbs[db].Store(nil)
		for i := range ks.shards {
			ks.shards[i].keys[db].store(0)
		}
	}
	ks.maps.close()
}

// database returns a database, creating it on first use.
func (ks *Keyspace) database(db int) *database {
	d := ks.dbs[db].Load()
	if d == nil {
		d = new(database)
		if !ks.dbs[db].CompareAndSwap(nil, d) {
			d = ks.dbs[db].Load() // lost the race to another shard
		}
	}
	return d
}

// SetHash replaces Options.Hash, because a node learns the cluster's hash secret only when it joins. The hash is read
// without a lock, so call SetHash before any [Keyspace.Ref] or write. It panics if there are keys already.
func (ks *Keyspace) SetHash(hash func(key []byte) uint64) {
	if hash == nil || ks.NextNonEmpty(0) < Slots {
		panic("store: SetHash of nil, or with keys")
	}
	ks.hash = hash
}

// LockSet is a set of shards: one bit each.
type LockSet uint64

// SetOf returns the LockSet that contains only slot's shard.
func (ks *Keyspace) SetOf(slot uint16) LockSet { return 1 << (slot % Shards) }

// Lock acquires the latches of set, in ascending order.
func (ks *Keyspace) Lock(set LockSet) {
	for s := uint64(set); s != 0; s &= s - 1 {
		ks.shards[bits.TrailingZeros64(s)].mu.Lock()
	}
}

// TryLock acquires all latches of set without blocking, or none, and reports whether it succeeded.
func (ks *Keyspace) TryLock(set LockSet) bool {
	for s := uint64(set); s != 0; s &= s - 1 {
		if !ks.shards[bits.TrailingZeros64(s)].mu.TryLock() {
			ks.Unlock(set &^ LockSet(s))
			return false
		}
	}
	return true
}

// Unlock releases the latches of set.
func (ks *Keyspace) Unlock(set LockSet) {
	for s := uint64(set); s != 0; s &= s - 1 {
		ks.UnlockSlot(uint16(bits.TrailingZeros64(s)))
	}
}

// LockSlot acquires the latch of slot's shard.
func (ks *Keyspace) LockSlot(slot uint16) { ks.shards[slot%Shards].mu.Lock() }

// UnlockSlot releases the latch of slot's shard.
func (ks *Keyspace) UnlockSlot(slot uint16) {
	sh := ks.shardOf(slot)
	if sh.mu.unsettled {
		ks.settleWrites(slot % Shards)
	}
	sh.mu.Unlock()
}

// HasSink reports whether the keyspace has a [Sink].
func (ks *Keyspace) HasSink() bool { return ks.sink != nil }

// Effect counts an effect and passes it to the sink, if there is one. The caller must hold the latch.
func (ks *Keyspace) Effect(slot uint16, db int, args [][]byte) {
	ks.shardOf(slot).mu.changes++
	if ks.sink != nil {
		ks.sink.Effect(slot, db, args)
	}
}

// UnsentSink is an optional interface of a [Sink] that needs only the keys of effects that it sends nowhere.
type UnsentSink interface {
	// EffectIfUnsent is Effect for args that lack their value. If it needs that, it does nothing and returns false.
	EffectIfUnsent(slot uint16, db int, args [][]byte) bool
}

// EffectIfUnsent is Effect through an [UnsentSink]. If it returns false, the caller must emit the complete effect.
func (ks *Keyspace) EffectIfUnsent(slot uint16, db int, args [][]byte) bool {
	if sink, ok := ks.sink.(UnsentSink); !ok || !sink.EffectIfUnsent(slot, db, args) {
		return false
	}
	ks.shardOf(slot).mu.changes++
	return true
}

func (ks *Keyspace) shardOf(slot uint16) *shard { return &ks.shards[slot%Shards] }
