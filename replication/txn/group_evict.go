package txn

import (
	"slices"

	"github.com/ringcache/ringcache/internal/slots"
)

// Eviction.
//
// A member that cannot commit with its group is dropped, together with the rest of its batch. Undo logs are per slot,
// so if a dropped member may have written, the attempt is rolled back, and the others run again. All failures of a
// round share that rerun.

const (
	// After maxFullReruns, a rerun omits the members after the one that has caused it. Members that fail in different
	// rounds would otherwise cost a rerun each.
	maxFullReruns = 2
	// After maxReruns, all requests are evicted.
	maxReruns = 4
)

// partFailure is a status other than partRan.
type partFailure struct {
	member int
	status partStatus
}

// handleFailures drops the members that participants have refused. failures is in the order of the members.
func (g *Group) handleFailures(failures []partFailure) {
	for _, f := range failures {
		m := &g.members[f.member]
		r := &g.requests[m.request]
		if f.status == partSpoiled {
			g.requireRollback(f.member)
		}
		switch {
		case f.status == partDuplicate:
			g.evictRequest(r)
		case m.dropped:
		case f.status == partSkipped && m.work != nil:
			g.postpone(f.member)
		default:
			g.evict(f.member)
		}
	}
}

// evict drops member i, which needs a transaction of its own.
func (g *Group) evict(i int) {
	r := &g.requests[g.members[i].request]
	if !r.isBatch() || i < r.first {
		g.evictRequest(r)
		return
	}
	r.empty = i == r.first
	g.cut(r, i)
}

func (g *Group) evictRequest(r *groupRequest) {
	r.evicted = true
	g.cut(r, r.first)
	if i := r.first - 1; i >= 0 && &g.requests[g.members[i].request] == r {
		g.members[i].dropped = true // its lookup
	}
}

// postpone leaves member i, and the later ones that have not started, to another group.
func (g *Group) postpone(i int) {
	g.limit = min(g.limit, i)
	g.cut(&g.requests[g.members[i].request], i)
}

// cut drops the works of a request from member i on.
func (g *Group) cut(r *groupRequest, i int) {
	for r.end > max(i, r.first) {
		r.end--
		m := &g.members[r.end]
		if m.dropped = true; m.writes > 0 || m.followed {
			g.requireRollback(r.end)
		}
	}
}

func (g *Group) requireRollback(culprit int) {
	if !g.rollback || culprit < g.culprit {
		g.rollback, g.culprit = true, culprit
	}
}

// prepareRerun selects the members and slots of the attempt after a rollback, and reports whether there are any. The
// slots of dropped members are omitted, because their primary may be unable to prepare.
func (g *Group) prepareRerun() bool {
	if g.reruns++; g.reruns > maxFullReruns {
		g.limit = min(g.limit, g.culprit+1)
	}
	if g.reruns > maxReruns || g.crashed.Origin != 0 { // after a crash, a rerun would wait for the failover
		for i := range g.requests {
			g.evictRequest(&g.requests[i])
		}
	}
	g.next, g.slots = 0, g.slots[:1:1]
	for i := range g.members[:g.limit] {
		switch m := &g.members[i]; {
		case m.dropped:
		case m.work == nil:
			g.slots = append(g.slots, g.requests[m.request].slot)
		default:
			g.slots = append(g.slots, m.work.Slots()...)
		}
	}
	return len(g.slots) > 1
}

// unlockUnused releases the slots that a finished group has locked only for members that have not run. Their primary
// has had no step to refuse, and may be unable to prepare. A slot with a step stays, because its lock fences that step.
func (sm *StateMachine) unlockUnused(r *coordinator) {
	g, ok := r.work.(*Group)
	if !ok || r.lastStep.len() == len(r.slots) {
		return
	}
	var needed slots.Set
	needed.Add(r.coordSlot)
	for i := range g.members[:g.next] {
		if m := &g.members[i]; !m.dropped && m.work != nil {
			for _, slot := range m.work.Slots() {
				needed.Add(slot)
			}
		}
	}
	r.slots = slices.DeleteFunc(r.slots, func(slot uint16) bool {
		if needed.Has(slot) || r.lastStep.has(slot) {
			return false
		}
		r.locks.delete(slot)
		sm.send(Message{Kind: MsgUnlock, ID: r.id, Slot: slot})
		return true
	})
}
