package txn

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/internal/writeid"
)

// A transaction's coordinator is the primary of its first slot. It locks the slots, runs the commands and requests the
// prepare records. The slots decide the outcome (decide.go), so nothing depends on the coordinator's memory.

// Work supplies the commands and the reply of a transaction.
type Work interface {
	// Slots returns the slots known in advance. The primary of the first one is the coordinator.
	Slots() []uint16
	// Begin starts a new attempt. Earlier attempts have been rolled back.
	Begin()
	// Next returns the next steps, given the results of the previous ones. The steps must have disjoint slots, and may
	// run in any order. Once the work is finished, Next keeps returning none. If Next returns [Later], it is called
	// again, without results, after [StateMachine.Resume].
	Next(results [][]byte) []Step
	// Reply returns the client's reply at the end. undo requests a rollback, for example if a watched key changed.
	Reply() (reply []byte, undo bool)
}

// Step is a command of a transaction. Its slots have one primary.
type Step struct {
	Slots   []uint16
	Command []byte
	Reads   bool // the command is read-only
	// Final says that no step follows this round, and that the work commits if each step has Succeeded. Only the
	// coordinator's slots then record the reply, so it must not be a reply list.
	Final bool
}

// Later is returned by [Work.Next] while the next steps are not known yet.
var Later = []Step{{}}

// Restart is returned by [Work.Next] to have the attempt rolled back, and a new one started.
var Restart = []Step{{}, {}}

func isRestart(steps []Step) bool { return len(steps) > 0 && &steps[0] == &Restart[0] }

func isLater(steps []Step) bool { return len(steps) == 1 && len(steps[0].Slots) == 0 }

// coordinator is the coordinator's state of one transaction.
type coordinator struct {
	id        ID
	previous  ID // the last attempt, whose local slots may be about to be unlocked
	request   writeid.ID
	work      Work
	term      uint64   // term of coordSlot
	slots     []uint16 // ascending
	locks     smallMap[uint16, SlotLock]
	requested smallMap[uint16, struct{}] // slots whose lock was requested
	cursor    int                        // slots before this index are locked or requested
	tries     int
	bytes     int                   // size of the commands and results of all attempts
	declared  int                   // number of slots known in advance
	lastStep  smallMap[uint16, int] // by slot: number of the last step that uses it
	round
	shortcuts     shortcuts
	coordSlot     uint16
	backingOff    bool // the transaction restarts at the next resend
	cancelled     bool // the work must not continue or restart; set by Cancel
	suspended     bool // Work.Next has returned Later
	writes        bool // a command may have changed something
	preparing     bool
	reply         []byte
	unvalidated   *smallMap[uint16, struct{}] // slots of a read-only transaction that are not validated yet
	resendAt      time.Duration
	window        lockWindow
	progress      progress
	yield         yieldState
	clock         attemptClock
	ran           runTime
	lastKeepalive time.Duration
	startedAt     time.Duration // when this attempt's work started
	alive         time.Duration // when its own script, or one that it waits for, last made progress; 0 if never

	inline struct { // avoids allocations for up to two slots
		slots     [4]uint16
		locks     [2]pair[uint16, SlotLock]
		requested [2]pair[uint16, struct{}]
		lastStep  [2]pair[uint16, int]
		sent      [2]bool
		prepared  [1]pair[uint16, struct{}]
	}
}

// A round is the group of commands that a coordinator has in flight.
type round struct {
	first   int // index of batch[0] among the transaction's commands
	batch   []Step
	sent    []bool
	results [][]byte // nil until the command has answered
	left    int      // commands that have not answered
	queued  bool     // a lock was granted too late for its step, which is resent once all slots are locked
}

// Begin starts a transaction with this node as coordinator. Retries of a request must have the same ID, and are ignored
// while it runs. Begin returns false until Enable has been called.
func (sm *StateMachine) Begin(request writeid.ID, work Work) bool {
	if sm.InProgress(request) || !sm.enabled {
		return sm.enabled
	}
	coordSlot := work.Slots()[0]
	if sm.slot(coordSlot) == nil {
		sm.opt.Store.Reply(request, nil, false)
		return true
	}
	r := &coordinator{request: request, work: work, coordSlot: coordSlot, term: sm.m.Slots[coordSlot].Epoch}
	r.yield.arrival = sm.last
	r.declareSlots()
	r.locks.list, r.requested.list, r.lastStep.list, r.sent = r.inline.locks[:0], r.inline.requested[:0], r.inline.lastStep[:0], r.inline.sent[:0]
	sm.begin(r)
	sm.drain()
	return true
}

// declareSlots sets the transaction's slots to those that its work declares.
func (c *coordinator) declareSlots() {
	c.slots = append(c.inline.slots[:0], c.work.Slots()...)
	slices.Sort(c.slots)
	c.slots = slices.Compact(c.slots)
	c.declared = len(c.slots)
}

// requestKey identifies a request. It omits Low, which may differ in a retry.
func requestKey(request writeid.ID) ID { return ID{request.Origin, request.Number} }

// InProgress reports whether this node coordinates a transaction for the request.
func (sm *StateMachine) InProgress(request writeid.ID) bool {
	return request.Origin != 0 && sm.requests[requestKey(request)] != nil
}

// Preparing reports whether the request's transaction is being prepared, so that only its slots can still abort it.
func (sm *StateMachine) Preparing(request writeid.ID) bool {
	r := sm.requests[requestKey(request)]
	return r != nil && r.preparing
}

// GiveUp is like Withdraw, but spares a script that makes progress, and a transaction that waits for a script.
func (sm *StateMachine) GiveUp(request writeid.ID) bool {
	r := sm.requests[requestKey(request)]
	stalled := r != nil && (r.alive == 0 || sm.now-r.alive >= sm.opt.NodeTimeout)
	return stalled && sm.Withdraw(request)
}

// Withdraw rolls back a transaction that waits for a participant, without replying. It reports whether it did.
func (sm *StateMachine) Withdraw(request writeid.ID) bool {
	r := sm.requests[requestKey(request)]
	if r == nil || r.preparing || r.suspended {
		return false
	}
	sm.release(r)
	sm.drain()
	return true
}

// Cancel ends all calls of a request's work, and rolls it back by the next tick unless it is already preparing. It
// sends nothing, so it may be called without a lease.
func (sm *StateMachine) Cancel(request writeid.ID) {
	if r := sm.requests[requestKey(request)]; r != nil {
		r.cancelled = true
	}
}

// Resume continues a transaction whose work has returned Later.
func (sm *StateMachine) Resume(request writeid.ID) {
	if r := sm.requests[requestKey(request)]; r != nil && r.suspended && r.executing() {
		r.suspended = false
		sm.advance(r)
		sm.drain()
	}
}

// executing reports whether an attempt has begun, and is not being prepared yet.
func (c *coordinator) executing() bool { return !c.preparing && !c.backingOff }

// needsKeepalives reports whether the attempt is executing, and has not begun to validate its reads.
func (c *coordinator) needsKeepalives() bool { return c.executing() && c.unvalidated == nil }

// add registers r under a new attempt ID.
func (sm *StateMachine) add(r *coordinator) {
	r.previous, r.id = r.id, ID{sm.opt.Origin, sm.nextNumber()}
	sm.coordinators[r.id], sm.requests[requestKey(r.request)] = r, r
	sm.heavy.weigh(r, 0)
}

func (sm *StateMachine) remove(r *coordinator) {
	sm.heavy.delete(r.id)
	delete(sm.coordinators, r.id)
	delete(sm.requests, requestKey(r.request))
}

func (sm *StateMachine) begin(r *coordinator) {
	if r.cancelled {
		sm.opt.Store.Reply(r.request, nil, false) // a duplicate of the cancelled request may be waiting
		return
	}
	r.locks.clear()
	r.requested.clear()
	r.lastStep.clear()
	r.unvalidated, r.queued = nil, false
	r.cursor, r.window, r.yield.stalls, r.lastKeepalive = 0, lockWindow{}, 0, sm.now
	r.first, r.batch, r.results, r.left, r.suspended, r.writes, r.preparing, r.backingOff = 1, nil, nil, 0, false, false, false, false
	sm.add(r)
	if r.shortcuts = (shortcuts{}); r.tries == 0 && sm.oneRound() {
		if sm.lockLocal(r) {
			r.shortcuts.enabled, r.shortcuts.localOnly, r.shortcuts.prepared.list = true, true, r.inline.prepared[:0]
		} else {
			r.tries++
		}
	}
	r.work.Begin()
	sm.advance(r)
}

// release ends an attempt, and unlocks its slots unless it is already preparing.
func (sm *StateMachine) release(r *coordinator) {
	sm.remove(r)
	if r.preparing {
		return
	}
	for _, slot := range r.slots {
		sm.send(Message{Kind: MsgUnlock, ID: r.id, Slot: slot})
	}
}

// retry starts a new attempt. If later is set, it first waits one resend interval, in which the map may change.
func (sm *StateMachine) retry(r *coordinator, later bool) {
	sm.release(r)
	if g, ok := r.work.(*Group); ok && isRestart(r.batch) { // it may have dropped members, and reruns only a few times
		r.declareSlots()
		r.progress = progress{count: r.progress.count + 1}
	} else if ok && g.finished { // see unlockUnused
		r.declareSlots()
	}
	if r.tries++; !later {
		sm.begin(r)
		return
	}
	r.backingOff, r.resendAt = true, sm.now+sm.resendInterval()
	sm.add(r)
}

// abandon drops a transaction that was cancelled or has a new coordinator. If it is preparing, its slots decide it.
func (sm *StateMachine) abandon(r *coordinator) {
	sm.release(r)
	sm.opt.Store.Reply(r.request, nil, false)
}

// advance requests missing locks and sends the next steps. Steps are pipelined behind their lock requests.
func (sm *StateMachine) advance(r *coordinator) {
	if r.cancelled { // its script may have been interrupted between two writes
		sm.abandon(r)
		return
	}
	r.resendAt = sm.now + sm.resendInterval()
	all := r.shortcuts.localOnly || sm.lockAll(r)
	if r.left == 0 {
		awaitsLocks := !all && (r.batch != nil || r.tries > 0)
		if r.suspended || awaitsLocks {
			return
		}
		if r.batch == nil {
			r.startedAt, r.ran, r.yield.reserves = sm.now, runTime{}, false
			sm.freezeTime(r)
		} else if sm.holder(r) != NoScript {
			r.alive, r.ran.wait = sm.now, 0
		}
		r.first += len(r.batch)
		if r.batch = r.work.Next(r.results); isRestart(r.batch) {
			sm.retry(r, false)
			return
		}
		if r.suspended = isLater(r.batch); r.suspended || len(r.batch) == 0 {
			r.batch, r.results, r.shortcuts.localOnly = []Step{}, nil, false
			if sm.lockAll(r) && !r.suspended {
				sm.finish(r)
			}
			return
		}
		r.left, r.sent, r.results = len(r.batch), append(r.sent[:0], make([]bool, len(r.batch))...), make([][]byte, len(r.batch))
		known := len(r.slots)
		for i, step := range r.batch {
			r.writes = r.writes || !step.Reads
			sm.heavy.weigh(r, len(step.Command))
			for _, slot := range step.Slots {
				r.lastStep.put(slot, r.first+i)
				if _, found := slices.BinarySearch(r.slots[:known], slot); !found {
					r.slots = append(r.slots, slot)
				}
			}
		}
		if r.shortcuts.enabled {
			sm.sendWithShortcuts(r, len(r.slots) > known)
		}
		if !r.shortcuts.localOnly {
			sm.lockNew(r, known)
		}
	}
	if r.queued = r.queued && !all; r.queued {
		return
	}
	for i, step := range r.batch {
		if r.sent[i] || r.results[i] != nil || slices.ContainsFunc(step.Slots, func(slot uint16) bool { return !r.hasAsked(slot) }) {
			continue
		}
		if sm.needsLegacyStep(r, &step) {
			sm.retry(r, true)
			return
		}
		r.sent[i] = true
		sm.send(r.runMessage(i))
	}
}

// runMessage returns the message for a step of the current round.
func (c *coordinator) runMessage(i int) Message {
	step := &c.batch[i]
	return Message{
		Kind: MsgRun, ID: c.id, Slot: step.Slots[0], Slots: step.Slots, Step: c.first + i, Command: step.Command, Time: c.clock.time,
		Wait: slices.ContainsFunc(step.Slots, func(slot uint16) bool { return !c.has(slot) }),
	}
}

func (c *coordinator) source() SlotLock { return SlotLock{Slot: c.coordSlot, Term: c.term} }

func (c *coordinator) hasAsked(slot uint16) bool { return c.has(slot) || c.requested.has(slot) }

func (c *coordinator) addLock(lock SlotLock) {
	c.locks.put(lock.Slot, lock)
	c.yield.stalls = 0
	c.progress.reach(&c.progress.locks, c.locks.len())
}

func (c *coordinator) has(slot uint16) bool { return c.locks.has(slot) }

// finish asks all slots to prepare. A read-only transaction only validates that it still holds its locks, and that the
// data it read is replicated.
func (sm *StateMachine) finish(r *coordinator) {
	reply, undo := r.work.Reply()
	sm.reportUndeclared(r)
	sm.unlockUnused(r)
	switch {
	case r.shortcuts.txn != nil && (undo || slices.ContainsFunc(r.shortcuts.txn.Locks, func(l SlotLock) bool { return l != r.lockOf(l.Slot) })):
		sm.retry(r, false) // the next attempt gets its locks only once the early prepare records are rolled back
		return
	case undo:
		sm.release(r)
		sm.opt.Store.Reply(r.request, reply, true)
		return
	case !r.writes:
		r.reply = reply
		r.unvalidated = new(smallMap[uint16, struct{}])
		for _, got := range r.locks.list {
			r.unvalidated.put(got.key, struct{}{})
		}
		sm.sendValidate(r)
		return
	}
	t := r.describe()
	t.Reply = reply
	if r.reply = reply; !isRetained(reply, r.locks.len()) {
		t.Reply = nil
	}
	t.indexReplies()
	r.preparing = true
	for _, p := range t.Locks {
		if !r.shortcuts.prepared.has(p.Slot) {
			sm.send(Message{Kind: MsgPrepare, ID: r.id, Slot: p.Slot, Txn: t, Step: r.lastStep.get(p.Slot)})
		}
	}
	sm.inbox = append(sm.inbox, r.shortcuts.votes...)
}

// describe returns the descriptor of the current attempt, without a reply.
func (c *coordinator) describe() *Txn {
	t := newTxn(c.id, len(c.slots))
	t.Request, t.Locks = c.request, append(t.Locks[:0], c.lockOf(c.coordSlot))
	for _, slot := range c.slots {
		if slot != c.coordSlot {
			t.Locks = append(t.Locks, c.lockOf(slot))
		}
	}
	return t
}

func (sm *StateMachine) sendValidate(r *coordinator) {
	for _, slot := range sortedKeys(r.unvalidated) {
		sm.send(Message{Kind: MsgValidate, ID: r.id, Slot: slot, Lock: r.locks.get(slot), Step: r.lastStep.get(slot)})
	}
}

// handleResponse processes a participant's message.
func (sm *StateMachine) handleResponse(r *coordinator, m *Message) {
	switch {
	case r.preparing || r.backingOff:
		return
	case m.Kind == MsgNotLocked && r.unvalidated != nil && !r.unvalidated.has(m.Slot):
		return // validation has unlocked the slot; this answers a duplicate or a late keepalive
	case sm.lockedTooLate(r, m.Time):
		sm.retry(r, false)
		return
	case m.Kind == MsgConflict && holderOf(m) != NoScript:
		sm.blockedByScript(r, holderOf(m))
		return
	case m.Kind == MsgGranted && r.yield.waits:
		r.yield.waits = false
		sm.retry(r, false)
		return
	case r.usesWindow() && sm.handleWindowResponse(r, m):
		return
	}
	switch m.Kind {
	case MsgGranted:
		if r.has(m.Slot) || m.Lock.Slot != m.Slot {
			return
		}
		r.addLock(m.Lock)
		if i := r.lastStep.get(m.Slot) - r.first; m.Wait && i >= 0 {
			r.sent[i], r.queued = false, true // a step that arrived while the lock request was queued has not run
		}
		sm.advance(r)
	case MsgConflict:
		sm.conflict(r)
	case MsgMoved, MsgNotLocked:
		sm.retry(r, true)
	case MsgDuplicate:
		sm.handleDuplicate(r, m)
	case MsgResult:
		i := m.Step - r.first
		awaited := i >= 0 && i < len(r.batch) && r.results[i] == nil
		// Accept a result only under the lock that we know. The slot may have been unlocked, changed and locked again.
		if awaited && (r.has(m.Slot) || m.Sequence != 0) {
			if r.shortcuts.enabled && !r.acceptShortcuts(&r.batch[i], m) || r.locks.get(m.Slot) != m.Lock {
				sm.retry(r, true)
				return
			}
			if r.results[i] = slices.Clip(m.Result); m.From != sm.opt.Self || len(m.Result) < heavyBytes {
				r.results[i] = longcopy.Append([]byte{}, m.Result) // a long local result is immutable, and slow to copy
			}
			sm.heavy.weigh(r, len(m.Result))
			r.progress.reach(&r.progress.step, r.first+len(r.batch)-r.left)
			if r.left--; r.left == 0 || r.queued { // the result may have brought the last locks
				sm.advance(r)
			}
		}
	case MsgValidated:
		if r.unvalidated == nil {
			return
		}
		if r.unvalidated.delete(m.Slot); r.unvalidated.len() == 0 {
			sm.remove(r)
			sm.opt.Store.Reply(r.request, r.reply, true)
		}
	default:
	}
}

// resend repeats unanswered messages and sends keepalives.
func (sm *StateMachine) resend(r *coordinator) {
	r.resendAt = sm.now + sm.resendInterval()
	switch {
	case r.preparing: // the participants decide without the coordinator
	case r.backingOff:
		sm.remove(r)
		sm.begin(r)
	case r.unvalidated != nil:
		sm.sendValidate(r)
	case r.stalled() && sm.tryYield(r):
	default:
		sm.sendKeepalives(r)
		r.requested.clear()
		r.cursor, r.shortcuts.localOnly, r.queued = 0, false, false
		clear(r.sent)
		sm.advance(r)
	}
}

// onDecided replies after a commit, and retries after an abort.
func (sm *StateMachine) onDecided(t *Txn, committed bool) {
	r := sm.coordinators[t.ID]
	switch {
	case r == nil:
	case committed:
		sm.remove(r)
		sm.opt.Store.Reply(r.request, r.reply, true)
	default:
		sm.retry(r, false)
	}
}
