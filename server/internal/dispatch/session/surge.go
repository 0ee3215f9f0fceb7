package session

import (
	"time"

	"github.com/ringcache/ringcache/server/internal/dispatch/router"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
)

// Backpressure on pipelined transactions.
//
// A transaction in flight cannot be taken back, and every command on its slots waits for it. So an event loop keeps
// only as many pipelined transactions in flight as it completes in surgeDelay, which by Little's law is then their
// latency. Further backlogs wait in arrival order, and a session whose backlog is full stops reading. A transaction
// that is not pipelined needs no turn, since its connection waits for it.
//
// Clients that time out and reconnect escape that pressure, and leave their work behind. As the last resort, such a
// pipeline is dropped if its turn takes long. That of a client which closes without waiting for replies always runs.

const (
	// surgeDelay is the latency that the window aims at, and the interval at which it adapts.
	surgeDelay = 100 * time.Millisecond
	// The bounds of the window, in transactions. The lower one fills a few group commits.
	minSurgeWindow, maxSurgeWindow = 1 << 9, 1 << 16
	// minSilence is how long a client must have sent nothing before its hangup shows that it was waiting for replies.
	// It exceeds minClientTimeout, because an overloaded node is late in noticing a hangup.
	minSilence = 250 * time.Millisecond
	// maxAbandonedWait is how long the pipeline of a client that has timed out may wait for its turn.
	maxAbandonedWait = time.Second
)

// surgeWindow limits the transactions that an event loop's backlogs have in flight.
type surgeWindow struct {
	inFlight  int
	extra     int           // how far the window exceeds minSurgeWindow
	completed int           // since adaptedAt
	adaptedAt time.Duration // monotonic
}

func (w *surgeWindow) full() bool { return w.inFlight >= minSurgeWindow+w.extra }

// adapt sizes the window. If nothing completes, the cause is not load but a failed node or a long script, and the
// window grows so that transactions on other slots proceed.
func (w *surgeWindow) adapt(now time.Duration) {
	elapsed, size := now-w.adaptedAt, minSurgeWindow+w.extra
	switch {
	case elapsed < surgeDelay:
		return
	case w.completed == 0 && w.full():
		size *= 2
	default:
		size = max(size/2, int(time.Duration(w.completed)*surgeDelay/elapsed))
	}
	w.extra, w.completed, w.adaptedAt = min(max(size, minSurgeWindow), maxSurgeWindow)-minSurgeWindow, 0, now
}

// windowShare is what a backlog holds of the surgeWindow.
type windowShare struct {
	size int    // transactions
	from uint32 // the position of the first
}

// mustAwaitTurn reports whether the first entry is a transaction that must wait in the queue for the window. One that
// has waited for its slot keeps its deadline instead.
func (b *backlog) mustAwaitTurn() bool {
	mgr := b.s.mgr
	if b.batch.members > 0 || !b.Entries()[0].Locks || b.waiting.Deadline != 0 {
		return false
	}
	if b.Sent.Empty() {
		b.returnShare()
	}
	mgr.surge.adapt(mgr.loop.Mono())
	if first := wait.First[*backlog](&mgr.req.Queue, wait.Turn); mgr.surge.full() || first != nil && first != b {
		if b.waiting.Why != wait.Turn {
			b.waiting.Since = mgr.loop.Mono()
		}
		return true
	}
	if b.waiting.Why == wait.Turn {
		mgr.req.Queue.Remove(&b.waiting)
	}
	return false
}

// takeShare counts the transactions among entries, which are about to leave the backlog.
func (b *backlog) takeShare(entries []backlogEntry) {
	for i := range entries {
		if !entries[i].Locks {
			continue
		}
		if b.share.size == 0 {
			b.share.from = entries[i].Pos
		}
		b.share.size++
		b.s.mgr.surge.inFlight++
	}
}

// returnShare ends the backlog's share, once it has nothing in flight. Entries that it still has did not complete.
func (b *backlog) returnShare() {
	mgr, end := b.s.mgr, b.s.out.tail
	if b.share.size == 0 {
		return
	}
	if b.Len() > 0 {
		end = b.Entries()[0].Pos
	}
	mgr.surge.completed += min(b.share.size, int(end-b.share.from))
	mgr.surge.inFlight -= b.share.size
	b.share.size = 0
}

// hasTurn reports whether a backlog waits for the window, although that has capacity.
func (mgr *Manager) hasTurn() bool { return mgr.req.Queue.Len(wait.Turn) > 0 && !mgr.surge.full() }

// giveTurns drains the backlogs that wait for the window, oldest first, until it is full.
func (mgr *Manager) giveTurns() {
	for n := mgr.req.Queue.Len(wait.Turn); n > 0 && mgr.hasTurn(); n-- {
		wait.First[*backlog](&mgr.req.Queue, wait.Turn).drain()
	}
}

// checkTurns adapts the window, and drops the pipelines that their clients have abandoned.
func (mgr *Manager) checkTurns(now time.Duration) {
	mgr.surge.adapt(now)
	for _, b := range wait.Owners[*backlog](&mgr.req.Queue, wait.Turn) {
		h := &b.s.hangup
		if !h.timedOut || b.Len() == 0 || now-b.waiting.Since < maxAbandonedWait {
			continue
		}
		if first := b.Entries()[0].Pos; h.presenceAt(first) == router.Absent {
			b.s.Withdrawn(first)
		}
	}
}
