package session

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
)

// Backpressure on pipelined transactions.
//
// A transaction in flight cannot be canceled, and every command on its slots waits for it. So an event loop keeps
// only as many pipelined transactions in flight as it completes in surgeDelay, which by Little's law is then their
// latency. Further backlogs wait in arrival order, and a session whose backlog is full stops reading. A transaction
// that is not pipelined needs no turn, since its connection waits for it.
//
// Clients that time out and reconnect escape that pressure, and leave their work behind. As the last resort, such a
// pipeline is dropped if it waits for long among many others, and only after a reset has shown that nobody reads its
// replies. That of a client which half-closes, turns replies off, or closes without waiting for them always runs.

const (
	// surgeDelay is the latency that the window aims at, and the interval at which it adapts.
	surgeDelay = 200 * time.Millisecond
	// surgeStall is how long no transaction must complete before those in flight count as stuck.
	surgeStall = time.Second
	// The bounds of the window, in transactions. The event loops share the lower one, which fills a group commit.
	minSurgeWindow, maxSurgeWindow = 1 << 8, 1 << 16
	// surgeBacklogs is how many backlogs a node may have before the window applies. So few limit themselves, and the
	// window would only make their group commits smaller, which costs CPU time.
	surgeBacklogs = 128
	// minSilence is how long a client must have sent nothing before its hangup shows that it was waiting for replies.
	// It exceeds minClientTimeout, because an overloaded node is late in noticing a hangup.
	minSilence = 250 * time.Millisecond
	// maxAbandonedWait is how long after its last input a client that has timed out may still wait for turns. It does
	// not restart at each turn, since a pipeline may need one per transaction.
	maxAbandonedWait = time.Second
	// sparedPipelines is how many clients that have timed out may wait on an event loop before any pipeline is dropped.
	// So few do not prolong a surge.
	sparedPipelines = 8
)

// surgeWindow limits the transactions that an event loop's backlogs have in flight.
type surgeWindow struct {
	inFlight   int
	size       int
	completed  int           // since adaptedAt
	adaptedAt  time.Duration // monotonic
	progressAt time.Duration // monotonic: the last adaptation that found completions, or nothing in flight
}

func (w *surgeWindow) full() bool { return w.inFlight >= w.size }

// adapt sizes the window of one of that many event loops. If nothing completes for long, the cause is not load but a
// failed node or a long script, and the window grows so that transactions on other slots proceed.
func (w *surgeWindow) adapt(now time.Duration, loops int) {
	elapsed := now - w.adaptedAt
	if elapsed < surgeDelay && w.size > 0 {
		return
	}
	if w.completed > 0 || w.inFlight == 0 {
		w.progressAt = now
	}
	if now-w.progressAt < surgeStall {
		w.size = max(w.size/2, int(time.Duration(w.completed)*surgeDelay/max(elapsed, surgeDelay)))
	} else if w.full() {
		w.size *= 2
	}
	w.size, w.completed, w.adaptedAt = min(max(w.size, minSurgeWindow/max(1, loops), 1), maxSurgeWindow), 0, now
}

// windowIsFull reports whether the window has no capacity for the backlog. A client that has timed out does not limit
// itself, however few backlogs there are.
func (b *backlog) windowIsFull() bool {
	mgr := b.s.mgr
	return mgr.surge.full() && (mgr.inSurge() || b.s.hangup.timedOut)
}

func (mgr *Manager) inSurge() bool { return mgr.shared.backlogs.Load() > surgeBacklogs }

// overdue reports whether the client has timed out so long ago that its pipeline may be dropped.
func (h *hangup) overdue() bool { return h.timedOut && h.silence() >= maxAbandonedWait }

// mustProbe reports whether only the first entry may leave. A close looks like a half-close until the client's kernel
// answers a reply with a reset, and one transaction is the least work that produces a reply.
func (b *backlog) mustProbe() bool {
	s := b.s
	return s.hangup.overdue() && !s.c.WasReset() && s.c.Produced() <= s.hangup.endOffset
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
	mgr.surge.adapt(mgr.loop.Mono(), mgr.shared.Loops)
	if first := wait.First[*backlog](&mgr.req.Queue, wait.Turn); b.windowIsFull() || first != nil && first != b {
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
func (mgr *Manager) hasTurn() bool {
	return mgr.req.Queue.Len(wait.Turn) > 0 && !wait.First[*backlog](&mgr.req.Queue, wait.Turn).windowIsFull()
}

// giveTurns drains the backlogs that wait for the window, oldest first, until it is full.
func (mgr *Manager) giveTurns() {
	for n := mgr.req.Queue.Len(wait.Turn); n > 0 && mgr.hasTurn(); n-- {
		wait.First[*backlog](&mgr.req.Queue, wait.Turn).drain()
	}
}

// checkTurns adapts the window, and drops the pipelines that their clients have abandoned.
func (mgr *Manager) checkTurns(now time.Duration) {
	mgr.surge.adapt(now, mgr.shared.Loops)
	waiting := wait.Owners[*backlog](&mgr.req.Queue, wait.Turn)
	timedOut := slices.DeleteFunc(waiting, func(b *backlog) bool { return !b.s.hangup.timedOut || b.Len() == 0 })
	if len(timedOut) <= sparedPipelines {
		return
	}
	for _, b := range timedOut {
		if s := b.s; s.hangup.overdue() && s.c.WasReset() && b.isTail() {
			s.Withdrawn(b.Entries()[0].Pos)
		}
	}
}

// isTail reports whether the entries are the session's last requests, so that dropping them leaves no gap.
func (b *backlog) isTail() bool {
	return b.Len() > 0 && int(b.s.out.tail-b.Entries()[0].Pos) == b.Len()
}
