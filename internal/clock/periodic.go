package clock

import (
	"math"
	"sync"
	"time"
)

// Periodic is a recurring task with coalesced wake-ups. Waking an idle process costs more than the task, so tasks run
// when the process is awake anyway: see [RunDue].
type Periodic struct {
	interval time.Duration
	do       func()

	mu struct {
		sync.Mutex
		last    time.Time
		stopped bool
	}
}

const (
	// A task may be late by its interval divided by slackDivisor if nothing wakes the process.
	slackDivisor = 2
	// runDueTimeout is how long the fallback timer waits for the next call to RunDue.
	runDueTimeout = time.Second
)

// schedule holds the active tasks. They share one fallback timer, because the runtime wakes up even for the old
// deadlines of a reset timer.
type schedule struct {
	sync.Mutex
	tasks      map[*Periodic]struct{}
	lastRunDue time.Time
	timer      *time.Timer // created on demand
	at         time.Time   // deadline of timer; zero if unarmed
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
func Every(interval time.Duration, do func()) *Periodic {
	r := &Periodic{interval: interval, do: do}
	r.mu.last = time.Now()
	s := currentSchedule()
	s.Lock()
	defer s.Unlock()
	if s.tasks == nil {
		s.tasks = map[*Periodic]struct{}{}
	}
	s.tasks[r] = struct{}{}
	due := r.mu.last.Add(r.maxGap())
	if paced := s.lastRunDue.Add(runDueTimeout); due.Before(paced) {
		due = paced
	}
	if s.at.IsZero() || due.Before(s.at) {
		s.setTimer(due)
	}
	return r
}

func (p *Periodic) maxGap() time.Duration { return p.interval + p.interval/slackDivisor }

// setTimer arms the fallback timer. The caller must hold the lock.
func (s *schedule) setTimer(at time.Time) {
	s.at = at
	if in := time.Until(at); s.timer == nil {
		s.timer = time.AfterFunc(in, s.onTimer)
	} else {
		s.timer.Reset(in)
	}
}

// onTimer runs the overdue tasks, unless RunDue was called recently.
func (s *schedule) onTimer() {
	s.Lock()
	now := time.Now()
	if next := s.lastRunDue.Add(runDueTimeout); now.Before(next) {
		s.setTimer(next)
		s.Unlock()
		return
	}
	s.at = time.Time{}
	s.Unlock()
	next := time.Duration(math.MaxInt64)
	for _, r := range s.list() {
		next = min(next, r.runIfDue(r.maxGap()))
	}
	if next == math.MaxInt64 {
		return // no active tasks
	}
	s.Lock()
	defer s.Unlock()
	// a new task may have armed the timer
	if at := time.Now().Add(next); len(s.tasks) > 0 && (s.at.IsZero() || at.Before(s.at)) {
		s.setTimer(at)
	}
}

func (s *schedule) list() []*Periodic {
	s.Lock()
	defer s.Unlock()
	all := make([]*Periodic, 0, len(s.tasks))
	for r := range s.tasks {
		all = append(all, r)
	}
	return all
}

// NewTicker is like [Every], but sends on a channel. It drops ticks if the receiver is slow.
func NewTicker(interval time.Duration) (ticks <-chan struct{}, r *Periodic) {
	c := make(chan struct{}, 1)
	return c, Every(interval, func() {
		select {
		case c <- struct{}{}:
		default:
		}
	})
}

// RunDue runs all due tasks. Code that wakes the process several times a second calls it, such as Raft heartbeats.
func RunDue() {
	s := currentSchedule()
	s.Lock()
	if len(s.tasks) > 0 {
		s.lastRunDue = time.Now()
	}
	s.Unlock()
	for _, r := range s.list() {
		r.runIfDue(r.interval)
	}
}

// runIfDue runs the task if its last run was at least minGap ago. It returns the longest delay until the next run.
func (p *Periodic) runIfDue(minGap time.Duration) (next time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	ago := now.Sub(p.mu.last)
	switch {
	case p.mu.stopped:
		return math.MaxInt64
	case ago < minGap:
		return p.maxGap() - ago
	}
	p.mu.last = now
	p.do()
	return p.maxGap()
}

// Stop cancels the task.
func (p *Periodic) Stop() {
	s := currentSchedule()
	s.Lock()
	delete(s.tasks, p)
	if len(s.tasks) == 0 && s.timer != nil { // an empty schedule keeps no state
		s.timer.Stop()
		s.lastRunDue, s.timer, s.at = time.Time{}, nil, time.Time{}
	}
	s.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.stopped = true
}
