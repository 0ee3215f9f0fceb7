package clusterview

import (
	"context"
	"math/rand/v2"
	"sync"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

// An order is a question that changes something. It may arrive twice, and must be done once: a second CLIENT KILL would close the clients that have just come back.
type order[Q any] struct {
	ID   uint64
	What Q
}

// keptOrders is how many orders a node remembers. A repeat follows within moments, and a node gives only some dozen orders at a time.
const keptOrders = 4096

// orders are the last orders that a node has got.
type orders struct {
	mu struct {
		sync.Mutex // a leaf
		done       map[uint64]func() any
		ids        []uint64 // oldest first
	}
}

// once returns the result of the order with that id. Only the first call has do make it.
func (o *orders) once(id uint64, do func() any) any {
	o.mu.Lock()
	result := o.mu.done[id]
	if result == nil {
		if o.mu.done == nil {
			o.mu.done = map[uint64]func() any{}
		}
		result = sync.OnceValue(do)
		o.mu.done[id], o.mu.ids = result, append(o.mu.ids, id)
		if len(o.mu.ids) > keptOrders {
			delete(o.mu.done, o.mu.ids[0])
			o.mu.ids = o.mu.ids[1:]
		}
	}
	o.mu.Unlock()
	return result()
}

// obey has fn do the orders of a topic, each once.
func obey[Q, A any](n *Collector, topic string, fn func(Q) A) {
	rpc.HandleTopic(n.opt.Survey, topic, func(_ context.Context, _ ring.NodeID, o order[Q]) (any, error) {
		return n.orders.once(o.ID, func() any { return fn(o.What) }), nil
	})
}

// tell gives all nodes of a scope an order.
func tell[A, Q any](s scope, topic string, what Q) []rpc.Result[A] {
	return ask[A](s, topic, order[Q]{rand.Uint64(), what})
}
