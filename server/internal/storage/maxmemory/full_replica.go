package maxmemory

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// A replica cannot refuse a write. If nodes hold equal shares, its primaries are full when it is. But the only node of
// a small machine holds a copy of every slot, and is full long before them. If nothing can be evicted, it tells them,
// and they refuse writes to its slots as if they were full themselves.

// fullNoticeLasts is how long a primary heeds a notice. A full replica repeats it every remoteIdleInterval.
const fullNoticeLasts = 2 * time.Second

// fullReplicas is the state of both ends.
type fullReplicas struct {
	told atomic.Bool // this node has told its primaries that it is full

	slots atomic.Pointer[ring.SlotSet] // those of which the members in mu.until have replicas; nil if there are none
	mu    struct {
		sync.Mutex
		until map[ring.NodeID]time.Duration // the monotonic time at which each member's notice expires
	}
}

// ReplicaFull returns the slots whose writes must be refused for the sake of a replica. It holds nil if there are none.
func (mgr *Manager) ReplicaFull() *atomic.Pointer[ring.SlotSet] { return &mgr.full.slots }

func (mgr *Manager) overLimit() bool {
	limit := mgr.opt.Limit()
	return limit > 0 && mgr.opt.Keyspace.OverMemory(limit)
}

// isFull reports whether this node's primaries should refuse writes. Keys that might be evicted get some slack.
func (mgr *Manager) isFull() bool {
	if mgr.opt.FillsFirst == nil || !mgr.overLimit() {
		return false
	}
	ks, limit := mgr.opt.Keyspace, mgr.opt.Limit()
	p, _ := ks.Eviction()
	noVictims := ks.SparesKeys(p) && mgr.remote.state.Load() == remoteExhausted && ks.OverMemory(limit+limit/usedSlackDivisor)
	return (p == store.NoEviction || noVictims) && mgr.opt.FillsFirst()
}

// tellPrimaries sends a notice to all primaries of this node's replicas while it is full, and once afterwards.
func (mgr *Manager) tellPrimaries(ctx context.Context) {
	full := mgr.isFull()
	m, self := mgr.opt.Map()
	if !full && !mgr.full.told.Load() || m == nil || self == ring.None {
		return
	}
	mgr.full.told.Store(full)
	var primaries []primaryUsage
	listed := make([]bool, len(m.Nodes))
	for slot := range m.Slots {
		if e := &m.Slots[slot]; e.ReplicaAt(self) >= 0 && !listed[e.Primary] {
			primaries, listed[e.Primary] = append(primaries, primaryUsage{id: m.ID(e.Primary)}), true
		}
	}
	notice := RemoteEvictionRequest{Policy: store.NoEviction.String(), Full: &full}
	mgr.requestAll(ctx, primaries, func(primaryUsage) RemoteEvictionRequest { return notice })
}

// note records a member's notice, at the monotonic time now.
func (f *fullReplicas) note(m *ring.Map, from ring.NodeID, full bool, now time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.until == nil {
		f.mu.until = map[ring.NodeID]time.Duration{}
	}
	if delete(f.mu.until, from); full {
		f.mu.until[from] = now + fullNoticeLasts
	}
	var slots *ring.SlotSet
	for id := range f.mu.until {
		if slots == nil {
			slots = new(ring.SlotSet)
		}
		for slot, at := uint16(0), m.IndexOf(id); slot < ring.Slots && at != ring.None; slot++ {
			if m.Slots[slot].ReplicaAt(at) >= 0 {
				slots.Add(slot)
			}
		}
	}
	f.slots.Store(slots)
}

// expire forgets the notices that were not repeated, for example because the replica has failed.
func (f *fullReplicas) expire(now time.Duration) {
	if f.slots.Load() == nil {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for id, until := range f.mu.until {
		if until <= now {
			delete(f.mu.until, id)
		}
	}
	if len(f.mu.until) == 0 { // otherwise the next notice updates the slots
		f.slots.Store(nil)
	}
}

// handleNotice serves a request that has Full set.
func (mgr *Manager) handleNotice(from ring.NodeID, full bool) {
	if m, _ := mgr.opt.Map(); m != nil && m.IndexOf(from) != ring.None {
		mgr.full.note(m, from, full, clock.Mono())
	}
}
