package ownership

import (
	"iter"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
)

// handoffs is this node's part in giving slots away. A slot whose map entry names a next primary is held by every loop until
// it is decided: released (it was empty; it is not served here again unless a later map takes the next primary back), or
// refused (keys had arrived meanwhile: it goes on being served). The decision is made once all loops run by that map, so
// none of them can write to a released slot.
type handoffs struct {
	state [ring.Slots]atomic.Uint32 // a decision
	epoch uint64                    // of the last map; Follow's own, as open
	open  []uint16                  // slots of this node that were in handoff by it
}

type decision = uint32

const (
	undecided decision = iota
	refused
	released
)

func (h *handoffs) refused(slot uint16) bool { return h.state[slot].Load() == refused }

// Follow has the node go by a map; the cluster calls it in order, never concurrently, and off the loops. Maps may be skipped, so a
// handoff may have been called off and begun anew unseen, and the slot served meanwhile by loops that saw more: each is decided
// by each map in which it is open, whatever was decided before.
func (n *Manager) Follow(m *ring.Map) {
	self := m.IndexOf(n.Self)
	changed, _ := m.Since(n.handoff.epoch)
	n.Usage.Follow(m, self, changed)
	look := *changed
	for _, slot := range n.handoff.open {
		look.Add(slot)
	}
	var open []uint16
	for slot := range look.All() {
		e := &m.Slots[slot]
		if self != ring.None && e.Primary == self && e.Next != ring.None {
			open = append(open, slot)
		}
		if st := &n.handoff.state[slot]; st.Load() != undecided {
			st.Store(undecided)
		}
	}
	n.handoff.epoch, n.handoff.open = m.Epoch, open
	n.Barrier()
	n.Copies.SetMap(m)
	n.reroute()
	var busy, free, kept []uint16
	gated, taken, sending := new(ring.SlotSet), new(ring.SlotSet), false
	if len(open) > 0 {
		gated, taken = n.gatedSlots(), n.takenOf(slices.Values(open))
		sending = !n.sent()()
	}
	for _, slot := range open {
		st := &n.handoff.state[slot]
		empty := n.Keyspace.SlotKeys(slot) == 0
		switch e := &m.Slots[slot]; {
		case e.IsInSync(e.Next), taken.Has(slot), n.isTaken(slot), empty && (sending || gated.Has(slot) || n.hasTransactions(slot)):
			busy = append(busy, slot)
		case empty:
			st.Store(released)
			free = append(free, slot)
		default:
			st.Store(refused)
			kept = append(kept, slot)
		}
	}
	if len(free)+len(kept) > 0 {
		n.release(free)
		n.Cluster.Answer(m.Epoch, free, kept)
	}
	if len(open) > 0 {
		n.WakeAll()
	}
	if len(busy) > 0 {
		n.Go(func() { n.quiesce(m, busy) })
	}
	n.drops.by.Store(m)
}

const (
	// quietEvery is how often slots in handoff are looked at, until their replicas have acknowledged everything.
	quietEvery = time.Millisecond
	// quietGather is how long those that are ready wait for the rest: each answer to the leader may be a change of the map, for which the rest waits longer.
	quietGather = 10 * time.Millisecond
)

// quiesce releases the slots, which nobody writes to any more, as their replicas have all that was written, clients the replies, and transactions their end: once
// another node is primary, a gate that still holds some would have to take the slot for lost. It ends with the map, whose successor
// says which handoffs are open. The messages of their channels must have arrived as well, or those of the next primary could pass them.
func (n *Manager) quiesce(m *ring.Map, slots []uint16) {
	tick := time.NewTicker(quietEvery)
	defer tick.Stop()
	began := clock.Mono()
	n.Copies.SettleDrops(slots)
	taken := n.takenOf(slices.Values(slots))
	arrived := n.sent()
	var free, kept, ending []uint16
	for n.Cluster.Map() == m {
		if still := n.takenOf(taken.All()); *still != *taken { // a transaction publishes at its end
			taken, arrived = still, n.sent()
		}
		rest := slots[:0]
		gated, sending := n.gatedSlots(), !arrived()
		for _, slot := range slots {
			copied := m.Slots[slot].IsInSync(m.Slots[slot].Next)
			switch {
			case sending || gated.Has(slot) || !n.Copies.Quiet(slot) || taken.Has(slot) || n.isTaken(slot):
				rest = append(rest, slot)
			case !copied && n.Keyspace.SlotKeys(slot) > 0: // by a transaction that had it
				n.handoff.state[slot].Store(refused)
				kept = append(kept, slot)
			case !copied && n.hasTransactions(slot):
				rest = append(rest, slot)
			default:
				n.handoff.state[slot].Store(released)
				free = append(free, slot)
			}
		}
		slots = rest
		if len(slots) == 0 || clock.Mono()-began >= quietGather {
			n.release(free)
			ending = n.answer(m, append(ending, free...), kept)
			free, kept = nil, nil
		}
		if len(slots)+len(ending) == 0 {
			return
		}
		select {
		case <-n.Context.Done():
			return
		case <-tick.C:
		}
	}
}

// answer tells the leader which slots are released, and which are refused. Until a slot was released, transactions could add entries to its stream, for instance to forget an
// outcome. Without these, the next primary would have another copy than this node. So answer returns the slots whose replicas lack something, and says nothing of them yet.
func (n *Manager) answer(m *ring.Map, free, kept []uint16) (later []uint16) {
	var now []uint16
	for _, slot := range free {
		if n.Copies.Quiet(slot) {
			now = append(now, slot)
		} else {
			later = append(later, slot)
		}
	}
	if len(now)+len(kept) > 0 {
		n.Cluster.Answer(m.Epoch, now, kept)
	}
	if len(kept) > 0 {
		n.WakeAll()
	}
	return later
}

// hasTransactions reports whether a transaction over several nodes has a slot, or somebody may ask what became of one. A node that gets the slot without a copy could not tell.
func (n *Manager) hasTransactions(slot uint16) bool {
	n.Keyspace.LockSlot(slot)
	defer n.Keyspace.UnlockSlot(slot)
	return n.Keyspace.IsTaken(slot) || !n.Copies.Plain(slot)
}

// isTaken reports whether a transaction over several nodes has a slot.
func (n *Manager) isTaken(slot uint16) bool {
	n.Keyspace.LockSlot(slot)
	defer n.Keyspace.UnlockSlot(slot)
	return n.Keyspace.IsTaken(slot)
}

// takenOf returns those of some slots that transactions have.
func (n *Manager) takenOf(slots iter.Seq[uint16]) *ring.SlotSet {
	taken := new(ring.SlotSet)
	for slot := range slots {
		taken.Set(slot, n.isTaken(slot))
	}
	return taken
}

// sent returns a function that reports whether other nodes have all that this node has published so far.
func (n *Manager) sent() (arrived func() bool) {
	if n.Sent == nil {
		return func() bool { return true }
	}
	return n.Sent()
}

// release tells transactions of slots that this node has released.
func (n *Manager) release(slots []uint16) {
	if n.Released != nil && len(slots) > 0 {
		n.Released(slots)
	}
}

// gatedSlots answers the slots of whose commands a reply waits in a gate.
func (n *Manager) gatedSlots() *ring.SlotSet {
	of := make(chan *ring.SlotSet, len(n.loops))
	for _, l := range n.loops {
		if !n.post(l, func() { of <- l.rest.GatedSlots() }) {
			break
		}
	}
	all := new(ring.SlotSet)
	for range n.loops {
		select {
		case set := <-of:
			all.AddAll(set)
		case <-n.Context.Done():
			return all
		}
	}
	return all
}

// reroute has the loops serve what they held until the streams were settled.
func (n *Manager) reroute() {
	for _, l := range n.loops {
		n.post(l, func() {
			if !l.Settled() {
				l.rest.Follow(l.Map)
			}
			l.copies.GoOn()
		})
	}
}
