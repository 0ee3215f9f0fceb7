// Package maxmemory keeps a node's key memory near the maxmemory limit. It drives background expiry and eviction, and
// returns freed memory to the OS incrementally. It must remove keys only from slots for which the node is primary and
// holds a lease. Three cases need more than local eviction:
//   - Replica data counts towards the limit, but only its primary may evict it: see remote_eviction.go.
//   - A node may be full of replica data that cannot be evicted: see full_replica.go.
//   - A large value displaces thousands of small keys, so its writer waits while others proceed: see throttle.go.
package maxmemory

import (
	"context"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Options configure a [Manager]. All but the last three are required. The functions must be safe for concurrent use.
type Options struct {
	Keyspace *store.Keyspace
	Limit    func() int64 // bytes that keys may take; 0 = no limit
	Leased   func() bool  // whether this node holds the lease to change its primary slots

	// Map returns the cluster map that replication currently uses (nil if none) and this node's index. PrimarySlots
	// returns a filter for the node's primary slots in that map. Changes to other slots would not be replicated.
	Map          func() (m *ring.Map, self ring.Index)
	PrimarySlots func() func(slot uint16) bool

	Retry func() // retries the writes that wait for memory

	// RequestEviction calls [Manager.HandleRemoteEviction] on another node. nil disables remote eviction.
	RequestEviction func(ctx context.Context, to ring.NodeID, req RemoteEvictionRequest) (RemoteEvictionReply, error)
	// FillsFirst reports whether this node cannot rely on its primaries being full when it is.
	FillsFirst func() bool
	// Incomplete returns the size of the writes of other nodes that are arriving outside the keyspace.
	Incomplete func() int64
}

// Manager enforces the memory limit of one node.
type Manager struct {
	opt       Options
	remote    remoteEviction
	full      fullReplicas
	throttle  throttle
	reclaimer reclaimer
}

// New returns a Manager. It starts no goroutines.
func New(opt Options) *Manager {
	return &Manager{
		opt: opt, remote: remoteEviction{wake: make(chan struct{}, 1)},
		throttle: throttle{wake: make(chan struct{}, 1), incomplete: opt.Incomplete},
	}
}

// SliceBudget is how long a slice of background work takes.
const SliceBudget = time.Millisecond

// Slice expires and evicts keys for about SliceBudget, and reports whether work remains. It brings memory back under
// the limit even without writes, for example after the limit is lowered. It also keeps the access metadata current.
func (mgr *Manager) Slice(now int64) (more bool) {
	sweeping := mgr.opt.Keyspace.SweepSlice(now, SliceBudget)
	if !mgr.opt.Leased() {
		return sweeping
	}
	own := mgr.opt.PrimarySlots()
	_, more = mgr.opt.Keyspace.ExpireSlice(now, SliceBudget, own)
	return mgr.opt.Keyspace.Evict(now, mgr.opt.Limit(), command.EvictBudget, own) == store.EvictMore || more || sweeping
}

// Reclaim frees unused memory for about SliceBudget, and reports whether work remains. moving means slots are moving.
func (mgr *Manager) Reclaim(moving bool) (more bool) {
	limit := mgr.opt.Limit()
	mgr.opt.Keyspace.SetFull(limit > 0 && mgr.opt.Keyspace.OverMemory(limit-limit/8))
	mgr.opt.Keyspace.CompressAbove(limit + limit/usedSlackDivisor/2)
	more = mgr.reclaimer.slice(mgr.opt.Keyspace, moving, clock.Mono())
	mgr.throttle.updateCeiling(mgr.opt.Keyspace, mgr.opt.Limit, !more)
	return more
}

// Churning reports whether Reclaim has put off compaction until churn ends, and so must be called again soon. It must
// not be called concurrently with Reclaim.
func (mgr *Manager) Churning() bool { return mgr.reclaimer.churning }

// movingPause is the minimum interval between compaction slices while slots move, since more will soon be freed.
const movingPause = time.Second

// A keyspace churns while it frees churnBytes of medium blocks per churnWindow, whether by eviction, overwrites, expiry
// or a primary's deletes. Below that rate, closing the holes as they open takes under 1% of a core.
const (
	churnBytes  = 400 << 10
	churnWindow = 200 * time.Millisecond
)

// reclaimer is the state of Reclaim.
type reclaimer struct {
	churning bool
	window   time.Duration // monotonic time when the current churn window began
	freed    int64         // Keyspace.MediumFreed at that time
	at       time.Duration // monotonic time when compaction last ran
	more     bool          // whether work remained after that run
}

// slice implements Reclaim. While slots move it mostly just frees dropped data, whose memory incoming slots may need.
// Compaction would only have to be repeated.
func (r *reclaimer) slice(ks *store.Keyspace, moving bool, now time.Duration) (more bool) {
	freed := ks.MediumFreed()
	if churning := freed-r.freed >= churnBytes; churning || now-r.window >= churnWindow {
		r.churning, r.window, r.freed = churning, now, freed
		ks.SetChurning(churning)
	}
	if moving && now-r.at < movingPause {
		return ks.ReleaseSlice(SliceBudget) || r.more
	}
	r.at, r.more = now, ks.LazyMaintainSlice(SliceBudget)
	return r.more
}
