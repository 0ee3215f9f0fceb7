//go:build linux && !front_portable

package netloop

import "time"

const (
	// quietWait is how long a loop under load waits without a word to the scheduler.
	quietWait = 2 * time.Millisecond
	// quietAfter is how many batches must have followed each other within quietWait until a loop counts as under load (a count).
	quietAfter = 8
)

// quiet decides when a loop waits without a word to the scheduler. That pays only if something comes meanwhile. If nothing
// does, the scheduler's monitor thread wakes again and again for the whole wait, because it takes the loop for busy, and an
// idle node spends most of its time on that. So only a loop under load waits in this way.
//
// Load shows in batches that follow each other soon, and its end in a quiet wait in which nothing came. A long time between
// two batches is no sign of its end: the first one may have had much to do, or the system gave the processor to another
// process.
type quiet struct {
	allowed bool          // the loops leave processors to others
	last    time.Duration // when the last batch began
	quick   int           // batches in a row that began within quietWait after the one before, quietAfter at most
	vain    bool          // nothing came in the last quiet wait
}

// next is how long the wait after the batch that began at now may be quiet; 0 = not at all.
func (q *quiet) next(now time.Duration) time.Duration {
	switch late := now-q.last >= quietWait; {
	case late && (q.vain || q.quick < quietAfter):
		q.quick = 0
	case !late && q.quick < quietAfter:
		q.quick++
	}
	q.last, q.vain = now, false
	if !q.allowed || q.quick < quietAfter {
		return 0
	}
	return quietWait
}
