package clusterview

import (
	"context"
	"math/rand/v2"
	"sync"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

// A mutation is an RPC with side effects. It may be delivered twice and must be deduplicated: a repeated CLIENT KILL
// would close the clients that have just reconnected.
type mutation[Q any] struct {
	ID   uint64
	What Q
}

// dedupCapacity is how many mutation results are kept. Duplicates arrive within moments, so this is ample.
const dedupCapacity = 4096

// dedupCache holds the results of the most recent mutations.
type dedupCache struct {
	mu struct {
		sync.Mutex // leaf lock
		done       map[uint64]func() any
		ids        []uint64 // keys of done, oldest first, for eviction
	}
}

// do runs the function on the first call for id, and returns that result on every call.
func (o *dedupCache) do(id uint64, do func() any) any {
	o.mu.Lock()
	result := o.mu.done[id]
	if result == nil {
		if o.mu.done == nil {
			o.mu.done = map[uint64]func() any{}
		}
		result = sync.OnceValue(do)
		o.mu.done[id], o.mu.ids = result, append(o.mu.ids, id)
		if len(o.mu.ids) > dedupCapacity {
			delete(o.mu.done, o.mu.ids[0])
			o.mu.ids = o.mu.ids[1:]
		}
	}
	o.mu.Unlock()
	return result()
}

// handleMutation registers fn as the deduplicated handler of topic.
func handleMutation[Q, A any](n *Collector, topic string, fn func(Q) A) {
	rpc.HandleTopic(n.opt.RPC, topic, func(_ context.Context, _ ring.NodeID, o mutation[Q]) (any, error) {
		return n.dedup.do(o.ID, func() any { return fn(o.What) }), nil
	})
}

// mutateAll sends a mutation to every node in s.
func mutateAll[A, Q any](s scope, topic string, what Q) []rpc.Result[A] {
	return queryAll[A](s, topic, mutation[Q]{rand.Uint64(), what})
}
