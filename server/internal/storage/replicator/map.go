package replicator

import (
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
)

// routes maps each slot to its outgoing streams under one cluster map.
type routes struct {
	m    *ring.Map
	self ring.Index
	all  []*outStream

	// Most slots share a few routes, so the table by slot is small enough for the CPU cache.
	distinct []route             // the first is the zero route; only appended to, because older routes share it
	routeAt  [ring.Slots]uint16  // by slot: index into distinct
	index    map[routeKey]uint16 // into distinct; only SetMap uses it
	onlyCopy ring.SlotSet        // primary slots without an in-sync replica
}

// route is what a write needs to know about its slot. It is zero unless this node is the primary.
type route struct {
	term    uint64
	streams []*outStream
}

type routeKey struct {
	term     uint64
	replicas [ring.MaxReplicas]ring.Index
}

// maxRoutes is the length of routes.distinct above which the unused ones are dropped. A map adds at most one per slot.
const maxRoutes = 2 * ring.Slots

// termOf returns the slot's epoch if this node is its primary, or 0.
func (o *routes) termOf(slot uint16) uint64 { return o.distinct[o.routeAt[slot]].term }

// streamsOf returns the streams to a slot's replicas.
func (o *routes) streamsOf(slot uint16) []*outStream { return o.distinct[o.routeAt[slot]].streams }

// update sets a slot's route from the map.
func (o *routes) update(slot uint16, streamTo func(ring.NodeID) *outStream) {
	e := &o.m.Slots[slot]
	if o.onlyCopy.Remove(slot); o.self == ring.None || e.Primary != o.self {
		o.routeAt[slot] = 0
		return
	}
	if e.InSync == 0 {
		o.onlyCopy.Add(slot)
	}
	key := routeKey{e.Epoch, e.Replicas}
	at, known := o.index[key]
	if !known {
		r := route{term: e.Epoch}
		for _, replica := range e.Copies() {
			r.streams = append(r.streams, streamTo(o.m.ID(replica)))
		}
		at = uint16(len(o.distinct))
		o.index[key], o.distinct = at, append(o.distinct, r)
	}
	o.routeAt[slot] = at
}

// next returns the routes for m, in which the caller must still fill in the changed slots.
func (o *routes) next(m *ring.Map, self ring.Index) (n *routes, changed *ring.SlotSet, sameNodes bool) {
	if o != nil {
		changed, sameNodes = m.Since(o.m.Epoch)
	}
	if !sameNodes || len(o.distinct) > maxRoutes {
		return &routes{m: m, self: self, distinct: make([]route, 1), index: map[routeKey]uint16{}}, ring.EverySlot(), sameNodes
	}
	n = new(routes)
	*n = *o
	n.m = m
	return n, changed, true
}

// SetMap adopts m. When it returns, event loops may serve the slots that this node has gained.
func (rep *Replicator) SetMap(m *ring.Map) {
	if rep.host.BeforeMap != nil {
		rep.host.BeforeMap(m)
	}
	rep.inbound.SetMap(m, rep.opt.Self)
	rate := int64(0)
	if m.Rebalance.Running() {
		rate = m.Rebalance.Rate
	}
	rep.throttle.setRate(rate, clock.Mono())
	self := m.IndexOf(rep.opt.Self)
	if self != ring.None && m.Nodes[self].Incarnation != rep.opt.Incarnation {
		// The map describes an earlier incarnation, and may be stale. Acting as primary could wipe complete replicas
		// with full syncs of empty slots.
		self = ring.None
	}
	old := rep.out.Load()
	o, changed, sameNodes := old.next(m, self)
	if cleared := rep.prepareGainedSlots(o, changed); rep.opt.Journal != nil && (cleared || old.sharesSlot(m, changed)) {
		rep.opt.Journal.Sync(rep.host.Context)
	}
	all := rep.connect(o, changed, sameNodes)
	o.all = all
	for slot := range changed.All() {
		o.update(slot, rep.streamTo)
		rep.host.Keyspace.SetHinted(slot, len(o.streamsOf(slot)) > 0)
	}
	if j := rep.opt.Journal; j != nil { // before the streams stop waiting for a replica
		j.SetWriteThrough(o.onlyCopy != ring.SlotSet{})
	}
	// Publish the routes before any stream attaches a slot. An effect in between would be counted but not sent.
	rep.out.Store(o)
	for _, f := range all {
		f.sender.SetPeer(m.Node(m.IndexOf(f.id)).Incarnation)
		f.sender.SetMap(m)
	}
	if rep.host.AfterMap != nil {
		rep.host.AfterMap(m)
	}
	rep.epoch.Store(m.Epoch)
	for _, f := range all {
		rep.post(f.l, f.pump)
	}
}

// AppliedEpoch returns the epoch of the last completed SetMap.
func (rep *Replicator) AppliedEpoch() uint64 { return rep.epoch.Load() }

// sharesSlot reports whether m starts to replicate or hand off a slot that only this node has. The journal must then be
// synced. Without replicas, a transaction within one node is atomic only because its records share a block, so no other
// disk may get one of its slots first.
func (o *routes) sharesSlot(m *ring.Map, changed *ring.SlotSet) bool {
	if o == nil {
		return false
	}
	for slot := range changed.All() {
		if e := &m.Slots[slot]; o.termOf(slot) != 0 && o.m.Slots[slot].ReplicaCount == 0 && (e.ReplicaCount > 0 || e.Next != ring.None) {
			return true
		}
	}
	return false
}

func (rep *Replicator) streamTo(id ring.NodeID) *outStream {
	rep.mu.Lock()
	defer rep.mu.Unlock()
	return rep.mu.streams[id]
}

// connect creates the streams that a map needs, publishes them to the loops, and ends those to removed nodes.
func (rep *Replicator) connect(o *routes, changed *ring.SlotSet, sameNodes bool) (all []*outStream) {
	needed := make([]bool, len(o.m.Nodes))
	for slot := range changed.All() {
		if e := &o.m.Slots[slot]; e.Primary == o.self && o.self != ring.None {
			for _, r := range e.Copies() {
				needed[r] = true
			}
		}
	}
	var made, ended []*outStream
	rep.mu.Lock()
	for i := range needed {
		if id := o.m.Nodes[i].ID; needed[i] && rep.mu.streams[id] == nil {
			f := newOutStream(rep, id)
			rep.mu.streams[id] = f
			made = append(made, f)
		}
	}
	for id, f := range rep.mu.streams {
		if o.m.IndexOf(id) == ring.None {
			delete(rep.mu.streams, id)
			rep.mu.ended += f.sender.End()
			ended = append(ended, f)
		} else {
			all = append(all, f)
		}
	}
	rep.mu.Unlock()
	if len(made) > 0 {
		rep.refreshLoops() // loops must know a stream before its replica is reported in sync
	}
	for _, f := range ended {
		f.sender.SetMap(o.m) // releases the replies that wait for the removed node
		f.end()
	}
	if !sameNodes {
		made = all
	}
	for _, f := range made {
		f.setAddr(o.m.Node(o.m.IndexOf(f.id)).Bus)
	}
	return all
}

// refreshLoops makes every event loop rebuild its Replicas, and waits for that.
func (rep *Replicator) refreshLoops() {
	for _, l := range rep.loops {
		rep.post(l, func() { l.SetMap(l.m) })
	}
	rep.host.Barrier()
}

// post hands a function to a loop, and waits while its queue is full. Once the node closes, the function is dropped.
func (rep *Replicator) post(l *Loop, fn func()) { l.ev.PostWait(rep.host.Context, fn) }

// Replicas returns the outgoing streams, indexed like m.Nodes.
func (rep *Replicator) Replicas(m *ring.Map) []Replica {
	list := make([]Replica, len(m.Nodes))
	rep.mu.Lock()
	defer rep.mu.Unlock()
	for i := range m.Nodes {
		if f := rep.mu.streams[m.Nodes[i].ID]; f != nil {
			list[i] = f.sender
		}
	}
	return list
}

// Map returns the map that effects are routed by, or nil, and this node's index in it.
func (rep *Replicator) Map() (m *ring.Map, self ring.Index) {
	if o := rep.out.Load(); o != nil {
		return o.m, o.self
	}
	return nil, ring.None
}

// Primary returns a predicate for this node's primary slots in the current [Replicator.Map].
func (rep *Replicator) Primary() func(slot uint16) bool {
	m, self := rep.Map()
	return func(slot uint16) bool { return self != ring.None && m.Slots[slot].Primary == self }
}

type primarySlotsCache struct {
	by    *routes
	slots ring.SlotSet
}

// PrimarySlots returns a copy of the set of this node's primary slots.
func (rep *Replicator) PrimarySlots() *ring.SlotSet {
	o := rep.out.Load()
	if now := rep.own.Load(); now != nil && now.by == o {
		own := now.slots
		return &own
	}
	own := new(ring.SlotSet)
	if o != nil {
		for slot := range uint16(ring.Slots) {
			if o.termOf(slot) != 0 {
				own.Add(slot)
			}
		}
	}
	rep.own.Store(&primarySlotsCache{o, *own})
	return own
}
