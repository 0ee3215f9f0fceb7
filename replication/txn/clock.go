package txn

// An attempt has one time, which its coordinator picks just before the first Work.Next. All participants use it for
// expiry and for relative TTLs.
//
// A slot that is locked later may already have deleted a key that was alive at that time. So each grant carries the
// slot's expiry horizon, and the attempt restarts if that is past its time. The next attempt locks the slot first.

// Clock gives a [StateMachine] wall-clock times, in Unix milliseconds.
type Clock interface {
	Now() int64
	// ExpiryHorizon returns a time by which everything that expiry has deleted from a local slot had expired.
	ExpiryHorizon(slot uint16) int64
}

// Timed is a [Work] that needs its attempt's time. SetTime is called before the attempt's first Next.
type Timed interface{ SetTime(unixMillis int64) }

// SetTime gives work its attempt's time, if it is [Timed].
func SetTime(work Work, unixMillis int64) {
	if w, ok := work.(Timed); ok {
		w.SetTime(unixMillis)
	}
}

const (
	// maxSkewMillis is how far a node trusts another's clock. A wrong clock must not expire the keys of other nodes.
	maxSkewMillis = 1000
	// maxClockRestarts limits a request's restarts for expiry. A script may keep finding new slots with expiring keys.
	maxClockRestarts = 3
)

// attemptClock is a coordinator's state of the time.
type attemptClock struct {
	time     int64 // of the current attempt, once it has started
	horizon  int64 // the latest expiry horizon that a grant has reported
	restarts int
}

// freezeTime picks the time of an attempt.
func (sm *StateMachine) freezeTime(r *coordinator) {
	if sm.opt.Clock == nil {
		return
	}
	r.clock.time = max(sm.opt.Clock.Now(), r.clock.horizon)
	SetTime(r.work, r.clock.time)
}

// horizon returns the latest expiry horizon of local slots.
func (sm *StateMachine) horizon(slots ...uint16) (latest int64) {
	if sm.opt.Clock != nil {
		for _, slot := range slots {
			latest = max(latest, sm.opt.Clock.ExpiryHorizon(slot))
		}
	}
	return latest
}

// lockedTooLate records the horizon of a grant, and reports whether the attempt must restart with a later time.
func (sm *StateMachine) lockedTooLate(r *coordinator, horizon int64) bool {
	c := &r.clock
	if horizon <= max(c.time, c.horizon) || sm.opt.Clock == nil || horizon > sm.opt.Clock.Now()+maxSkewMillis {
		return false
	}
	if c.horizon = horizon; !r.started() || c.restarts == maxClockRestarts {
		return false
	}
	c.restarts++
	return true
}

// stamp completes the times of a message to another node.
func (sm *StateMachine) stamp(m *Message) {
	switch {
	case m.Time == 0:
	case !sm.oneRound():
		m.Time = 0
	case m.Kind == MsgRun:
		m.Age = max(0, sm.opt.Clock.Now()-m.Time)
	}
}

// frozenTime is the time that a participant has chosen at an attempt's first step.
type frozenTime struct {
	time int64
	slot uint16 // any slot that the attempt has locked
}

// StepTime returns the time for the step that Store.Run is executing. If the coordinator is of 0.2.0, or its clock is
// too far off, the result is an estimate by the local clock. All steps of an attempt on this node get the same result.
func (sm *StateMachine) StepTime() int64 {
	step := &sm.running
	if step.from == sm.opt.Self {
		return step.time
	}
	if frozen, ok := sm.times[step.id]; ok {
		return frozen.time
	}
	time := step.time
	if own := sm.opt.Clock.Now() - step.age; max(own-time, time-own) > maxSkewMillis {
		time = own
	}
	if !step.final {
		sm.times[step.id] = frozenTime{time, step.lock.Slot}
	}
	return time
}
