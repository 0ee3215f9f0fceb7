package store

import (
	"cmp"
	"math/bits"
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/slots"
)

// Sizes of the keyspace.
const (
	Slots     = slots.Count
	Databases = 16 // 0..15
	Shards    = 64 // mutexes; one bit each in a LockSet
)

// Sink receives the effects of what happens to a keyspace: the commands whose replay leads to the same state.
type Sink interface {
	// Effect is called under the lock of slot, in the order of the changes. args is valid during the call only.
	Effect(slot uint16, db int, args [][]byte)
}

// Options configure a [Keyspace].
type Options struct {
	Hash func(key []byte) uint64 // a hash of good quality in its top bits; required. See SetHash
	Sink Sink                    // may be nil: effects then cost nothing

	// Poison has freed memory filled with a pattern that no reader takes for an entry, and looks for changes of it when it is
	// used again. For tests; the race detector turns it on.
	Poison bool

	// Arena is how many bytes of small blocks a shard may have: 4 GB where it is 0. For tests.
	Arena int

	// Random makes random members, eviction samples and LFU counters repeatable. For tests: it is used under any lock. nil = the runtime's numbers.
	Random *rand.Rand

	system *system // nil means the real one
}

// Keyspace holds all keys of a node. Methods say whether they want the slot's lock held.
type Keyspace struct {
	hash func([]byte) uint64
	sink Sink

	watcher Watcher // see SetWatcher
	events  atomic.Pointer[Events]

	shards [Shards]shard
	dbs    [Databases]atomic.Pointer[database] // nil until a database's first key
	maps   *mappings
	large  large
	drafts drafts

	nonEmpty bitmap              // slots that hold a key in any database
	due      [Slots]atomic.Int64 // lower bound of the slot's next expiry, unix ms; 0 = nothing expires
	first    [Slots]atomic.Int64 // unix ms; no key of the slot expires before; 0 = nothing expires
	dueSlots bitmap              // slots whose due is not 0: those with a key that expires
	patience atomic.Int64        // ms: see expirer

	coarseMem  atomic.Int64 // memory in bytes, behind the shards' exact sum by at most Shards*memFlush either way
	trackLFU   atomic.Bool
	lfuFactor  atomic.Int64 // see SetLFU
	lfuDecay   atomic.Int64 // minutes; 0 = never
	thresholds atomic.Pointer[Thresholds]
	eviction   eviction
	expirer    expirer
	maintainer maintainer
	chance     chance

	taken   taken
	awaited func(slot uint16) // see OnAwaited
}

// database is one of the 16: what is known of each slot in it. What a lookup needs lies close together.
type database struct {
	tables [Slots]table        // guarded by the slot's shard
	info   [Slots]slotInfo     // guarded by the slot's shard
	counts [Slots]atomic.Int32 // keys; changed under the lock of the slot's shard
}

// slotInfo is what is known of a slot in one database besides its keys.
type slotInfo struct {
	bytes int // memory of the slot's entries and their index
	expiry
}

// memFlush is how many bytes a shard's memory may change before the common counter learns of it: large enough that writers on
// several cores rarely touch the common cache line, small against any sensible limit (64 shards: 256 KB).
const memFlush = 4 << 10

// shard is padded to two cache lines of 64 bytes beyond its fields, as processors prefetch lines in pairs.
type shard struct {
	mu struct {
		sync.Mutex        // with what follows up to pool.limit in one cache line, or in two
		hits       uint64 // reads that found their key
		misses     uint64 // reads that did not
		pool       pool
		flushedMem int64  // what coarseMem knows of mem
		expired    uint64 // keys that expired
		changes    uint64 // effects: see Effect
		watched    bool   // see Watch
		effect     [2][]byte
		objects    objects
		graves     graves
		dueHashes  dueHashes
		compaction compaction
		awaited    awaited
		notes      *Notes          // see Noting
		number     [maxIntLen]byte // the decimal form of the last integer that an Item's Value answered
	}
	mem      atomic.Int64            // bytes; changed under mu
	volatile [Databases]atomic.Int32 // keys with an expiry; changed under mu

	fieldsDue atomic.Int64 // unix ms from which on to look for expired fields of hashes; changed under mu
	_         [112]byte    // so that each shard takes whole cache lines
}

// New returns an empty keyspace.
func New(o Options) *Keyspace {
	if o.Hash == nil {
		panic("store: Options.Hash is nil")
	}
	ks := &Keyspace{hash: o.Hash, sink: o.Sink, maps: &mappings{system: *cmp.Or(o.system, realSystem())}, chance: chance{o.Random}}
	poison := o.Poison || raceEnabled
	ks.large.maps, ks.large.poison = ks.maps, poison
	for i := range ks.shards {
		pool := &ks.shards[i].mu.pool
		ks.shards[i].fieldsDue.Store(never)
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

// Close gives all memory back to the system. The keyspace, its items and their values must not be used any more. A keyspace that
// the program forgets is closed by the garbage collector.
//
// If the caller holds all locks, other goroutines may still ask for statistics. They find the databases empty.
func (ks *Keyspace) Close() {
	for db := range ks.dbs {
		ks.dbs[db].Store(nil)
	}
	ks.maps.close()
}

// database returns a database, made if it has never been used.
func (ks *Keyspace) database(db int) *database {
	d := ks.dbs[db].Load()
	if d == nil {
		d = new(database)
		if !ks.dbs[db].CompareAndSwap(nil, d) {
			d = ks.dbs[db].Load() // another shard was first
		}
	}
	return d
}

// SetHash replaces Options.Hash: the nodes of a cluster use a hash with a secret that they learn when they become members.
// It must be called before any [Keyspace.Ref], which carries the hash, and before any write, because the hash is read
// without a lock. It panics if there are keys already.
func (ks *Keyspace) SetHash(hash func(key []byte) uint64) {
	if hash == nil || ks.NextNonEmpty(0) < Slots {
		panic("store: SetHash of nil, or with keys")
	}
	ks.hash = hash
}

// LockSet is a set of shards: one bit each.
type LockSet uint64

// SetOf is the set of the one shard that holds slot.
func (ks *Keyspace) SetOf(slot uint16) LockSet { return 1 << (slot % Shards) }

// Lock takes the locks of a set, in ascending order.
func (ks *Keyspace) Lock(set LockSet) {
	for s := uint64(set); s != 0; s &= s - 1 {
		ks.shards[bits.TrailingZeros64(s)].mu.Lock()
	}
}

// TryLock takes the locks of a set if nobody has any of them.
func (ks *Keyspace) TryLock(set LockSet) bool {
	for s := uint64(set); s != 0; s &= s - 1 {
		if !ks.shards[bits.TrailingZeros64(s)].mu.TryLock() {
			ks.Unlock(set &^ LockSet(s))
			return false
		}
	}
	return true
}

// Unlock gives the locks of a set back.
func (ks *Keyspace) Unlock(set LockSet) {
	for s := uint64(set); s != 0; s &= s - 1 {
		ks.shards[bits.TrailingZeros64(s)].mu.Unlock()
	}
}

// LockSlot takes the lock of one slot's shard.
func (ks *Keyspace) LockSlot(slot uint16) { ks.shards[slot%Shards].mu.Lock() }

// UnlockSlot gives the lock of one slot's shard back.
func (ks *Keyspace) UnlockSlot(slot uint16) { ks.shards[slot%Shards].mu.Unlock() }

// HasSink reports whether effects go anywhere.
func (ks *Keyspace) HasSink() bool { return ks.sink != nil }

// Effect hands an effect to the sink, if there is one. Under the lock of slot.
func (ks *Keyspace) Effect(slot uint16, db int, args [][]byte) {
	ks.shardOf(slot).mu.changes++
	if ks.sink != nil {
		ks.sink.Effect(slot, db, args)
	}
}

func (ks *Keyspace) shardOf(slot uint16) *shard { return &ks.shards[slot%Shards] }
