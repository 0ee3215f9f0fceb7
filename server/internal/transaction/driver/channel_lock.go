package driver

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// Channel locks.
//
// All subscribers see a channel's messages in one order, because only its slot's primary sends them. Another node may
// send them instead while it holds the slot lock, provided that the primary's earlier messages have arrived, and that
// its own arrive before it unlocks. A channel lock is a transaction that provides this. Its only steps wait for the
// primaries' messages, and it ends with a rollback, so it records nothing.
//
// The lock lasts while the subscribers' nodes lag. So it holds only publishes and other transactions, and commands may
// use the slots' keys meanwhile.

// drainPrefix is the whole of a step that waits for the participant's messages, and also its result. It starts no RESP
// request, and differs from wholePrefix.
const drainPrefix = 1

var drainStep = []byte{drainPrefix}

// channelLockDivisor limits the wait for a channel lock to that fraction of the node timeout. It keeps other slots
// locked and other publishers queued meanwhile, and publishing without it is only slower.
const channelLockDivisor = 4

// Messages tells when the messages that this node has published have arrived at the other nodes.
type Messages interface {
	// AllArrived may be called on any goroutine.
	AllArrived() bool
	// AfterArrival calls do once those published so far have arrived. It must be called on the event loop.
	AfterArrival(do func())
}

// ChannelLocker is told of the progress of [Loop.LockChannels], on that loop.
type ChannelLocker interface {
	// Locked is called at most once. The locker must call unlock, on any goroutine, once its messages have arrived.
	Locked(unlock func())
	// Ended is called last: after unlock, or earlier if the lock was not obtained or a node has failed.
	Ended()
}

// LockChannels lets this node publish to the channels of slots. The first slot must be local. It retains slots.
func (l *Loop) LockChannels(slots []uint16, locker ChannelLocker) {
	l.submit(new(request.Request), &pendingRequest{work: &channelLock{l: l, slots: slots, locker: locker}})
}

// channelLock is the txn.Work of LockChannels.
type channelLock struct {
	l      *Loop
	slots  []uint16
	locker ChannelLocker
	id     writeid.ID

	draining bool // this attempt has issued its steps
	finished bool // the locker has had its chance, so a later attempt does nothing
}

func (w *channelLock) SetID(id writeid.ID) { w.id = id }

func (w *channelLock) Slots() []uint16 { return w.slots }

func (w *channelLock) LocksOnlyChannels() {}

func (w *channelLock) Begin() { w.draining = false }

func (w *channelLock) Next(results [][]byte) []txn.Step {
	if w.finished {
		return nil
	}
	if !w.draining {
		w.draining = true
		return w.drainSteps()
	}
	w.finished = true
	if slices.ContainsFunc(results, func(result []byte) bool { return !isDrainStep(result) }) {
		return nil
	}
	unlock := func() { w.l.driver.Resume(w.id) }
	w.l.call(func() { w.locker.Locked(unlock) })
	return txn.Later
}

// drainSteps returns a step for each primary.
func (w *channelLock) drainSteps() (steps []txn.Step) {
	stepOf := map[int]int{}
	for _, slot := range slices.Sorted(slices.Values(w.slots)) {
		primary := w.l.Primary(slot)
		i, ok := stepOf[primary]
		if !ok {
			i, stepOf[primary] = len(steps), len(steps)
			steps = append(steps, txn.Step{Command: drainStep, Reads: true})
		}
		steps[i].Slots = append(steps[i].Slots, slot)
	}
	return steps
}

func (w *channelLock) Reply() (reply []byte, undo bool) { return nil, true }

// withdrawChannelLocks gives up the channel locks that take too long to obtain.
func (d *Driver) withdrawChannelLocks(now time.Duration) {
	for _, b := range d.requests {
		_, isLock := b.work.(*channelLock)
		if isLock && now-b.since > d.timeout()/channelLockDivisor && d.txn.Withdraw(b.id) {
			d.complete(b.id, nil, false)
		}
	}
}

// lockChannels is Savepoint for a channelLock.
func (s *txnStore) lockChannels(slot uint16) {
	s.channels.Add(slot)
	s.withLatch(slot, func() { s.ctx.KS.LockChannels(slot) })
}

// unlockChannels ends a channel lock on a slot, and reports whether it had one.
func (s *txnStore) unlockChannels(slot uint16) bool {
	if !s.channels.Has(slot) {
		return false
	}
	s.channels.Remove(slot)
	delete(s.drains, slot)
	s.withLatch(slot, func() { s.mustWake = s.ctx.KS.UnlockChannels(slot) || s.mustWake })
	return true
}

func isDrainStep(raw []byte) bool { return len(raw) == 1 && raw[0] == drainPrefix }

// drain is a step that waits for this node's earlier messages.
type drain struct {
	attempt txn.ID
	arrived atomic.Bool
}

// runDrain is Run for the step of a channelLock, whose first slot is given.
func (s *txnStore) runDrain(slot uint16) ([]byte, txn.RunStatus) {
	d, w := s.driver, s.drains[slot]
	switch l := d.loops[0]; {
	case w != nil && w.attempt == d.txn.Running():
		if !w.arrived.Load() {
			return nil, txn.Deferred
		}
	case !l.opt.Messages.AllArrived():
		w = &drain{attempt: d.txn.Running()}
		s.drains[slot] = w
		l.call(func() {
			l.opt.Messages.AfterArrival(func() {
				w.arrived.Store(true)
				d.queue.wakeGoroutine()
			})
		})
		return nil, txn.Deferred
	}
	delete(s.drains, slot)
	return drainStep, txn.Succeeded
}
