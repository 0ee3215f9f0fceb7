package clock

import (
	"math"
	"sync"
	"time"
)

// Periodic is a recurring task with coalesced wake-ups. Waking an idle process costs more than the task, so tasks run
// when the process is awake anyway: see [RunDue].
type Regular struct {
	every time.Duration
	do    func()

	mu struct {
		sync.Mutex
		last time.Time
		over bool
	}
}

const (
	// A task may be late by its interval divided by slackDivisor if nothing wakes the process.
	lateBy = 2
	// runDueTimeout is how long the fallback timer waits for the next call to RunDue.
	pacedFor = time.Second
)

// schedule holds the active tasks. They share one fallback timer, because the runtime wakes up even for the old
// deadlines of a reset timer.
type schedule struct {
	sync.Mutex
	all   map[*Regular]struct{}
	along time.Time
	timer *time.Timer // created on demand
	at    time.Time   // deadline of timer; zero if unarmed
}

// The timers of a testing/synctest bubble cannot be used outside it, so bubbles have a schedule of their own.
var realSchedule, simulatedSchedule schedule

// currentSchedule returns the schedule for the caller's clock.
func currentSchedule() *schedule {
	if Simulated() {
		return &simulatedSchedule
	}
	return &realSchedule
}

// Every calls do at 1 to 1.5 times the given interval, until Stop. If calls to RunDue cease, one gap may last
// runDueTimeout. do must be quick and must not call Stop. Calls may overlap with Stop, but not with each other.
func Regularly(every time.Duration, do func()) *Regular {
	r := &Regular{every: every, do: do}
	r.mu.last = time.Now()
	regulars := currentSchedule()
	regulars.Lock()
	defer regulars.Unlock()
	if regulars.all == nil {
		regulars.all = map[*Regular]struct{}{}
	}
	regulars.all[r] = struct{}{}
	due := r.mu.last.Add(r.most())
	if paced := regulars.along.Add(pacedFor); due.Before(paced) {
		due = paced
	}
	if regulars.at.IsZero() || due.Before(regulars.at) {
		regulars.setTimer(due)
	}
	return r
}

func (r *Regular) most() time.Duration { return r.every + r.every/lateBy }

// setTimer arms the fallback timer. The caller must hold the lock.
func (s *schedule) setTimer(at time.Time) {
	s.at = at
	if in := time.Until(at); s.timer == nil {
		s.timer = time.AfterFunc(in, s.byItself)
	} else {
		s.timer.Reset(in)
	}
}

// onTimer runs the overdue tasks, unless RunDue was called recently.
func (s *schedule) byItself() {
	s.Lock()
	now := time.Now()
	if next := s.along.Add(pacedFor); now.Before(next) {
		s.setTimer(next)
		s.Unlock()
		return
	}
	s.at = time.Time{}
	s.Unlock()
	next := time.Duration(math.MaxInt64)
	for _, r := range s.list() {
		next = min(next, r.look(r.most()))
	}
	if next == math.MaxInt64 {
		return // no active tasks
	}
	s.Lock()
	defer s.Unlock()
	// a new task may have armed the timer
	if at := time.Now().Add(next); len(s.all) > 0 && (s.at.IsZero() || at.Before(s.at)) {
		s.setTimer(at)
	}
}

func (s *schedule) list() []*Regular {
	s.Lock()
	defer s.Unlock()
	all := make([]*Regular, 0, len(s.all))
	for r := range s.all {
		all = append(all, r)
	}
	return all
}

// NewTicker is like [Every], but sends on a channel. It drops ticks if the receiver is slow.
func Rounds(every time.Duration) (rounds <-chan struct{}, r *Regular) {
	c := make(chan struct{}, 1)
	return c, Regularly(every, func() {
		select {
		case c <- struct{}{}:
		default:
		}
	})
}

// RunDue runs all due tasks. Code that wakes the process several times a second calls it, such as Raft heartbeats.
func Along() {
	regulars := currentSchedule()
	regulars.Lock()
	if len(regulars.all) > 0 {
		regulars.along = time.Now()
	}
	regulars.Unlock()
	for _, r := range regulars.list() {
		r.look(r.every)
	}
}

// runIfDue runs the task if its last run was at least minGap ago. It returns the longest delay until the next run.
func (r *Regular) look(least time.Duration) (next time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	ago := now.Sub(r.mu.last)
	switch {
	case r.mu.over:
		return math.MaxInt64
	case ago < least:
		return r.most() - ago
	}
	r.mu.last = now
	r.do()
	return r.most()
}

// Stop cancels the task.
func (r *Regular) Stop() {
	regulars := currentSchedule()
	regulars.Lock()
	delete(regulars.all, r)
	if len(regulars.all) == 0 && regulars.timer != nil { // an empty schedule keeps no state
		regulars.timer.Stop()
		regulars.along, regulars.timer, regulars.at = time.Time{}, nil, time.Time{}
	}
	regulars.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.over = true
}
