package session

import "time"

// What tests of package server look at, and what they change so that they need not wait for hours. Nothing else uses it.

// State says how a session stands.
type State struct {
	Unread int  // bytes of replies that the client has not taken
	Unrun  int  // bytes of requests that have come, and wait
	Owed   int  // replies that wait, for another node or for one before them
	Kept   int  // bytes of those that are ready
	Full   bool // no more is asked for until some have left
	Ended  bool // all that the client will ever send has come
	Shut   bool // it sends no more, but not all has been read
}

// State answers how the session stands.
func (s *Session) State() State {
	return State{s.c.Backlog(), s.rd.Buffered(), s.out.len(), s.out.bytes, s.out.full(), s.hangup.eof, s.hangup.shut}
}

// Backdate has all that the client has done be longer ago.
func (s *Session) Backdate(by time.Duration) {
	s.flow.active -= by.Milliseconds()
	s.flow.taken -= by
	if s.login != nil {
		s.login.since -= by.Milliseconds()
	}
}

// MayOwe has the client have so many replies outstanding, as after many short ones.
func (s *Session) MayOwe(n int) { s.out.most = n }

// Strangers is how many clients have yet to log in.
func (d *Shared) Strangers() (count int) {
	q := &d.strangers
	q.mu.Lock()
	defer q.mu.Unlock()
	for st := q.first; st != nil; st = st.behind {
		count++
	}
	return count
}

// HeldByStrangers is how many bytes of requests this loop keeps of clients that have yet to log in.
func (l *Manager) HeldByStrangers() int { return l.lobby.held }

// HoldMoreOfStrangers has the loop count n bytes more of them, as if they were kept.
func (l *Manager) HoldMoreOfStrangers(n int) { l.lobby.held += n }

// Stalled is how many other nodes leave so many replies unread that they are not read from, and how many bytes these are.
func (l *Manager) Stalled() (peers, bytes int) {
	for _, b := range l.stalled {
		bytes += b.c.Backlog()
	}
	return len(l.stalled), bytes
}
