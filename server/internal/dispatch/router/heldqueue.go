package router

import (
	"iter"
	"slices"

	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// heldQueue keeps held requests in their order, and removes one by its id in amortized constant time. A blocking
// command cancels a request for each of its keys, and a handoff can hold a hundred thousand of those.
//
// The index is built by the first search after a drain, so requests that nobody cancels do not pay for it.
type heldQueue struct {
	list    []heldRequest      // a removed request stays as a zero value until the next drain
	removed int                // number of zero values in list
	index   map[request.ID]int // positions in list[:indexed]
	indexed int
}

func (q *heldQueue) len() int { return len(q.list) - q.removed }

func (q *heldQueue) push(h heldRequest) { q.list = append(q.list, h) }

func (q *heldQueue) all() iter.Seq[*heldRequest] {
	return func(yield func(*heldRequest) bool) {
		for i := range q.list {
			if h := &q.list[i]; h.sink != nil && !yield(h) {
				return
			}
		}
	}
}

// find returns the request with an id, or nil. The pointer is valid until the queue changes.
func (q *heldQueue) find(id request.ID) *heldRequest {
	if q.index == nil && len(q.list) > 0 {
		q.index = make(map[request.ID]int, len(q.list))
	}
	for ; q.indexed < len(q.list); q.indexed++ {
		h := &q.list[q.indexed]
		q.index[request.ID{Sink: h.sink, Tag: h.tag}] = q.indexed
	}
	if i, ok := q.index[id]; ok {
		return &q.list[i]
	}
	return nil
}

// remove takes out a request that find has returned.
func (q *heldQueue) remove(h *heldRequest) heldRequest {
	was := *h
	delete(q.index, request.ID{Sink: h.sink, Tag: h.tag})
	*h = heldRequest{}
	if q.removed++; q.removed > q.len() { // compact the list once more than half of it is removed entries
		q.refill(q.drain())
	}
	return was
}

// drain empties the queue, and returns its requests in their order.
func (q *heldQueue) drain() []heldRequest {
	list := q.list
	if q.removed > 0 {
		list = slices.DeleteFunc(list, func(h heldRequest) bool { return h.sink == nil })
	}
	*q = heldQueue{}
	return list
}

func (q *heldQueue) refill(list []heldRequest) { *q = heldQueue{list: list} }
