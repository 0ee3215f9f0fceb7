package session

import (
	"cmp"
	"errors"
	"log/slog"
	"sync"
	"time"
)

// Strangers are clients that have yet to log in, where there is a password. Whoever reaches the port is one, so all that they can have a node
// keep and do has a bound of its own, whatever the settings say. Most clients log in with their first request and never notice.
//
//	connections  when all places are taken, the stranger that came first makes room for the next client
//	time         LoginWithin, then the connection is closed
//	replies      one that leaves maxUnheard bytes of them unread is closed
//	requests     parts of requests that have not arrived whole share StrangerBytes; each may have fairBytes in any case
//	processor    others are served first (front.Conn.Aside), and after its first freeReads reads a stranger is heard in turn: strangersAtOnce of a loop each strangerTurn
const (
	// LoginWithin is long enough for a person who types the password.
	LoginWithin = time.Minute

	// maxUnheard is what Redis lets such a client leave unread, in bytes.
	maxUnheard = 16 << 10

	// StrangerBytes are for each node. Its loops have equal shares.
	StrangerBytes = 8 << 20
	fairBytes     = 512 // more than a login takes

	// freeReads is how many reads of front.ShortRead bytes a client may need for its greetings: HELLO, AUTH, CLIENT SETINFO.
	freeReads = 4

	// strangersAtOnce reads, full of the shortest requests, take a fortieth of strangerTurn.
	strangersAtOnce = 2
	strangerTurn    = 4 * time.Millisecond
)

var (
	errNoLogin    = errors.New("it has had a minute for that")
	errNoPlace    = errors.New("it makes room for another")
	errTooMuch    = errors.New("such clients hold too much memory")
	errUnlistened = errors.New("it does not read its replies")
)

// stranger is what there is of a session beside others until it has logged in. All but the list is its loop's.
type stranger struct {
	s      *Session
	since  int64 // unix ms
	reads  int
	held   int  // bytes of a request that has not arrived whole
	queued bool // in lobby.queue

	before, behind *stranger // in the list of strangers
	listed         bool
}

// lobby is where the strangers of a loop wait until they are heard.
type lobby struct {
	queue []*stranger
	next  time.Duration // monotonic: when the next ones are
	held  int           // bytes of all strangers of the loop
}

// strangers lists those of all loops, in the order in which they came.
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

// makeRoom closes the connection of the stranger that came first, and reports whether there was one.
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

// meet follows a session that has logged in, or has yet to.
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

// forget lets go of the stranger of a session that ends.
func (s *Session) forget() {
	s.authed = true
	s.meet()
}

// letIn reports whether the session need not log in any more: the password has been taken away.
func (s *Session) letIn() bool {
	if s.l.node.Settings.Load().RequirePass != "" {
		return false
	}
	s.authed = true
	s.setLimits()
	return true
}

// heard follows what a stranger has said: it bounds what is kept of that, and sees to it that others are heard first.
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

// HearStrangers has the next ones of those that wait read from again.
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

// turnAway closes the connection of a stranger.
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
