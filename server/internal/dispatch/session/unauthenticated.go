package session

import (
	"cmp"
	"errors"
	"log/slog"
	"sync"
	"time"
)

// Limits on unauthenticated clients. Anyone who reaches the port is one, so these apply regardless of the settings.
// Most clients authenticate in their first request, and never notice.
//   - Connections: at maxclients, the oldest unauthenticated client is evicted for a new one.
//   - Time and memory: see AuthTimeout, maxUnauthOutput and MaxUnauthInput.
//   - CPU: their connections have low priority, and their reads are rate-limited after the first freeReads.
const (
	// AuthTimeout is how long a client may stay unauthenticated: long enough to type a password.
	LoginWithin = time.Minute

	// maxUnauthOutput limits the unread replies of one client, in bytes, as in Redis.
	maxUnheard = 16 << 10

	// MaxUnauthInput limits their incomplete requests per node, in bytes. The event loops get equal shares.
	StrangerBytes = 8 << 20
	fairBytes     = 512 // bytes that each client may always buffer; enough for AUTH

	// freeReads is how many reads of netloop.ShortRead bytes a handshake may need: HELLO, AUTH, CLIENT SETINFO.
	freeReads = 4

	// The read rate per event loop. Even with the shortest requests, it uses only a fortieth of the loop's time.
	strangersAtOnce = 2
	strangerTurn    = 4 * time.Millisecond
)

var (
	errNoLogin    = errors.New("authentication timed out")
	errNoPlace    = errors.New("evicted for a new client")
	errTooMuch    = errors.New("unauthenticated clients use too much memory")
	errUnlistened = errors.New("too many unread replies")
)

// unauthClient is the extra state of an unauthenticated session. Except for the list fields, its event loop owns it.
type stranger struct {
	s      *Session
	since  int64 // unix ms
	reads  int
	held   int  // bytes of an incomplete request
	queued bool // in unauthThrottle.queue

	before, behind *stranger // in unauthList
	listed         bool
}

// unauthThrottle rate-limits an event loop's reads from unauthenticated clients.
type lobby struct {
	queue []*stranger
	next  time.Duration // monotonic: when the next clients are resumed
	held  int           // input buffered for all of them, in bytes
}

// unauthList lists the unauthenticated clients of all event loops, oldest first.
type strangers struct {
	mu          sync.Mutex // guards the list; nothing is locked under it
	first, last *stranger
}

func (q *strangers) add(st *stranger) {
	q.mu.Lock()
	defer q.mu.Unlock()
	st.listed, st.before = true, q.last
	if q.last == nil {
		q.first = st
	} else {
		q.last.behind = st
	}
	q.last = st
}

func (q *strangers) remove(st *stranger) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.unlist(st)
}

func (q *strangers) unlist(st *stranger) {
	if !st.listed {
		return
	}
	if st.before == nil {
		q.first = st.behind
	} else {
		st.before.behind = st.behind
	}
	if st.behind == nil {
		q.last = st.before
	} else {
		st.behind.before = st.before
	}
	st.before, st.behind, st.listed = nil, nil, false
}

// evictOldest disconnects the oldest unauthenticated client, and reports whether there was one.
func (q *strangers) makeRoom() bool {
	q.mu.Lock()
	st := q.first
	if st != nil {
		q.unlist(st)
	}
	q.mu.Unlock()
	return st != nil && st.s.l.ev.Post(func() {
		if st.s.login == st {
			st.turnAway(errNoPlace)
		}
	})
}

// syncAuthState applies or lifts the limits on unauthenticated clients, to match s.authed.
func (s *Session) meet() {
	switch st := s.login; {
	case s.authed && st != nil:
		s.login = nil
		s.l.node.strangers.remove(st)
		s.l.lobby.held -= st.held
	case !s.authed && st == nil:
		s.login = &stranger{s: s, since: s.l.ev.Now()}
		s.l.node.strangers.add(s.login)
	}
	s.c.ReadShort(!s.authed)
	s.c.Aside(!s.authed)
}

// dropAuthState removes a closing session from the unauthenticated clients.
func (s *Session) forget() {
	s.authed = true
	s.meet()
}

// authIfNoPassword authenticates the session if requirepass has been cleared, and reports whether it did.
func (s *Session) letIn() bool {
	if s.l.node.Settings.Load().RequirePass != "" {
		return false
	}
	s.authed = true
	s.setLimits()
	return true
}

// afterRead enforces the memory limits and the read rate after the client's input was processed.
func (st *stranger) heard() {
	s, l := st.s, st.s.l
	held := s.rd.Buffered()
	l.lobby.held += held - st.held
	st.held = held
	if held > fairBytes && l.lobby.held > cmp.Or(l.view.Settings.MaxUnauthenticated, StrangerBytes)/l.node.Loops {
		st.turnAway(errTooMuch)
		return
	}
	if st.reads++; st.reads <= freeReads || s.blocked() {
		return
	}
	if s.c.Untaken() > maxUnheard {
		st.turnAway(errUnlistened)
		return
	}
	s.c.Pause()
	if !st.queued {
		st.queued = true
		l.lobby.queue = append(l.lobby.queue, st)
	}
}

// ResumeUnauthenticated resumes reading from the next throttled clients, if the interval has passed.
func (l *Manager) HearStrangers() {
	q := &l.lobby
	if len(q.queue) == 0 || l.ev.Mono() < q.next {
		return
	}
	q.next = l.ev.Mono() + strangerTurn
	for n := 0; n < strangersAtOnce && len(q.queue) > 0; {
		st := q.queue[0]
		q.queue[0] = nil
		q.queue = q.queue[1:]
		st.queued = false
		if st.s.login == st && !st.s.blocked() {
			st.s.c.Resume()
			n++
		}
	}
	if len(q.queue) == 0 {
		q.queue = nil
	}
}

func (st *stranger) turnAway(why error) {
	s := st.s
	if s.c.Closed() {
		return
	}
	s.tell(&s.l.node.strange, slog.LevelInfo, "closing the connection of a client that has not logged in", slog.Any("why", why))
	s.ending = true
	s.c.Close(why)
}

// Strangers returns the number of unauthenticated clients.
func (d *Shared) Strangers() (count int) {
	q := &d.strangers
	q.mu.Lock()
	defer q.mu.Unlock()
	for st := q.first; st != nil; st = st.behind {
		count++
	}
	return count
}

// HeldByStrangers returns the bytes of incomplete requests that this loop buffers for unauthenticated clients.
func (l *Manager) HeldByStrangers() int { return l.lobby.held }
