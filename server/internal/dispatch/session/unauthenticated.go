package session

import (
	"cmp"
	"container/list"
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
	AuthTimeout = time.Minute

	// maxUnauthOutput limits the unread replies of one client, in bytes, as in Redis.
	maxUnauthOutput = 16 << 10

	// MaxUnauthInput limits the buffered input of all unauthenticated clients, in bytes. Loops get equal shares.
	MaxUnauthInput = 8 << 20
	minUnauthInput = 512 // bytes that each client may always buffer; enough for AUTH

	// freeReads is how many reads of netloop.ShortRead bytes a handshake may need: HELLO, AUTH, CLIENT SETINFO.
	freeReads = 4

	// The read rate per event loop. Even with the shortest requests, it uses only a fortieth of the loop's time.
	unauthReadsPerInterval = 2
	unauthReadInterval     = 4 * time.Millisecond
)

var (
	errAuthTimeout   = errors.New("authentication timed out")
	errUnauthEvicted = errors.New("evicted for a new client")
	errUnauthInput   = errors.New("unauthenticated clients use too much memory")
	errUnauthOutput  = errors.New("too many unread replies")
)

// unauthClient is the extra state of an unauthenticated session. Its event loop owns it.
type unauthClient struct {
	s        *Session
	since    int64 // unix ms: when the AuthTimeout period began
	reads    int
	buffered int  // bytes of an incomplete request
	queued   bool // in unauthThrottle.queue

	element *list.Element // in unauthList
}

// unauthThrottle rate-limits an event loop's reads from unauthenticated clients.
type unauthThrottle struct {
	queue    []*unauthClient
	next     time.Duration // monotonic: when the next clients are resumed
	buffered int           // input buffered for this loop's unauthenticated clients, in bytes
}

// unauthList lists the unauthenticated clients of all event loops, oldest first.
type unauthList struct {
	mu      sync.Mutex // guards the list; nothing is locked under it
	clients list.List
}

func (q *unauthList) add(u *unauthClient) {
	q.mu.Lock()
	defer q.mu.Unlock()
	u.element = q.clients.PushBack(u)
}

func (q *unauthList) remove(u *unauthClient) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.clients.Remove(u.element) // does nothing after evictOldest
}

// evictOldest disconnects the oldest unauthenticated client, and reports whether there was one.
func (q *unauthList) evictOldest() bool {
	var u *unauthClient
	q.mu.Lock()
	if oldest := q.clients.Front(); oldest != nil {
		u = q.clients.Remove(oldest).(*unauthClient)
	}
	q.mu.Unlock()
	return u != nil && u.s.mgr.loop.Post(func() {
		if u.s.unauth == u {
			u.disconnect(errUnauthEvicted)
		}
	})
}

// syncAuthState applies or lifts the limits on unauthenticated clients, to match s.authed.
func (s *Session) syncAuthState() {
	switch u := s.unauth; {
	case s.authed && u != nil:
		s.unauth = nil
		s.mgr.shared.unauth.remove(u)
		s.mgr.unauth.buffered -= u.buffered
	case !s.authed && u == nil:
		s.unauth = &unauthClient{s: s, since: s.mgr.loop.Now()}
		s.mgr.shared.unauth.add(s.unauth)
	}
	s.c.ReadShort(!s.authed)
	s.c.SetLowPriority(!s.authed)
}

// dropAuthState removes a closing session from the unauthenticated clients.
func (s *Session) dropAuthState() {
	s.authed = true
	s.syncAuthState()
}

// afterRead enforces the memory limits and the read rate after the client's input was processed.
func (u *unauthClient) afterRead() {
	s, mgr := u.s, u.s.mgr
	held := s.rd.Buffered()
	mgr.unauth.buffered += held - u.buffered
	u.buffered = held
	if held > minUnauthInput && mgr.unauth.buffered > cmp.Or(mgr.view.Settings.MaxUnauthenticated, MaxUnauthInput)/mgr.shared.Loops {
		u.disconnect(errUnauthInput)
		return
	}
	if u.reads++; u.reads <= freeReads || s.blocked() {
		return
	}
	if s.c.Unacked() > maxUnauthOutput {
		u.disconnect(errUnauthOutput)
		return
	}
	s.c.Pause()
	if !u.queued {
		u.queued = true
		mgr.unauth.queue = append(mgr.unauth.queue, u)
	}
}

// ResumeUnauthenticated resumes reading from the next throttled clients, if the interval has passed.
func (mgr *Manager) ResumeUnauthenticated() {
	q := &mgr.unauth
	if len(q.queue) == 0 || mgr.loop.Mono() < q.next {
		return
	}
	q.next = mgr.loop.Mono() + unauthReadInterval
	for n := 0; n < unauthReadsPerInterval && len(q.queue) > 0; {
		u := q.queue[0]
		q.queue[0] = nil
		q.queue = q.queue[1:]
		u.queued = false
		if u.s.unauth == u && !u.s.blocked() {
			u.s.c.Resume()
			n++
		}
	}
	if len(q.queue) == 0 {
		q.queue = nil
	}
}

func (u *unauthClient) disconnect(why error) {
	s := u.s
	if s.c.Closed() {
		return
	}
	s.logLimited(&s.mgr.shared.logUnauth, slog.LevelInfo, "closing an unauthenticated connection", slog.Any("why", why))
	s.closing = true
	s.c.Close(why)
}

// Unauthenticated returns the number of unauthenticated clients.
func (sh *Shared) Unauthenticated() int {
	sh.unauth.mu.Lock()
	defer sh.unauth.mu.Unlock()
	return sh.unauth.clients.Len()
}

// UnauthenticatedBytes returns the bytes of incomplete requests that this loop buffers for unauthenticated clients.
func (mgr *Manager) UnauthenticatedBytes() int { return mgr.unauth.buffered }
