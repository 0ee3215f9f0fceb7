package driver

import (
	"iter"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/server/internal/command"
)

// slicedStep is a step that pauses after each slice of a long write, so that other transactions go on. It is a
// coroutine of the driver's goroutine. Only a step on one slot may pause: the state machine assumes that a deferred
// step has changed nothing, and might repeat it after rolling back only some of its slots.
type slicedStep struct {
	ctx  command.Ctx
	next func() (_ struct{}, paused bool)
	stop func()

	heartbeatAt time.Duration // clock.Mono time of the start, or of the last heartbeat
}

// execute runs the step that is loaded in s.ctx, or its next slice. It returns false if the step is unfinished.
func (s *txnStore) execute(row *command.Row, slots []uint16) (finished bool) {
	d, slot := s.driver, slots[0]
	multiSlot := len(slots) > 1 || row.AllSlots()
	if d.runner.loop != nil || multiSlot || !s.ctx.Table.MayPause(s.ctx.Args) {
		d.withHeartbeat(func() { s.ctx.Execute(row) })
		return true
	}
	step := s.paused[slot]
	if step == nil {
		step = s.newSlicedStep(row, slot)
	}
	return s.runSlice(step, slot)
}

// runSlice runs a step until it pauses or finishes. It finishes only once its effects, if long, are pre-sent.
func (s *txnStore) runSlice(step *slicedStep, slot uint16) (finished bool) {
	d, paused := s.driver, false
	if d.withHeartbeat(func() { _, paused = step.next() }); paused {
		d.opt.Log.GrowAhead(slot)
		d.queue.wakeGoroutine()
	} else if d.opt.Log.PreSend(slot, d.queue.wakeGoroutine) {
		delete(s.paused, slot)
		s.ctx.Out = step.ctx.Out
		return true
	}
	s.paused[slot] = step
	if now := clock.Mono(); now-step.heartbeatAt >= d.timeout()/heartbeatDivisor {
		step.heartbeatAt = now
		d.sendHeartbeat(now)
	}
	return false
}

func (s *txnStore) newSlicedStep(row *command.Row, slot uint16) *slicedStep {
	step := &slicedStep{ctx: command.NewCtx(s.ctx.Env), heartbeatAt: clock.Mono()}
	c := &step.ctx
	c.Call, c.Out.Proto = s.ctx.Call, s.ctx.Out.Proto // it needs a buffer of its own
	c.Args, c.Slot = slices.Clone(c.Args), slot       // the next step reuses the parser
	step.next, step.stop = iter.Pull(func(yield func(struct{}) bool) {
		c.Pause = func() bool { return yield(struct{}{}) }
		c.Execute(row)
	})
	return step
}

// abandonStep ends a slot's paused step, if any. The caller must hold no latch, and roll the slot back.
func (s *txnStore) abandonStep(slot uint16) {
	if step := s.paused[slot]; step != nil {
		delete(s.paused, slot)
		step.stop()
	}
}

// abandonSteps ends the coroutines when the node closes. Their entries stay, so that no event loop runs a round.
func (d *Driver) abandonSteps() {
	d.runner.Lock()
	defer d.runner.Unlock()
	for _, step := range d.store.paused {
		step.stop()
	}
}
