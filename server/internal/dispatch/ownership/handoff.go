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
	state [ring.Slots]atomic.Uint32 // undecided, refused or released
	epoch uint64                    // epoch of the last applied map; only ApplyMap uses epoch and open
	open  []uint16                  // this node's slots in handoff under that map
}

const (
	undecided = iota
	refused
	released
)

func (h *handoffs) refused(slot uint16) bool { return h.state[slot].Load() == refused }

// ApplyMap switches the node to a new cluster map. Calls must be in order, not concurrent, and not on an event loop.
// Maps may be skipped, so a handoff may have been cancelled and restarted unnoticed, and the slot served in between.
// Every open handoff is therefore decided again for each map.
func (mgr *Manager) ApplyMap(m *ring.Map) {
	self := m.IndexOf(mgr.Self)
	changed, _ := m.Since(mgr.handoff.epoch)
	mgr.Stats.ApplyMap(m, self, changed)
	check := *changed
	for _, slot := range mgr.handoff.open {
		check.Add(slot)
	}
	var open []uint16
	for slot := range check.All() {
		e := &m.Slots[slot]
		if self != ring.None && e.Primary == self && e.Next != ring.None {
			open = append(open, slot)
		}
		if st := &mgr.handoff.state[slot]; st.Load() != undecided {
			st.Store(undecided)
		}
	}
	mgr.handoff.epoch, mgr.handoff.open = m.Epoch, open
	mgr.SyncLoops()
	mgr.Replicator.SetMap(m)
	mgr.reroute()
	var busy, free, kept []uint16
	unacked, locked, sending := new(ring.SlotSet), new(ring.SlotSet), false
	if len(open) > 0 {
		unacked, locked = mgr.unackedSlots(), mgr.lockedSlots(slices.Values(open))
		sending = !mgr.EventsDelivered()()
	}
	for _, slot := range open {
		st := &mgr.handoff.state[slot]
		empty := mgr.Keyspace.SlotKeys(slot) == 0
		inFlight := func() bool { return sending || unacked.Has(slot) || mgr.hasTransactions(slot) }
		switch e := &m.Slots[slot]; {
		case e.IsInSync(e.Next), locked.Has(slot), mgr.isLocked(slot):
			busy = append(busy, slot)
		case empty && inFlight():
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
		mgr.release(free)
		mgr.Cluster.ReplyToHandoffs(m.Epoch, free, kept)
	}
	if len(open) > 0 {
		mgr.WakeAll()
	}
	if len(busy) > 0 {
		mgr.Go(func() { mgr.quiesce(m, busy) })
	}
	mgr.drops.applied.Store(m)
}

const (
	quiescePollInterval = time.Millisecond
	// quiesceBatchDelay is how long quiesced slots wait for the others before they are reported. Each report may change
	// the cluster map, which delays the remaining slots.
	quiesceBatchDelay = 10 * time.Millisecond
)

// quiesce releases slots that no longer take writes. For each slot it first waits until:
//   - the replicas have all writes and the replies are sent, or a replication barrier would treat the slot as lost;
//   - its transactions have ended;
//   - published messages have arrived, or those of the next primary could overtake them.
//
// It returns early if a newer cluster map replaces m.
func (mgr *Manager) quiesce(m *ring.Map, slots []uint16) {
	tick := time.NewTicker(quiescePollInterval)
	defer tick.Stop()
	began := clock.Mono()
	mgr.Replicator.WaitForDrops(slots)
	locked := mgr.lockedSlots(slices.Values(slots))
	arrived := mgr.EventsDelivered()
	var free, kept, unreported []uint16
	for mgr.Cluster.Map() == m {
		if still := mgr.lockedSlots(locked.All()); *still != *locked { // an ended transaction may have published
			locked, arrived = still, mgr.EventsDelivered()
		}
		rest := slots[:0]
		unacked, sending := mgr.unackedSlots(), !arrived()
		for _, slot := range slots {
			inSync := m.Slots[slot].IsInSync(m.Slots[slot].Next)
			inFlight := sending || unacked.Has(slot) || !mgr.Replicator.Quiescent(slot)
			switch {
			case inFlight || locked.Has(slot) || mgr.isLocked(slot):
				rest = append(rest, slot)
			case !inSync && mgr.Keyspace.SlotKeys(slot) > 0: // a transaction added keys that the next primary lacks
				mgr.handoff.state[slot].Store(refused)
				kept = append(kept, slot)
			case !inSync && mgr.hasTransactions(slot):
				rest = append(rest, slot)
			default:
				mgr.handoff.state[slot].Store(released)
				free = append(free, slot)
			}
		}
		slots = rest
		if len(slots) == 0 || clock.Mono()-began >= quiesceBatchDelay {
			mgr.release(free)
			unreported = mgr.reportHandoffs(m, append(unreported, free...), kept)
			free, kept = nil, nil
		}
		if len(slots)+len(unreported) == 0 {
			return
		}
		select {
		case <-mgr.Context.Done():
			return
		case <-tick.C:
		}
	}
}

// reportHandoffs tells the leader which slots are released and which are refused. It withholds and returns released
// slots whose replicas lag: until the release, transactions could append to the replication stream (for example to
// forget an outcome), and the next primary needs those entries.
func (mgr *Manager) reportHandoffs(m *ring.Map, free, kept []uint16) (later []uint16) {
	var now []uint16
	for _, slot := range free {
		if mgr.Replicator.Quiescent(slot) {
			now = append(now, slot)
		} else {
			later = append(later, slot)
		}
	}
	if len(now)+len(kept) > 0 {
		mgr.Cluster.ReplyToHandoffs(m.Epoch, now, kept)
	}
	if len(kept) > 0 {
		mgr.WakeAll()
	}
	return later
}

// hasTransactions reports whether a distributed transaction has locked slot, or has left a record there that others may
// query. A new primary that was not a replica could not answer such a query.
func (mgr *Manager) hasTransactions(slot uint16) bool {
	mgr.Keyspace.LockSlot(slot)
	defer mgr.Keyspace.UnlockSlot(slot)
	return mgr.Keyspace.IsTxnLocked(slot) || !mgr.Replicator.NoTxnState(slot)
}

// isLocked reports whether a distributed transaction has locked slot, or its channels.
func (mgr *Manager) isLocked(slot uint16) bool {
	mgr.Keyspace.LockSlot(slot)
	defer mgr.Keyspace.UnlockSlot(slot)
	return mgr.Keyspace.IsTxnLocked(slot) || mgr.Keyspace.ChannelsLocked(slot)
}

func (mgr *Manager) lockedSlots(slots iter.Seq[uint16]) *ring.SlotSet {
	locked := new(ring.SlotSet)
	for slot := range slots {
		locked.Set(slot, mgr.isLocked(slot))
	}
	return locked
}

func (mgr *Manager) release(slots []uint16) {
	if len(slots) > 0 {
		mgr.OnRelease(slots)
	}
}

// unackedSlots returns the slots with a reply at a replication barrier, over all event loops.
func (mgr *Manager) unackedSlots() *ring.SlotSet {
	of := make(chan *ring.SlotSet, len(mgr.loops))
	mgr.onLoops(func(l LoopHooks) { of <- l.UnackedSlots() })
	all := new(ring.SlotSet)
	for range len(of) {
		all.AddAll(<-of)
	}
	return all
}

// reroute makes the event loops serve the slots that were waiting for their replication streams.
func (mgr *Manager) reroute() {
	for _, l := range mgr.loops {
		mgr.post(l, func() {
			if !l.Settled() {
				l.hooks.ApplyMap(l.Map)
			}
			l.repl.Resume()
		})
	}
}
