package clock

import (
	"math"
	"sync"
	"time"
)

// Regular is work that is done again and again, at no exact time. To wake up costs a process with nothing to do more than the work itself.
// So all regular work is done when something has woken the process anyway: see Along.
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
	// lateBy is the part of its interval by which regular work may be late where nothing wakes the process.
	lateBy = 2
	// pacedFor is for how long after a call of Along the next one is waited for.
	pacedFor = time.Second
)

// schedule is the regular work that has not been stopped, and one timer for all of it. A timer for each, which Along would set again, is dear: the runtime also wakes
// up at the times for which timers were set before.
type schedule struct {
	sync.Mutex
	all   map[*Regular]struct{}
	along time.Time   // when Along was called last
	timer *time.Timer // nil until it is needed
	at    time.Time   // when it fires; zero = it is not set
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

// Regularly calls do again and again until Stop. The time from one call to the next is every, or up to half as long again. When what has called Along ceases to
// do so, it is pacedFor once. do must be quick, and must not call Stop. Calls may overlap with the return of Stop, but not with each other.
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

// most is the longest time between two calls.
func (r *Regular) most() time.Duration { return r.every + r.every/lateBy }

// setTimer has the timer fire at that time. The caller holds the lock.
func (s *schedule) setTimer(at time.Time) {
	s.at = at
	if in := time.Until(at); s.timer == nil {
		s.timer = time.AfterFunc(in, s.byItself)
	} else {
		s.timer.Reset(in)
	}
}

// byItself does the work that is due where nobody calls Along.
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
		return // all have been stopped
	}
	s.Lock()
	defer s.Unlock()
	if at := time.Now().Add(next); len(s.all) > 0 && (s.at.IsZero() || at.Before(s.at)) { // another may have come meanwhile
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

// Rounds is Regularly for a goroutine: it sends on the channel unless the last round has not been taken yet.
func Rounds(every time.Duration) (rounds <-chan struct{}, r *Regular) {
	c := make(chan struct{}, 1)
	return c, Regularly(every, func() {
		select {
		case c <- struct{}{}:
		default:
		}
	})
}

// Along does all regular work that is due. Whatever wakes the process several times a second calls it, such as the
// heartbeats of the cluster's leader.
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

// look does the work if the last time is so long ago. It returns in how long the next time is due at the latest.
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

// Stop ends the calls.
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
