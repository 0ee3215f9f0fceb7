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

// dependencies is what a reply waits for, or all replies of a barrier.
type dependencies struct {
	targets   []ackTarget
	replicas  replicaSet   // of a reply's slots, whether or not they lag; selects its queue
	journal   uint64       // offset that the journal must release, or 0
	slots     []uint16     // slots of keyed commands, with duplicates
	deposed   bool         // a command ran on a slot that this node had already lost
	wide      bool         // wideSlots is in use
	wideSlots ring.SlotSet // slots that commands without a key list may have accessed
}

// require adds that a replica must acknowledge the offset end.
func (d *dependencies) require(of replicator.Replica, end uint64) {
	for i := range d.targets {
		if t := &d.targets[i]; t.replica == of {
			t.end = max(t.end, end)
			return
		}
	}
	d.targets = append(d.targets, ackTarget{of, end})
}

func (d *dependencies) add(more *dependencies) {
	for _, t := range more.targets {
		d.require(t.replica, t.end)
	}
	d.slots = append(d.slots, more.slots...)
	d.journal, d.deposed = max(d.journal, more.journal), d.deposed || more.deposed
	if more.wide {
		d.wideSlots.AddAll(&more.wideSlots)
		d.wide = true
	}
}

func (d *dependencies) reset() {
	clear(d.targets)
	d.targets, d.slots = d.targets[:0], d.slots[:0]
	d.replicas, d.journal, d.deposed = 0, 0, false
	if d.wide {
		d.wideSlots, d.wide = ring.SlotSet{}, false
	}
}

// needsJournal reports whether a reply must wait for the journal, and adds that to its dependencies. A batch that
// began with a failed journal runs no writes, so its replies need not wait.
func (e *Executor) needsJournal() bool {
	if e.view.Journal == journal.Off || e.view.Journal == journal.Failed {
		return false
	}
	j := e.shared.Ownership.Replicator.Journal()
	needed := j.ReplyNeeded()
	if needed <= j.ReplyReleased() {
		return false
	}
	e.needs.journal, e.barriers.awaitJournal = needed, true
	return true
}

// AwaitsJournalWrite reports whether replies of this loop wait for a write to the journal that nobody has started.
func (e *Executor) AwaitsJournalWrite() bool {
	return e.barriers.awaitJournal && e.shared.Ownership.Replicator.Journal().RepliesAwaitWrite()
}

// JournalWrite returns nil, or that write, which may block. Call it once per batch, before OpenBarriers. It closes the
// barriers so far, so that their replies can leave in this batch.
func (e *Executor) JournalWrite() (write func()) {
	if e.AwaitsJournalWrite() {
		e.CloseBarriers()
		write = e.repl.WriteJournal
	}
	e.barriers.awaitJournal = false
	return write
}

// NeedsAcks reports whether the reply to a command that just ran on slot must wait for replicas or the journal. If so,
// it adds them to the reply's dependencies. After the calls for all its slots, and before any other command runs, such
// a reply needs one call of HoldReply, HoldOutput, HoldPending or HoldNothing.
func (e *Executor) NeedsAcks(slot uint16) bool {
	wait := e.needsJournal()
	if e.view.Settings.AcksPrimary || e.view.NoReplicas {
		return wait
	}
	var replicas []ring.Index
	var set replicaSet
	if wait || !e.allAcked() {
		replicas = e.view.Map.Slots[slot].Copies()
	}
	for _, i := range replicas {
		f := e.repl.Replicas[i]
		if f == nil || !f.Waits(slot) {
			continue
		}
		set.add(i)
		if end := f.Last(slot); end > f.Acked() || f.Unverified(slot) {
			e.needs.require(f, end)
			wait = true
		}
	}
	// The loop above may have found nothing to wait for only because a newer map took the slot away mid-batch.
	if now := e.shared.Map(); now != e.view.Map && lostSlot(e.view.Map, now, e.shared.Ownership.Self, slot) {
		e.needs.deposed, wait = true, true
	}
	if wait {
		e.needs.replicas |= set
		e.needs.slots = append(e.needs.slots, slot)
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
			e.needs.require(f, end)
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
		e.needs.deposed, wait = true, true
	}
	if wait {
		e.needs.wideSlots.AddAll(of)
		e.needs.wide, e.needs.replicas = true, anyReplicas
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
