package replicator

import (
	"slices"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
)

// maxSets is how many combinations of replicas are kept from map to map; beyond, those in use are collected anew.
const maxSets = 4096

// outgoing says where effects go by one map.
type outgoing struct {
	m    *ring.Map
	self ring.Index
	sets [][]*feed          // sets[0] is all streams, sets[1] none, then each combination of replicas that a slot of this node has
	of   [ring.Slots]uint16 // by slot: place in sets
	term [ring.Slots]uint64 // by slot: its term where this node is primary, else 0; every write reads it, and the map is four times as large

	places map[[ring.MaxReplicas]ring.Index]uint16 // of combinations in sets; SetMap's own, handed on
}

// next is where effects go by m, but for the slots that it answers: all, or those that have changed since o.
func (o *outgoing) next(m *ring.Map, self ring.Index) (n *outgoing, changed *ring.SlotSet, sameNodes bool) {
	if o != nil {
		changed, sameNodes = m.Since(o.m.Epoch)
	}
	if !sameNodes || len(o.sets) > maxSets {
		return &outgoing{m: m, self: self, sets: make([][]*feed, 2), places: map[[ring.MaxReplicas]ring.Index]uint16{}}, ring.EverySlot(), sameNodes
	}
	n = new(outgoing)
	*n = *o
	n.m, n.sets = m, slices.Clone(o.sets) // who still goes by o reads these
	return n, changed, true
}

// SetMap follows the map. When it returns, loops may serve the slots that this node has gained by m.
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
		// What the map says is of an earlier process. It may be old, and copies that it takes for incomplete be complete since: streams
		// would begin full syncs of nothing over them.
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
	// Effects go by m before a stream attaches a slot by it: else one that comes between would be counted, and sent to nobody.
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

// Settled answers the epoch of the last map that SetMap is through with.
func (c *Replicator) Settled() uint64 { return c.epoch.Load() }

// begin empties the slots that this node has been given anew since their data were lost, whatever it has of them.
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

// connect makes the streams that a map needs, has every loop know them, and ends those to nodes that have left.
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
		c.lookUp() // before a claim of theirs can be made: replies wait for them from then on
	}
	for _, f := range ended {
		f.sender.SetMap(o.m) // nobody waits for the node any more: it may have been in sync until now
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

// lookUp has every loop look up the streams anew.
func (c *Replicator) lookUp() {
	for _, l := range c.loops {
		c.post(l, func() { l.SetMap(l.m) })
	}
	c.node.Barrier()
}

// post hands a function to a loop, and waits while its queue is full. Once the node closes, the function is dropped.
func (c *Replicator) post(l *Loop, fn func()) { l.ev.PostWait(c.node.Context, fn) }

// Replicas answers the streams to the nodes of a map, by place there.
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

// Map answers the newest map that effects go by, and where this node is in it. Before the first one it is nil.
func (c *Replicator) Map() (m *ring.Map, self ring.Index) {
	if o := c.out.Load(); o != nil {
		return o.m, o.self
	}
	return nil, ring.None
}

// Primary tells the slots that this node is primary of by the map that [Replicator.Map] answers now.
func (c *Replicator) Primary() func(slot uint16) bool {
	m, self := c.Map()
	return func(slot uint16) bool { return self != ring.None && m.Slots[slot].Primary == self }
}

// ownSlots are those whose effects this node sends by one map.
type ownSlots struct {
	by    *outgoing
	slots ring.SlotSet
}

// Own is the slots whose effects this node sends.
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
