package controller

import (
	"slices"

	"github.com/ringcache/ringcache/ring"
)

// A stale copy is that of a replica which is listed, but out of sync, such as a deposed primary. It may lack
// acknowledged writes, so the controller never promotes it. If all members of a slot are lost, an operator can roll the
// slot back to its newest stale copy, instead of emptying it. One change marks that copy as in sync, and the next one
// of the batch promotes it.

// SlotPositions is what one process holds, in memory or in the journal that it has loaded.
type SlotPositions struct {
	Incarnation uint64 `json:"incarnation"`
	Loading     bool   `json:"loading,omitempty"` // Slots is not known yet
	Slots       []byte `json:"slots,omitempty"`   // encoded like Offer.Slots
}

// staleCopies reads the positions of nodes by their index, in ascending order of slots. nil stands for a node that is
// alive, but whose positions are not known.
type staleCopies []*offerReader

// ReadStaleCopies returns the copies of the live processes, whose incarnations alive has.
func ReadStaleCopies(m *ring.Map, alive map[ring.NodeID]uint64, positions map[ring.NodeID]SlotPositions) staleCopies {
	copies := make(staleCopies, len(m.Nodes))
	for i := range m.Nodes {
		incarnation, isAlive := alive[m.Nodes[i].ID]
		switch has, answered := positions[m.Nodes[i].ID]; {
		case !isAlive:
			copies[i] = &offerReader{}
		case answered && !has.Loading && has.Incarnation == incarnation:
			copies[i] = &offerReader{rest: has.Slots}
		}
	}
	return copies
}

// newest returns the newest stale copy of slot i, if any, and the out-of-sync replicas whose position is not known.
func (c staleCopies) newest(i int, slot *ring.Slot) (best candidate, unknown replicaSet) {
	unknown = noReplicas
	for _, r := range slot.Copies() {
		switch {
		case slot.IsInSync(r):
		case c[r] == nil:
			unknown.add(r)
		case c[r].at(i).Seq > 0 && usable(slot, c[r].at(i)): // a replica that has never been synced is at 0
			best.consider(r, c[r].at(i))
		}
	}
	return best, unknown
}

// OutOfSyncNodes returns the nodes that may have stale copies.
func OutOfSyncNodes(m *ring.Map) (ids []ring.NodeID) {
	found := make([]bool, len(m.Nodes))
	for i := range m.Slots {
		for _, r := range m.Slots[i].Copies() {
			if !found[r] && !m.Slots[i].IsInSync(r) {
				found[r], ids = true, append(ids, m.ID(r))
			}
		}
	}
	return ids
}

// holdForStaleCopies delays the admission of a node until it has loaded its journal, if that may have a stale copy of a
// slot without a live member. A node that is admitted earlier discards its journal.
func (p *pass) holdForStaleCopies() {
	loading := func(f *nodeFacts) bool { return f.restoring && f.report.Journal.State == JournalLoading }
	var buf [ring.MaxReplicas + 1]ring.Index
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		for _, r := range slot.Copies() {
			if !loading(&p.nodes[r]) || p.restore.held[r] {
				continue
			}
			p.restore.held[r] = !p.anyOutlived(members(slot, &buf), p.nodes[r].firstSeen)
		}
	}
}

// endangerStaleCopies returns, by node index, the primaries whose admission would erase the last copy of a slot: all
// members have restarted without their journals, and a running node may have a stale copy. A missing journal then
// counts as a damaged one. Nodes that do not run set their journals aside; see withEmptiedRecorded.
func (p *pass) endangerStaleCopies() []bool {
	primaries := make([]bool, len(p.nodes))
	if !p.appendOnly() && !p.AutoRecover {
		return primaries
	}
	var buf [ring.MaxReplicas + 1]ring.Index
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		mayHaveKeys := func(r ring.Index) bool {
			f := &p.nodes[r]
			unheard := f.report == noReport && f.state != StateDown
			return unheard || !f.restarted && f.report.NonEmpty.Has(uint16(i))
		}
		if slot.Primary != ring.None && p.allLostData(members(slot, &buf)) && slices.ContainsFunc(slot.Copies(), mayHaveKeys) {
			primaries[slot.Primary] = true
		}
	}
	return primaries
}

func (p *pass) allLostData(set []ring.Index) bool {
	return !slices.ContainsFunc(set, func(m ring.Index) bool { return !p.nodes[m].lostData() })
}

// ChooseRecovery returns the result of recoverSlots with its alternative, or only the alternative if plan names it.
// There is none if positions is nil.
func ChooseRecovery(s State, plan string, positions map[ring.NodeID]SlotPositions) (r Recovery, changes []ring.Change, resets int, err error) {
	if positions == nil {
		return s.recoverSlots()
	}
	stale, changes, resets, err := s.recoverSlotsWithStale(positions)
	if err != nil || plan == stale.Plan && stale.Stale > 0 {
		return stale, changes, resets, err
	}
	if r, changes, resets, err = s.recoverSlots(); plan == "" {
		r.WithStale = &stale
	}
	return r, changes, resets, err
}

// recoverSlotsWithStale is like recoverSlots, but rolls slots back to stale copies where those are the newest.
func (s State) recoverSlotsWithStale(positions map[ring.NodeID]SlotPositions) (r Recovery, changes []ring.Change, resets int, err error) {
	alive, facts := map[ring.NodeID]uint64{}, s.newFacts().nodes
	for i := range facts {
		if f, id := &facts[i], s.Map.Nodes[i].ID; f.present && (!f.restarted || f.restoring) {
			alive[id] = s.Nodes[id].Advertised.Incarnation
		}
	}
	return s.recoverSlotsFrom(ReadStaleCopies(s.Map, alive, positions))
}

// preferStale revises the verdict on a slot without a good copy, if an operator has asked for stale copies.
func (p *pass) preferStale(w *waitingSlot, slot *ring.Slot, set []ring.Index) {
	if p.restore.stale == nil || w.verdict != verdictLost && w.verdict != verdictSalvaged {
		return
	}
	best, unknown := p.restore.stale.newest(int(w.slot), slot)
	if w.verdict == verdictSalvaged {
		best.consider(w.step.primary, p.nodes[w.step.primary].offer.at(int(w.slot)))
	}
	switch {
	case unknown.len() > 0:
		w.verdict = verdictPending
	case !best.Whole:
		// The slot may never have had keys. It joins its neighbours, which keeps the map from fragmenting.
		if k := slices.IndexFunc(slot.Copies(), p.leasedAfterBatch); k >= 0 {
			w.step = restartEmpty(slot, slot.Copies()[k])
		}
	case slices.Contains(set, best.node):
	case !p.leasedAfterBatch(best.node):
		w.verdict = verdictPending
	default:
		w.verdict, w.step, w.stale = verdictSalvaged, p.restoreFrom(w.slot, slot, set, best, false), true
	}
}

func (p *pass) leasedAfterBatch(r ring.Index) bool {
	return p.nodes[r].healthy || p.nodes[r].offer != nil
}

// admitStale returns the changes that must precede the promotions of stale copies, and the number of their slots.
func (p *pass) admitStale() (changes []ring.Change, slots int) {
	var steps stepGroups
	for k := range p.restore.waiting {
		if w := &p.restore.waiting[k]; w.stale {
			step := newStep(&p.Map.Slots[w.slot])
			step.markInSync.add(w.step.primary)
			steps.add(step, w.slot)
			slots++
		}
	}
	return p.setSlots(&steps), slots
}

// AdmitStaleSurvivors is admitStale for a cluster without a quorum. It covers the slots that restart empty in next, the
// result of ReduceToSurvivors. Journals that are not loaded yet are admitted too, and the new cluster compares them.
func AdmitStaleSurvivors(m, next *ring.Map, copies staleCopies) (changes []ring.Change, slots []ring.SlotRange) {
	var steps stepGroups
	for i := range m.Slots {
		if lost := next.Slots[i].Fresh && next.Slots[i].Epoch == next.Epoch; !lost {
			continue
		}
		step := newStep(&m.Slots[i])
		var best candidate
		if best, step.markInSync = copies.newest(i, &m.Slots[i]); best.Whole {
			step.markInSync.add(best.node)
		}
		if step.markInSync.len() > 0 {
			steps.add(step, uint16(i))
			slots = appendSlot(slots, uint16(i))
		}
	}
	return (&pass{State: &State{Map: m}}).setSlots(&steps), slots
}
