package controller

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// A restarted node that has found a journal is restoring. The members of a slot are its primary and in-sync replicas,
// and each member's journal has every durable write. So the map says which journals count, and must not forget them:
//   - If a member that still has its memory has been heard from since the restart, the slot fails over as usual.
//   - Otherwise the slot waits, and its restoring members keep their old incarnation, so they get no lease.
//   - Once the members of all waiting slots have offered their copies, or been silent for LostSlotsAfter, one batch
//     gives each slot to its newest good copy in a new term, and raises the incarnations.
//   - A slot without a good copy waits for its silent members without a time limit. If it has none, the batch waits for
//     an operator (State.AcceptLoss).
//
// A slot whose members are all silent waits too, with or without journals, unless silence.go gives it up.

// verdict is what can be done with a waiting slot.
type verdict uint8

const (
	verdictPending  verdict = iota // a member may still make an offer, or return with its memory
	verdictRestore                 // a good copy wins
	verdictReset                   // the slot had just restarted empty, and does so again
	verdictAwait                   // only silent members may have a good copy
	verdictDamaged                 // no member has a good copy
	verdictSalvaged                // with AcceptLoss: a damaged, outdated or stale copy wins
	verdictLost                    // with AcceptLoss, or if it is disposable: the slot restarts empty
)

// waitingSlot is a slot that the usual rules must leave alone.
type waitingSlot struct {
	slot    uint16
	verdict verdict
	step    slotStep // the slot's part of the batch
	brief   bool     // a member with its memory is expected to renew its lease in a moment
	stale   bool     // step promotes a stale copy
}

// restorePlan is the state of all waiting slots.
type restorePlan struct {
	waiting []waitingSlot
	slots   ring.SlotSet // the slots in waiting
	blocked bool         // the batch cannot be committed yet
	stale   staleCopies  // nil unless an operator has asked for them
	// By node index, or nil if no slot waits: the nodes that keep their incarnation, and those that slots wait for.
	held, loading, silent []bool
}

// restoring reports whether the node has restarted and has a journal to offer. No journal counts once the map has
// turned appendonly off: its node could not delete it, and has accepted writes since.
func (s *State) restoring(n *ring.Node) bool {
	r := s.Nodes[n.ID].Report
	if !Restarted(s, n) || r == nil || !r.Journal.State.Restoring() {
		return false
	}
	set, found := s.Map.Setting(AppendOnlySetting)
	return !found || set.Value != ""
}

// anyRestoring reports whether some node is restoring.
func (s *State) anyRestoring() bool {
	return slices.ContainsFunc(s.Map.Nodes, func(n ring.Node) bool { return s.restoring(&n) })
}

// appendOnly reports whether silent nodes may have their slots on disk.
func (s *State) appendOnly() bool {
	if set, found := s.Map.Setting(AppendOnlySetting); found {
		return set.Value != ""
	}
	return s.Flags[AppendOnlySetting] != ""
}

// members returns the slot's primary, followed by its in-sync replicas.
func members(slot *ring.Slot, buf *[ring.MaxReplicas + 1]ring.Index) []ring.Index {
	out := append(buf[:0], slot.Primary)
	for k, r := range slot.Copies() {
		if slot.InSync>>k&1 == 1 {
			out = append(out, r)
		}
	}
	return out
}

// planRestore finds and judges the waiting slots. It must be called at most once per pass.
func (p *pass) planRestore() {
	mayWait := func(r ring.Index) bool {
		return p.nodes[r].restoring || p.nodes[r].failing && p.counts[r].Primaries > 0
	}
	if !p.anyNode(mayWait) {
		return
	}
	plan, n := &p.restore, len(p.nodes)
	plan.held, plan.loading, plan.silent = make([]bool, n), make([]bool, n), make([]bool, n)
	needsConsent := p.endangerStaleCopies()
	var buf [ring.MaxReplicas + 1]ring.Index
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		if slot.Primary == ring.None {
			continue
		}
		w, set := waitingSlot{slot: uint16(i), step: newStep(slot)}, members(slot, &buf)
		switch {
		case p.needsJournal(set):
			p.judge(&w, slot, set)
		case p.stranded(set):
			p.judgeStranded(&w, slot, set)
		case needsConsent[slot.Primary] && p.allLostData(set):
			if w.verdict = verdictDamaged; p.AcceptLoss {
				w.verdict, w.step = verdictLost, restartEmpty(slot, slot.Primary)
			}
		default:
			continue
		}
		p.preferStale(&w, slot, set)
		plan.waiting = append(plan.waiting, w)
		plan.slots.Add(w.slot)
		plan.blocked = plan.blocked || w.verdict == verdictPending || w.verdict == verdictDamaged
	}
	for k := range plan.waiting {
		w := &plan.waiting[k]
		slot := &p.Map.Slots[w.slot]
		if plan.blocked {
			w.step = p.keepMembers(slot, members(slot, &buf), func(f *nodeFacts) bool { return !f.restarted || f.restoring })
		} else if w.verdict != verdictAwait {
			continue
		}
		for _, m := range members(slot, &buf) {
			leaves := w.step.markOutOfSync.has(m) || m == slot.Primary && w.step.primary != ring.None && !w.step.markInSync.has(m)
			plan.held[m] = plan.held[m] || p.nodes[m].restarted && !leaves
		}
	}
	p.holdForStaleCopies()
	p.holdForBacklogs()
}

// needsJournal reports whether a member is restoring, and no member is known to have outlived its old process. A member
// that was last heard from before the restart may have lost power at the same moment.
func (p *pass) needsJournal(set []ring.Index) bool {
	restoring, since := false, time.Duration(0)
	for _, m := range set {
		if f := &p.nodes[m]; f.restoring {
			restoring, since = true, max(since, f.firstSeen)
		}
	}
	return restoring && !p.anyOutlived(set, since)
}

// anyOutlived reports whether a node in set has its memory, and has been heard from after the Mono time since.
func (p *pass) anyOutlived(set []ring.Index, since time.Duration) bool {
	return slices.ContainsFunc(set, func(m ring.Index) bool {
		f := &p.nodes[m]
		return !f.restarted && f.present && f.lastSeen > since
	})
}

// stranded reports whether the primary is down, and no replica can succeed it.
func (p *pass) stranded(set []ring.Index) bool {
	if primary := &p.nodes[set[0]]; !primary.failing || primary.restarted {
		return false
	}
	return !slices.ContainsFunc(set[1:], func(m ring.Index) bool {
		f := &p.nodes[m]
		return !f.restarted && f.state != StateDown && (!f.journalFailed || f.onlyFull())
	})
}

// givenUp reports whether the batch may go ahead without the silent node m.
func (p *pass) givenUp(m ring.Index) bool {
	f := &p.nodes[m]
	return f.state == StateDown && p.MayPromote(p.Map.ID(m)) && (p.AcceptLoss || p.LostSlotsAfter >= 0 && p.Now-f.lastSeen > p.LostSlotsAfter)
}

// candidate is the newest copy of a slot so far. Its node is valid if the copy is whole.
type candidate struct {
	node ring.Index
	SlotOffer
}

// consider keeps the earlier copy on a tie, which is the primary's.
func (c *candidate) consider(node ring.Index, o SlotOffer) {
	if !c.Whole || cmp.Or(cmp.Compare(o.Term, c.Term), cmp.Compare(o.Seq, c.Seq)) > 0 {
		*c = candidate{node, o}
	}
}

// usable reports whether a copy is whole, and does not predate the slot's last reset.
func usable(slot *ring.Slot, o SlotOffer) bool {
	return o.Whole && (!slot.Fresh || o.Term >= slot.Epoch)
}

// judge fills in the verdict and the step of a slot that has a restoring member.
func (p *pass) judge(w *waitingSlot, slot *ring.Slot, set []ring.Index) {
	var good, doubtful candidate
	pending, silent, unwritten := false, false, ring.None
	for _, m := range set {
		switch f := &p.nodes[m]; {
		case f.lostData():
		case p.givenUp(m):
			silent, p.restore.silent[m] = true, true
		case f.offer == nil:
			pending = true
			if !f.state.Serving() {
				p.restore.silent[m] = true
			} else if f.restoring {
				p.restore.loading[m] = true
			} else {
				w.brief = true
			}
		default:
			switch o := f.offer.at(int(w.slot)); {
			case usable(slot, o) && f.offerTrusted:
				good.consider(m, o)
			case usable(slot, o):
				doubtful.consider(m, o)
			case slot.Fresh && f.offerTrusted && (o.Whole || m == slot.Primary) && unwritten == ring.None:
				unwritten = m // a member's journal lacks the reset, so no write since then was durable
			}
		}
	}
	switch {
	case pending:
		w.verdict = verdictPending
	case good.Whole:
		w.verdict, w.step = verdictRestore, p.restoreFrom(w.slot, slot, set, good, true)
	case unwritten != ring.None && !doubtful.Whole:
		w.verdict, w.step = verdictReset, restartEmpty(slot, unwritten)
	case p.AcceptLoss && doubtful.Whole:
		w.verdict, w.step = verdictSalvaged, p.restoreFrom(w.slot, slot, set, doubtful, false)
	case p.AcceptLoss:
		p.abandon(w, slot)
	case silent:
		// The rest of the cluster goes on. A member with a doubtful copy stays without a lease, which keeps that copy
		// for the operator. It wins no other slot, because its whole journal is doubtful.
		w.verdict = verdictAwait
		w.step = p.keepMembers(slot, set, func(f *nodeFacts) bool {
			if f.offer != nil {
				return usable(slot, f.offer.at(int(w.slot)))
			}
			return !f.restarted || f.restoring
		})
		if p.nodes[slot.Primary].offer != nil && w.step.primary == ring.None {
			// Placement waits while a live primary has no lease, so a silent member takes that role.
			w.step.primary = set[slices.IndexFunc(set, func(m ring.Index) bool { return p.restore.silent[m] })]
			w.step.add.add(slot.Primary)
			w.step.markInSync.add(slot.Primary)
		}
	default:
		w.verdict = verdictDamaged
	}
}

// judgeStranded is judge for a slot that waits for a silent primary. It never holds up the batch.
func (p *pass) judgeStranded(w *waitingSlot, slot *ring.Slot, set []ring.Index) {
	survivor := ring.None // has the slot in memory, but its journal has failed
	for _, m := range set {
		if f := &p.nodes[m]; f.journalFailed {
			survivor = m
		} else if !f.restarted {
			p.restore.silent[m] = true
		}
	}
	p.excludeRestarted(slot, &w.step)
	switch {
	case !p.AcceptLoss && !p.mayEmpty(int(w.slot), slot):
		w.verdict = verdictAwait
	case survivor != ring.None:
		w.verdict, w.step.primary = verdictRestore, survivor
		p.keepDeposed(slot, &w.step)
	default:
		p.abandon(w, slot)
	}
}

// keepMembers returns the step that leaves a waiting slot with the members that match keep, or else with its primary.
// If the primary does not match, another member is promoted in advance, preferably a silent one.
func (p *pass) keepMembers(slot *ring.Slot, set []ring.Index, keep func(*nodeFacts) bool) slotStep {
	step, replace := newStep(slot), !keep(&p.nodes[slot.Primary])
	for _, m := range set[1:] {
		switch f := &p.nodes[m]; {
		case !keep(f):
			step.markOutOfSync.add(m)
		case replace && (step.primary == ring.None || f.offer == nil):
			step.primary = m
		}
	}
	step.clearNext = slot.Next != ring.None && (p.nodes[slot.Next].restarted || p.nodes[slot.Primary].restarted)
	return step
}

// restoreFrom returns the step that starts a new term on the winner. If the winner's copy is good, the members with an
// equal good copy stay in sync.
func (p *pass) restoreFrom(i uint16, slot *ring.Slot, set []ring.Index, winner candidate, good bool) slotStep {
	step := newStep(slot)
	step.primary = winner.node
	p.keepDeposed(slot, &step)
	for _, m := range set {
		f := &p.nodes[m]
		equal := good && f.offer != nil && f.offerTrusted && f.offer.at(int(i)) == winner.SlotOffer
		switch {
		case m == winner.node:
		case m == slot.Primary && equal:
			step.add.add(m)
			step.markInSync.add(m)
		case m != slot.Primary && !equal:
			step.markOutOfSync.add(m)
		}
	}
	return step
}

// abandon restarts a slot empty on a node that will have a lease after the batch.
func (p *pass) abandon(w *waitingSlot, slot *ring.Slot) {
	to := p.lightest(int(w.slot), p.leasedAfterBatch)
	if to == ring.None {
		w.verdict = verdictPending
		return
	}
	p.counts[to].Primaries++
	w.verdict, w.step = verdictLost, restartEmpty(slot, to)
}

// restartEmpty returns the step that discards a slot's data and makes to its primary.
func restartEmpty(slot *ring.Slot, to ring.Index) slotStep {
	step := newStep(slot)
	step.primary, step.force = to, true
	for _, r := range slot.Copies() {
		if r != to {
			step.drop.add(r)
		}
	}
	return step
}

// restoreChanges returns the changes for the waiting slots. resets are those that use Force but lose nothing.
func (p *pass) restoreChanges() (resets, others []ring.Change) {
	var resetSteps, steps stepGroups
	for k := range p.restore.waiting {
		switch w := &p.restore.waiting[k]; {
		case w.step == newStep(&p.Map.Slots[w.slot]):
		case w.verdict == verdictReset && w.step.force:
			resetSteps.add(w.step, w.slot)
		default:
			steps.add(w.step, w.slot)
		}
	}
	others = p.setSlots(&steps)
	if len(p.restore.waiting) > 0 && (p.appendOnly() || p.anyRestoring()) {
		others = append(others, p.recordRollback()...)
	}
	return p.setSlots(&resetSteps), others
}

// readJournal fills in the facts about the journal of node n.
func (f *nodeFacts) readJournal(s *State, n *ring.Node, l *Liveness) {
	if l.Report == nil {
		return
	}
	j := &l.Report.Journal
	f.restoring, f.firstSeen = s.restoring(n), l.FirstRequest
	f.journalFailed = f.present && !f.restarted && j.State == JournalFailed
	f.absent = f.absent || f.journalFailed && j.FailedFor > briefSilence*s.NodeTimeout
	if f.restoring && j.State == JournalLoaded && j.Offer != nil && f.state.Serving() && s.heardRecently(l) {
		f.offer = &offerReader{rest: j.Offer.Slots}
		f.offerTrusted = !j.Offer.Damaged && slices.Contains(j.Offer.Incarnations, n.Incarnation)
	}
}
