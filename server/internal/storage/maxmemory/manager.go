// Package maxmemory keeps a node's key memory near the maxmemory limit. It drives background expiry and eviction, and
// returns freed memory to the OS incrementally. It must remove keys only from slots for which the node is primary and
// holds a lease. Two cases need more than local eviction:
//   - Replica data counts towards the limit, but only its primary may evict it: see remote_eviction.go.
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

// Options configure a [Manager]. All but RequestEviction are required. The functions must be safe for concurrent use.
type Options struct {
	Keyspace *store.Keyspace
	Limit    func() int64 // bytes that keys may take; 0 = no limit
	Leased   func() bool  // whether this node holds the lease to change its primary slots

	// Map returns the cluster map that replication currently uses (nil if none) and this node's index. PrimarySlots
	// returns a filter for the node's primary slots in that map. Changes to other slots would not be replicated.
	Map func() (m *ring.Map, self ring.Index)
	Own func() func(slot uint16) bool

	Retry func() // retries the writes that wait for memory

	// RequestEviction calls [Manager.HandleRemoteEviction] on another node. nil disables remote eviction.
	Ask func(ctx context.Context, to ring.NodeID, req ReliefRequest) (ReliefReply, error)
}

// Manager enforces the memory limit of one node.
type Keeper struct {
	opt     Options
	relief  relief
	squeeze squeeze
	tidying tidying
}

// New returns a Manager. It starts no goroutines.
func New(opt Options) *Keeper {
	return &Keeper{opt: opt, relief: relief{wake: make(chan struct{}, 1)}, squeeze: squeeze{wake: make(chan struct{}, 1)}}
}

// SliceBudget is how long a slice of background work takes.
const SliceBudget = time.Millisecond

// Slice expires and evicts keys for about SliceBudget, and reports whether work remains. It brings memory back under
// the limit even without writes, for example after the limit is lowered.
func (k *Keeper) Slice(now int64) (more bool) {
	if !k.opt.Leased() {
		return false
	}
	own := k.opt.Own()
	_, more = k.opt.Keyspace.ExpireSlice(now, SliceBudget, own)
	return k.opt.Keyspace.Evict(now, k.opt.Limit(), command.EvictBudget, own) == store.EvictMore || more
}

// Reclaim frees unused memory for about SliceBudget, and reports whether work remains. moving means slots are moving.
func (k *Keeper) Tidy(moving bool) (more bool) {
	more = k.tidying.slice(k.opt.Keyspace, moving, clock.Mono())
	k.squeeze.settle(k.opt.Keyspace, k.opt.Limit(), !more)
	return more
}

// movingPause is the minimum interval between compaction slices while slots move, since more will soon be freed.
const movingPause = time.Second

// reclaimer is the state of Reclaim.
type tidying struct {
	at   time.Duration // monotonic time of the last full slice
	more bool          // that slice left work to do
}

// slice implements Reclaim. While slots move it mostly just frees dropped data, whose memory incoming slots may need.
// Compaction would only have to be repeated.
func (t *tidying) slice(ks *store.Keyspace, moving bool, now time.Duration) (more bool) {
	if moving && now-t.at < movingPause {
		return ks.ReleaseSlice(SliceBudget) || t.more
	}
	t.at, t.more = now, ks.TidySlice(SliceBudget)
	return t.more
}
