package session

import (
	"slices"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/internal/dispatch/order"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// The backlog.
//
// A request that has passed Session.try, but must wait for earlier ones, reserves its reply and joins the backlog. The
// session goes on reading, and independent commands overtake it. backlog_drain.go dispatches the entries in order,
// and backlog_batch.go combines those that would wait for each other.
//
// Commands that may change the session, such as SELECT, AUTH or QUIT, park until the backlog is answered. So entries
// need no copy of that state.

const (
	// maxBacklogBytes limits the requests in a backlog. The reply ring limits their number.
	maxBacklogBytes = 1 << 20
	// maxBacklogRequest is the size in bytes above which a request parks instead.
	maxBacklogRequest = 64 << 10
	// An event loop keeps maxSpareBacklogs for reuse, each with memory for at most maxSpareEntries.
	maxSpareBacklogs, maxSpareEntries = 64, 320
)

// backlog exists while a session has postponed requests that are not answered.
type backlog struct {
	order.Backlog[postponed]
	s *Session

	waiting wait.Entry // queued while the first entry cannot be dispatched
	bytes   int        // size of the entries' requests
	held    int        // size of the replies that entries have left at replication barriers since Sent was empty
	raws    arena[byte]
	slots   arena[uint16]
	batch   batchState
	share   windowShare

	scheduled  bool // in Manager.readyBacklogs
	draining   bool // drain is running
	serialized bool // the executor has called Session.Serialize for the entry being dispatched
}

// postponed is a request in a backlog.
type postponed struct {
	row      *command.Row
	raw      []byte
	admitted *acl.User // the rights that it has passed
	consumes bool      // it must not run late for a client that is gone
}

type backlogEntry = order.Entry[postponed]

// arena copies slices into shared chunks. The garbage collector frees a full chunk with its last slice.
type arena[T any] []T

const maxArenaChunk = 8 << 10 // elements

func (a *arena[T]) clone(p []T) []T {
	if len(p) > maxArenaChunk/4 {
		return slices.Clone(p)
	}
	if cap(*a)-len(*a) < len(p) {
		*a = make([]T, 0, min(2*(cap(*a)+len(p)), maxArenaChunk))
	}
	*a = append(*a, p...)
	return (*a)[len(*a)-len(p):]
}

// hasBacklog reports whether postponed requests have yet to be dispatched.
func (s *Session) hasBacklog() bool { return s.backlog != nil && s.backlog.Len() > 0 }

// usesBacklog reports whether the session may read on while a call of row waits, or makes later commands wait.
func (s *Session) usesBacklog(row *command.Row) bool {
	if !s.mayShortcut(backlogModes) || s.subs.subscribed() {
		return false
	}
	if s.subs.tracks() && !s.subs.state.mayRunLater() {
		return false
	}
	// Monitors should see the commands of a script before the client's next command.
	return !row.Has(command.Blocking) && (!row.RunsScript() || !s.mgr.monitored())
}

// mayPostpone reports whether a request of size bytes can join the backlog.
func (s *Session) mayPostpone(row *command.Row, args [][]byte, size int) bool {
	switch {
	case !s.usesBacklog(row), row.Op == command.OpMigrate, row.Op == command.OpSync:
		return false
	case size > maxBacklogRequest, s.backlog != nil && s.backlog.bytes+size > maxBacklogBytes:
		return false
	case !s.out.empty() && s.out.inFlight.Epoch != s.mgr.view.Map.Epoch: // only an empty pipeline adopts the new map
		return false
	case row.IsTransaction():
		return len(s.txn.multi.watched) == 0 && !s.txn.multi.queue.Publishes()
	}
	return row.Publishes() || row.Route == command.ByKey && !runsAlone(row, args)
}

// postpone adds a request that must wait for earlier ones to the backlog, or else returns the delay that parks it.
func (s *Session) postpone(row *command.Row, args [][]byte, raw []byte, kind order.Kind) delay {
	if !s.mayPostpone(row, args, len(raw)) {
		return delay{why: wait.Order}
	}
	e := backlogEntry{Pos: s.reserveReplyTo(row, args)}
	s.out.at(e.Pos).postponed = true
	if s.backlog == nil {
		s.openBacklog(e.Pos)
	}
	b := s.backlog
	if b.Len() == 0 {
		b.raws, b.slots = b.raws[:0], b.slots[:0]
	}
	if e.Kind = kind; kind == order.Publish {
		e.Slots = b.slots.clone([]uint16{ring.SlotOf(args[1])})
	} else {
		e.Slots = b.slots.clone(s.mgr.slotsOf(row, args))
	}
	e.Request = postponed{row: row, raw: b.raws.clone(raw), admitted: s.caller.User}
	if row.IsTransaction() {
		e.Request.consumes = s.txn.multi.queue.Consumes()
	} else {
		e.Request.consumes = row.Consumes(args)
	}
	e.Barrier = e.Request.consumes // so that withdrawing it leaves no gap in the pipeline
	e.Traits = s.mgr.traitsOf(row, args, e.Footprint)
	s.out.forgetAnswered()
	b.Add(e, &s.out.inFlight)
	b.bytes += len(raw)
	s.mgr.counters.Count[stats.Backlogged]++
	b.schedule()
	return delay{}
}

// pop removes the first entry.
func (b *backlog) pop() {
	e := &b.Entries()[0]
	if e.Batchable && b.s.backoff.singly > 0 {
		b.s.backoff.singly--
	}
	b.bytes -= len(e.Request.raw)
	b.waiting.Deadline = 0
	b.Pop()
}

// holds reports whether the pending reply at pos belongs to an entry. b may be nil.
func (b *backlog) holds(pos uint32) bool {
	if b == nil || b.Len() == 0 {
		return false
	}
	return b.s.out.at(pos).postponed && !order.Before(pos, b.Entries()[0].Pos)
}

// dropFrom discards the entries if none precedes pos, whose reply the caller completes. b may be nil.
func (b *backlog) dropFrom(pos uint32) {
	for b != nil && b.Len() > 0 && !order.Before(b.Entries()[0].Pos, pos) {
		at := b.Entries()[0].Pos
		if b.pop(); at != pos {
			b.s.Complete(at, nil)
		}
	}
}

// openBacklog gives the session an empty backlog, whose first entry will have that position.
func (s *Session) openBacklog(pos uint32) {
	mgr := s.mgr
	if n := len(mgr.spareBacklogs); n > 0 {
		s.backlog, mgr.spareBacklogs = mgr.spareBacklogs[n-1], mgr.spareBacklogs[:n-1]
	} else {
		s.backlog = new(backlog)
	}
	s.backlog.s = s
	mgr.shared.backlogs.Add(1)
	s.backlog.Sent.Reset(mgr.view.Map.Epoch, pos)
}

// closeBacklog releases the backlog, if there is one. It has entries only if the session has closed.
func (s *Session) closeBacklog() {
	b, mgr := s.backlog, s.mgr
	if b == nil || b.draining {
		return
	}
	b.returnShare()
	s.backlog = nil
	mgr.anyReset = mgr.anyReset || s.c.WasReset() // CloseReset may have spared the session
	mgr.shared.backlogs.Add(-1)
	mgr.req.Queue.Remove(&b.waiting)
	if b.Len() == 0 && b.Cap() <= maxSpareEntries && len(mgr.spareBacklogs) < maxSpareBacklogs {
		*b = backlog{Backlog: b.Backlog, raws: b.raws, slots: b.slots}
		mgr.spareBacklogs = append(mgr.spareBacklogs, b)
	}
}
