// Package maxmemory keeps what the keys of a node take near its limit, maxmemory.
//
// Keys that have expired go in the background, and so do those that eviction chooses while there is too much. Two things need more than that:
//
//   - Copies count towards a node's limit, and only their primaries may evict them. So the node asks those to evict: see relief.go.
//   - Room for a large value is made of thousands of small keys. So the client that writes it waits while others go on: see squeeze.go.
//
// What it frees goes back to the system a little at a time.
package maxmemory

import (
	"context"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Options are what a [Keeper] is made of. All but Ask must be set. Its functions may be called from any goroutine.
type Options struct {
	Keyspace *store.Keyspace
	Limit    func() int64 // bytes that keys may take; 0 = no limit
	Leased   func() bool  // whether this node may change the keys that it is primary of

	// Map is the newest map that effects leave by, nil if there is none yet, and this node in it. Own tells the slots that the node is primary of
	// by that map. What happened to keys of others would have no effect.
	Map func() (m *ring.Map, self ring.Index)
	Own func() func(slot uint16) bool

	Retry func() // has writes that wait for room tried again

	// Ask has another node evict: it brings a request to [Keeper.Relieve] there. nil: nobody is asked.
	Ask func(ctx context.Context, to ring.NodeID, req ReliefRequest) (ReliefReply, error)
}

// Keeper keeps the memory of one node.
type Keeper struct {
	opt     Options
	relief  relief
	squeeze squeeze
	tidying tidying
}

// New returns a keeper that does nothing by itself.
func New(opt Options) *Keeper {
	return &Keeper{opt: opt, relief: relief{wake: make(chan struct{}, 1)}, squeeze: squeeze{wake: make(chan struct{}, 1)}}
}

// SliceBudget is how long a slice of background work takes.
const SliceBudget = time.Millisecond

// Slice removes keys for about SliceBudget, and reports whether there is more to do at once. Memory returns under its limit here though no command
// writes, as after reads of what the last write had left, or when the limit is lowered.
func (k *Keeper) Slice(now int64) (more bool) {
	if !k.opt.Leased() {
		return false
	}
	own := k.opt.Own()
	_, more = k.opt.Keyspace.ExpireSlice(now, SliceBudget, own)
	return k.opt.Keyspace.Evict(now, k.opt.Limit(), command.EvictBudget, own) == store.EvictMore || more
}

// Tidy gives memory back that is not needed any more, for about SliceBudget, and reports whether there is more to do at once. moving says that slots
// move through the cluster.
func (k *Keeper) Tidy(moving bool) (more bool) {
	more = k.tidying.slice(k.opt.Keyspace, moving, clock.Mono())
	k.squeeze.settle(k.opt.Keyspace, k.opt.Limit(), !more)
	return more
}

// movingPause is the least time between two slices that compact memory while slots move through the cluster: where some have gone, more will go.
const movingPause = time.Second

// tidying is how far giving memory back has come.
type tidying struct {
	at   time.Duration // monotonic: when memory was last tidied
	more bool          // there was more to do then
}

// slice is a slice of Tidy. While slots move it only releases what is gone: that may be as much as comes, and what else there is to do would be to do
// again.
func (t *tidying) slice(ks *store.Keyspace, moving bool, now time.Duration) (more bool) {
	if moving && now-t.at < movingPause {
		return ks.ReleaseSlice(SliceBudget) || t.more
	}
	t.at, t.more = now, ks.TidySlice(SliceBudget)
	return t.more
}
