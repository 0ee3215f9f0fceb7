package txn

import "github.com/ringcache/ringcache/internal/writeid"

// progress counts how often a transaction has got further than all its earlier attempts.
type progress struct {
	count int32
	// The most that an attempt has reached: locks, locks without a gap from the lowest slot on, and step numbers.
	locks, lockedPrefix, step int32
}

// reach raises one of the maximums to n.
func (p *progress) reach(maximum *int32, n int) {
	if int32(n) > *maximum {
		*maximum = int32(n)
		p.count++
	}
}

// Progress returns a number that rises whenever the request's transaction gets further than before, in its locks or in
// its steps. Attempts that keep failing at the same point do not raise it. It is 0 for an unknown request.
func (sm *StateMachine) Progress(request writeid.ID) int {
	if r := sm.requests[requestKey(request)]; r != nil {
		return int(r.progress.count)
	}
	return 0
}
