//go:build linux && !front_portable

package netloop

import "time"

const (
	// rawWaitTimeout is how long a busy loop waits in a raw system call.
	rawWaitTimeout = 2 * time.Millisecond
	// rawWaitAfter is how many consecutive batches, each within rawWaitTimeout of the last, make a loop busy.
	rawWaitAfter = 8
)

// rawWait decides when a loop waits in a raw system call, unseen by Go's scheduler. That pays only under load: sysmon
// keeps waking during such a wait, which would dominate an idle node's CPU time.
//
// Load begins with batches in quick succession, and ends when a raw wait times out. A long gap alone does not end it,
// since the batch may have been long or the thread descheduled.
type rawWait struct {
	allowed  bool          // GOMAXPROCS exceeds the number of loops, so other goroutines can still run
	last     time.Duration // when the last batch began
	quick    int           // consecutive quick batches, capped at rawWaitAfter
	timedOut bool          // the last raw wait returned no event
}

// next returns the raw wait timeout after the batch that began at now; 0 means none.
func (w *rawWait) next(now time.Duration) time.Duration {
	switch late := now-w.last >= rawWaitTimeout; {
	case late && (w.timedOut || w.quick < rawWaitAfter):
		w.quick = 0
	case !late && w.quick < rawWaitAfter:
		w.quick++
	}
	w.last, w.timedOut = now, false
	if !w.allowed || w.quick < rawWaitAfter {
		return 0
	}
	return rawWaitTimeout
}
