package ownership

import (
	"iter"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
)

// handoffs tracks the slots that this node is handing off. When the cluster map names a next primary for a slot, all
// event loops hold its requests until the handoff is decided. A released slot is not served again unless a later map
// cancels the handoff. A refused slot (it has keys that the next primary lacks) is served as before. The decision is
// made after all loops have applied that map, so none can write to a released slot.
type handoffs struct {
	state [ring.Slots]atomic.Uint32 // a decision
	epoch uint64                    // of the last map; only ApplyMap uses epoch and open
	open  []uint16                  // this node's slots in handoff under that map
}

type decision = uint32

const (
	undecided decision = iota
	refused
	released
)

func (h *handoffs) refused(slot uint16) bool { return h.state[slot].Load() == refused }

// ApplyMap switches the node to a new cluster map. Calls must be in order, not concurrent, and not on an event loop.
// Maps may be skipped, so a handoff may have been cancelled and restarted unnoticed, and the slot served in between.
// Every open handoff is therefore decided again for each map.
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
	quietEvery = time.Millisecond
	// quiesceBatchDelay is how long quiesced slots wait for the others before they are reported. Each report may change
	// the cluster map, which delays the remaining slots.
	quietGather = 10 * time.Millisecond
)

// quiesce releases slots that no longer take writes. For each slot it first waits until:
//   - the replicas have all writes and the replies are sent, or a replication barrier would treat the slot as lost;
//   - its transactions have ended;
//   - published messages have arrived, or those of the next primary could overtake them.
//
// It returns early if a newer cluster map replaces m.
func (n *Manager) quiesce(m *ring.Map, slots []uint16) {
	tick := time.NewTicker(quietEvery)
	defer tick.Stop()
	began := clock.Mono()
	n.Copies.SettleDrops(slots)
	taken := n.takenOf(slices.Values(slots))
	arrived := n.sent()
	var free, kept, ending []uint16
	for n.Cluster.Map() == m {
		if still := n.takenOf(taken.All()); *still != *taken { // a transaction publishes when it ends
			taken, arrived = still, n.sent()
		}
		rest := slots[:0]
		gated, sending := n.gatedSlots(), !arrived()
		for _, slot := range slots {
			copied := m.Slots[slot].IsInSync(m.Slots[slot].Next)
			switch {
			case sending || gated.Has(slot) || !n.Copies.Quiet(slot) || taken.Has(slot) || n.isTaken(slot):
				rest = append(rest, slot)
			case !copied && n.Keyspace.SlotKeys(slot) > 0: // written by a transaction that had locked it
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

// reportHandoffs tells the leader which slots are released and which are refused. It withholds and returns released
// slots whose replicas lag: until the release, transactions could append to the replication stream (for example to
// forget an outcome), and the next primary needs those entries.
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

// hasTransactions reports whether a distributed transaction has locked slot, or has left a record there that others may
// query. A new primary that was not a replica could not answer such a query.
func (n *Manager) hasTransactions(slot uint16) bool {
	n.Keyspace.LockSlot(slot)
	defer n.Keyspace.UnlockSlot(slot)
	return n.Keyspace.IsTxnLocked(slot) || !n.Copies.Plain(slot)
}

// isLocked reports whether a distributed transaction has locked slot.
func (n *Manager) isTaken(slot uint16) bool {
	n.Keyspace.LockSlot(slot)
	defer n.Keyspace.UnlockSlot(slot)
	return n.Keyspace.IsTxnLocked(slot)
}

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

func (n *Manager) release(slots []uint16) {
	if n.Released != nil && len(slots) > 0 {
		n.Released(slots)
	}
}

// unackedSlots returns the slots with a reply at a replication barrier, over all event loops.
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

// reroute makes the event loops serve the slots that were waiting for their replication streams.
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
