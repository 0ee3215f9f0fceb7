package executor

import (
	"slices"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
)

// This file decides which replies must wait at a replication barrier; see barrier.go.

// needsJournal reports whether a reply must wait for the journal, and adds that to the current barrier. A batch that
// began with a failed journal runs no writes, so its replies need not wait.
func (e *Executor) needsJournal() bool {
	if e.view.Journal == journal.Off || e.view.Journal == journal.Failed {
		return false
	}
	j := e.shared.Ownership.Replicator.Journal()
	needed := j.ReplyNeeded()
	if needed <= j.Released() {
		return false
	}
	e.Barrier.journal = needed
	return true
}

// NeedsAcks reports whether the reply to a command that just ran on slot must wait for replicas or the journal. If so,
// it adds them to the current barrier.
func (e *Executor) NeedsAcks(slot uint16) bool {
	wait := e.needsJournal()
	if e.view.Settings.AcksPrimary || e.view.NoReplicas {
		return wait
	}
	var replicas []ring.Index
	if !e.allAcked() {
		replicas = e.view.Map.Slots[slot].Copies()
	}
	for _, i := range replicas {
		f := e.repl.Replicas[i]
		if f == nil || !f.Waits(slot) {
			continue
		}
		if end := f.Last(slot); end > f.Acked() || f.Unverified(slot) {
			e.Barrier.require(f, end)
			wait = true
		}
	}
	// The loop above may have found nothing to wait for only because a newer map took the slot away mid-batch.
	if now := e.shared.Map(); now != e.view.Map && lostSlot(e.view.Map, now, e.shared.Ownership.Self, slot) {
		e.Barrier.deposed, wait = true, true
	}
	if wait {
		e.Barrier.slots = append(e.Barrier.slots, slot)
	}
	return wait
}

// fewNodes is the cluster size up to which checking all streams is cheaper than the cache misses of checking one slot.
const fewNodes = 6

// allAcked reports whether the replicas are known to have everything, so that no slot needs to be checked.
func (e *Executor) allAcked() bool {
	return len(e.repl.Replicas) <= fewNodes && !slices.ContainsFunc(e.repl.Replicas, func(f replicator.Replica) bool {
		return f != nil && (f.Written() > f.Acked() || f.AnyUnverified())
	})
}

// lostSlot reports whether node id is the primary of slot in old, and the primary or slot epoch differs in now.
func lostSlot(old, now *ring.Map, id ring.NodeID, slot uint16) bool {
	was, e := &old.Slots[slot], &now.Slots[slot]
	return old.ID(was.Primary) == id && (now.ID(e.Primary) != id || e.Epoch != was.Epoch)
}

func anyLost(old, now *ring.Map, id ring.NodeID, slots *ring.SlotSet) bool {
	for slot := range slots.All() {
		if lostSlot(old, now, id, slot) {
			return true
		}
	}
	return false
}

// needsAcksOfMany is NeedsAcks for a set of slots. nil means all slots that this node serves.
func (e *Executor) needsAcksOfMany(of *ring.SlotSet) bool {
	wait := e.needsJournal()
	if e.view.Settings.AcksPrimary || e.view.NoReplicas {
		return wait
	}
	for _, f := range e.repl.Replicas {
		if f == nil {
			continue
		}
		if end := f.Written(); end > f.Acked() || f.AnyUnverified() {
			e.Barrier.require(f, end)
			wait = true
		}
	}
	now := e.shared.Map()
	if !wait && now == e.view.Map {
		return false
	}
	if of == nil {
		of = new(ring.SlotSet)
		*of = *ring.EverySlot()
		e.view.RemoveUnserved(of)
	}
	if now != e.view.Map && anyLost(e.view.Map, now, e.shared.Ownership.Self, of) { // a slot was lost mid-batch
		e.Barrier.deposed, wait = true, true
	}
	if wait {
		e.Barrier.wideSlots.AddAll(of)
		e.Barrier.wide = true
	}
	return wait
}

// needsAcksFor is NeedsAcks for slot and for all other local slots that r accessed.
func (e *Executor) needsAcksFor(r *request.Request, slot uint16) bool {
	if e.view.RepliesAtOnce() {
		return false
	}
	if r.Part {
		return e.needsAcksOfMany(&e.part.cover)
	}
	if r.Row.Route != command.ByKey || r.Row.AllSlots() {
		return e.needsAcksOfMany(nil)
	}
	wait := e.view.Replicated(slot) && e.NeedsAcks(slot)
	for _, other := range r.Slots {
		if other != slot && e.view.Replicated(other) {
			wait = e.NeedsAcks(other) || wait
		}
	}
	if more := e.Ctx.UndeclaredSlots(); more != nil && (r.Row.RunsScript() || r.Row.IsTransaction()) {
		for other := range more.All() {
			if e.view.Replicated(other) {
				wait = e.NeedsAcks(other) || wait
			}
		}
	}
	return wait
}
