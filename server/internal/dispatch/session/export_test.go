package session

import (
	"time"

	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Private names for the tests of package session_test. Those tests cannot be in this package, because nodetest imports
// it. All methods must be called on the event loop.

type ModeSet = modeSet

const (
	AllModes       = allModes
	SimpleModes    = simpleModes
	LongValueModes = longValueModes
	LongReadModes  = longReadModes
	BacklogModes   = backlogModes
)

func (s *Session) Modes() ModeSet { return s.modes() }

// SetUnknownMode turns a mode on or off that no shortcut declares.
func (mgr *Manager) SetUnknownMode(on bool) { mgr.modes.set(allModes+1, on) }

func (mgr *Manager) Tried() int { return mgr.tried }

func (mgr *Manager) Backlogged() int64 { return mgr.counters.Count[stats.Backlogged] }

// Idle reports whether all input has run and is answered.
func (s *Session) Idle() bool { return !s.blocked() && s.out.empty() && s.inputBytes() == 0 }

// HalfClose marks the client as one that has stopped sending, but is known to read.
func (s *Session) HalfClose() { s.hangup.shut, s.hangup.stillReads = true, true }

// LogOut makes the client unauthenticated. It keeps its input limits, so that long requests reach the shortcuts.
func (s *Session) LogOut() {
	s.authed = false
	s.setUser(s.caller.User)
}

// RaiseFence puts the session behind a fence that does not expire.
func (s *Session) RaiseFence() {
	s.subs.fence = s.mgr.shared.fences.raise(s.c.RemoteIP(), s.mgr.loop.Mono()+24*time.Hour)
}

func (s *Session) LowerFence() {
	s.mgr.shared.fences.lower(s.c.RemoteIP(), s.subs.fence)
	s.mgr.req.Wake = true
}

const ErrNoMemoryReply = errNoMemoryReply

// FillSurgeWindow makes pipelined transactions wait for their turn, until release is called on the loop.
func (mgr *Manager) FillSurgeWindow() (release func()) {
	add := func(sign int) {
		mgr.surge.inFlight += sign * maxSurgeWindow
		mgr.shared.backlogs.Add(int64(sign) * surgeBacklogs)
	}
	add(1)
	return func() { add(-1) }
}

// Surge returns the transactions in flight, and the backlogs that wait for their turn.
func (mgr *Manager) Surge() (inFlight, waiting int) {
	return mgr.surge.inFlight, mgr.req.Queue.Len(wait.Turn)
}

func (mgr *Manager) CheckTurns() { mgr.checkTurns(mgr.loop.Mono()) }

const SparedPipelines, SurgeBacklogs = sparedPipelines, surgeBacklogs

func (mgr *Manager) AddBacklogs(n int64) (total int64) { return mgr.shared.backlogs.Add(n) }

// GiveOneTurn lets the first waiting backlog pass the window that FillSurgeWindow has filled.
func (mgr *Manager) GiveOneTurn() {
	mgr.surge.inFlight -= maxSurgeWindow
	wait.First[*backlog](&mgr.req.Queue, wait.Turn).drain()
	mgr.surge.inFlight += maxSurgeWindow
}

// DataBeforeResume delivers input in the batch that has scheduled the session to resume.
func (s *Session) DataBeforeResume(p string) {
	s.mgr.enqueue(s)
	s.Data(s.c, []byte(p))
}
