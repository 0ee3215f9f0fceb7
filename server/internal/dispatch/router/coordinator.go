package router

import (
	"math/bits"
	"slices"
	"sync"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// Choice of the coordinator.
//
// Transactions with a common slot share a commit if they have one coordinator, and otherwise wait for each other's
// locks. So the nodes try to choose alike, without any message. A bad choice costs only time.

const (
	wideSlots      = 8  // transactions with this many slots conflict even without a common key
	recentRequests = 64 // narrower transactions whose slots an event loop remembers
	// hotMargin is how many more of those must have used a slot to prefer it to an earlier key's. A choice by chance
	// would cost a cluster-aware client a round trip, because it sends to the first key's primary.
	hotMargin = 4
)

// ChooseCoordinator returns the index of the slot that should coordinate a client's new request. slots may repeat.
func (rt *Router) ChooseCoordinator(client uint64, slots []uint16) int {
	if rt.hasOnePrimary(slots) {
		return 0
	}
	if few, ok := distinctSlots(slots); ok {
		return slices.Index(slots, rt.recent.hottest(few))
	}
	if !rt.shared.wideSenders.alternate(client) { // a lone client has no commit to share, so spare it the forwarding
		own := func(slot uint16) bool { return rt.view.Map.Slots[slot].Primary == rt.view.Self }
		return max(0, slices.IndexFunc(slots, own))
	}
	return onLowestNode(rt.view.Map, slots)
}

// onLowestNode returns the index of the first slot whose primary has the lowest node index.
func onLowestNode(m *ring.Map, slots []uint16) (at int) {
	for i, slot := range slots {
		if m.Slots[slot].Primary < m.Slots[slots[at]].Primary {
			at = i
		}
	}
	return at
}

// nameCoordinator chooses the coordinator of a local client's new MULTI, if that may share a commit. It writes the
// choice into the request, because a retry must look for the recorded reply in the same slot.
func (rt *Router) nameCoordinator(r *request.Request) {
	isNew := r.Hops == 0 && r.ID.Origin == 0 && r.Deadline == 0
	if !isNew || !r.Row.IsTransaction() || rt.exec.Level() < feature.Batches {
		return
	}
	c, ok := r.Sink.Requester(r.Tag).Sink.(interface{ ID() uint64 })
	if !ok || !rt.fitsGroup(r) || command.CoordinatorKey(r.Args) != 0 {
		return
	}
	if at := rt.ChooseCoordinator(c.ID(), r.Slots); at != 0 && rt.shared.Table.CanJoinBatch(r.Row, r.Args) {
		r.Args = slices.Clone(r.Args)
		r.Raw = command.WithCoordinator(r.Raw, r.Args, uint16(at))
		r.Slots[0], r.Slots[at] = r.Slots[at], r.Slots[0]
	}
}

// fewSlots holds the distinct slots of a transaction that is not wide, in the order of its keys.
type fewSlots struct {
	slots [wideSlots - 1]uint16
	n     uint8
}

func (f *fewSlots) list() []uint16 { return f.slots[:f.n] }

// distinctSlots returns false if there are wideSlots or more.
func distinctSlots(slots []uint16) (few fewSlots, ok bool) {
	for _, slot := range slots {
		if slices.Contains(few.list(), slot) {
			continue
		}
		if int(few.n) == len(few.slots) {
			return few, false
		}
		few.slots[few.n] = slot
		few.n++
	}
	return few, true
}

// recentSlots counts the slots of the last recentRequests transactions.
type recentSlots struct {
	requests [recentRequests]fewSlots
	oldest   int
	uses     []uint8 // by slot; nil until needed
}

// hottest records a transaction, and returns its most used slot.
func (r *recentSlots) hottest(few fewSlots) uint16 {
	if r.uses == nil {
		r.uses = make([]uint8, ring.Slots)
	}
	for _, slot := range r.requests[r.oldest].list() {
		r.uses[slot]--
	}
	r.requests[r.oldest], r.oldest = few, (r.oldest+1)%recentRequests
	best := few.slots[0]
	for _, slot := range few.list() {
		if r.uses[slot]++; r.uses[slot] >= r.uses[best]+hotMargin {
			best = slot
		}
	}
	return best
}

// senders tracks which of a node's clients send wide transactions.
type senders struct {
	sync.Mutex // leaf lock
	last       uint64
	changes    uint8 // a bit for each of the last four transactions: its client differed from the previous one
}

// alternate records a transaction of a client, and reports whether several clients take turns.
func (s *senders) alternate(client uint64) bool {
	s.Lock()
	defer s.Unlock()
	if s.changes = s.changes << 1 & 0b1111; client != s.last {
		s.last, s.changes = client, s.changes|1
	}
	return bits.OnesCount8(s.changes) > 1
}
