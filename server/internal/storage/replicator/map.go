package replicator

import (
	"slices"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
)

// maxSets is the number of replica sets above which the routes are rebuilt, to drop unused sets.
const maxSets = 4096

// routes maps each slot to its outgoing streams under one cluster map.
type outgoing struct {
	m    *ring.Map
	self ring.Index
	sets [][]*feed          // sets[0] has all streams, sets[1] none; the rest are replica sets
	of   [ring.Slots]uint16 // by slot: index into sets
	// term is each primary slot's term, or 0. Every write reads it, and it takes a quarter of the map's cache space.
	term [ring.Slots]uint64

	places map[[ring.MaxReplicas]ring.Index]uint16 // index into sets; only SetMap uses it
}

// next returns the routes for m, in which the caller must still fill in the changed slots.
func (o *outgoing) next(m *ring.Map, self ring.Index) (n *outgoing, changed *ring.SlotSet, sameNodes bool) {
	if o != nil {
		changed, sameNodes = m.Since(o.m.Epoch)
	}
	if !sameNodes || len(o.sets) > maxSets {
		return &outgoing{m: m, self: self, sets: make([][]*feed, 2), places: map[[ring.MaxReplicas]ring.Index]uint16{}}, ring.EverySlot(), sameNodes
	}
	n = new(outgoing)
	*n = *o
	n.m, n.sets = m, slices.Clone(o.sets) // others may still read o.sets
	return n, changed, true
}

// SetMap adopts m. When it returns, event loops may serve the slots that this node has gained.
func (c *Replicator) SetMap(m *ring.Map) {
	if c.node.Leave != nil {
		c.node.Leave(m)
	}
	c.received.SetMap(m, c.opt.Self)
	rate := int64(0)
	if m.Rebalance.Running() {
		rate = m.Rebalance.Rate
	}
	c.throttle.setRate(rate, clock.Mono())
	self := m.IndexOf(c.opt.Self)
	if self != ring.None && m.Nodes[self].Incarnation != c.opt.Incarnation {
		// The map describes an earlier incarnation, and may be stale. Acting as primary could wipe complete replicas
		// with full syncs of empty slots.
		self = ring.None
	}
	o, changed, sameNodes := c.out.Load().next(m, self)
	c.begin(o, changed)
	all := c.connect(o, changed, sameNodes)
	o.sets[0] = all
	for slot := range changed.All() {
		e := &m.Slots[slot]
		o.term[slot], o.of[slot] = 0, 1
		if o.self == ring.None || e.Primary != o.self {
			continue
		}
		o.term[slot] = e.Epoch
		if e.ReplicaCount == 0 {
			continue
		}
		at, known := o.places[e.Replicas]
		if !known {
			at = uint16(len(o.sets))
			o.places[e.Replicas] = at
			var set []*feed
			for _, r := range e.Copies() {
				set = append(set, c.feedTo(m.ID(r)))
			}
			o.sets = append(o.sets, set)
		}
		o.of[slot] = at
	}
	// Publish the routes before any stream attaches a slot. An effect in between would be counted but not sent.
	c.out.Store(o)
	for _, f := range all {
		f.sender.SetPeer(m.Node(m.IndexOf(f.id)).Incarnation)
		f.sender.SetMap(m)
	}
	if c.node.Follow != nil {
		c.node.Follow(m)
	}
	c.epoch.Store(m.Epoch)
	for _, f := range all {
		c.post(f.l, f.pump)
	}
}

// AppliedEpoch returns the epoch of the last completed SetMap.
func (c *Replicator) Settled() uint64 { return c.epoch.Load() }

// clearFreshSlots empties the gained slots that restart after data loss.
func (c *Replicator) begin(o *outgoing, changed *ring.SlotSet) {
	for slot := range changed.All() {
		e := &o.m.Slots[slot]
		if !e.Fresh || e.Primary != o.self || o.self == ring.None || e.Epoch <= c.epoch.Load() {
			continue
		}
		c.node.Keyspace.LockSlot(slot)
		c.Empty(slot)
		c.node.Keyspace.UnlockSlot(slot)
	}
}

func (c *Replicator) feedTo(id ring.NodeID) *feed {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.feeds[id]
}

// connect creates the streams that a map needs, publishes them to the loops, and ends those to removed nodes.
func (c *Replicator) connect(o *outgoing, changed *ring.SlotSet, sameNodes bool) (all []*feed) {
	needed := make([]bool, len(o.m.Nodes))
	for slot := range changed.All() {
		if e := &o.m.Slots[slot]; e.Primary == o.self && o.self != ring.None {
			for _, r := range e.Copies() {
				needed[r] = true
			}
		}
	}
	var made, ended []*feed
	c.mu.Lock()
	for i := range needed {
		if id := o.m.Nodes[i].ID; needed[i] && c.mu.feeds[id] == nil {
			f := newFeed(c, id)
			c.mu.feeds[id] = f
			made = append(made, f)
		}
	}
	for id, f := range c.mu.feeds {
		if o.m.IndexOf(id) == ring.None {
			delete(c.mu.feeds, id)
			c.mu.ended += f.sender.End()
			ended = append(ended, f)
		} else {
			all = append(all, f)
		}
	}
	c.mu.Unlock()
	if len(made) > 0 {
		c.lookUp() // loops must know a stream before its replica is reported in sync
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
func (c *Replicator) lookUp() {
	for _, l := range c.loops {
		c.post(l, func() { l.SetMap(l.m) })
	}
	c.node.Barrier()
}

// post hands a function to a loop, and waits while its queue is full. Once the node closes, the function is dropped.
func (c *Replicator) post(l *Loop, fn func()) { l.ev.PostWait(c.node.Context, fn) }

// Replicas returns the outgoing streams, indexed like m.Nodes.
func (c *Replicator) Replicas(m *ring.Map) []Replica {
	list := make([]Replica, len(m.Nodes))
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range m.Nodes {
		if f := c.mu.feeds[m.Nodes[i].ID]; f != nil {
			list[i] = f.sender
		}
	}
	return list
}

// Map returns the map that effects are routed by, or nil, and this node's index in it.
func (c *Replicator) Map() (m *ring.Map, self ring.Index) {
	if o := c.out.Load(); o != nil {
		return o.m, o.self
	}
	return nil, ring.None
}

// Primary returns a predicate for this node's primary slots in the current [Replicator.Map].
func (c *Replicator) Primary() func(slot uint16) bool {
	m, self := c.Map()
	return func(slot uint16) bool { return self != ring.None && m.Slots[slot].Primary == self }
}

type ownSlots struct {
	by    *outgoing
	slots ring.SlotSet
}

// PrimarySlots returns a copy of the set of this node's primary slots.
func (c *Replicator) Own() *ring.SlotSet {
	o := c.out.Load()
	if now := c.own.Load(); now != nil && now.by == o {
		own := now.slots
		return &own
	}
	own := new(ring.SlotSet)
	if o != nil {
		for slot, term := range o.term {
			if term != 0 {
				own.Add(uint16(slot))
			}
		}
	}
	c.own.Store(&ownSlots{o, *own})
	return own
}
