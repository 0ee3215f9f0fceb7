package session

import "github.com/ringcache/ringcache/server/internal/command"

// Modes and shortcuts.
//
// A mode is a state of a session or its node that changes how commands are treated. Session.try handles all modes. A
// shortcut runs some commands without try, and is taken only if it declares every mode that the session is in.
//
// So a new mode needs a constant, a case in Session.modes and a row in TestShortcutsMatchTry. It disables all shortcuts
// until they declare it.

// modeSet is a set of modes.
type modeSet uint32

const (
	modeUpgrading  modeSet = 1 << iota // some node spoke an older protocol level when the batch began
	modePaused                         // CLIENT PAUSE is in effect
	modeMonitored                      // some node has a monitor
	modeRestricted                     // the client is unauthenticated, or its user lacks some right
	modeReadOnly                       // the client has called READONLY
	modeMuted                          // the client has called CLIENT REPLY OFF or SKIP
	modeHungUp                         // the client has stopped sending
	modeFenced                         // a subscription fence was raised when the input arrived
	modeMulti                          // commands are queued for EXEC
	modeWatching                       // the client watches keys, and has not called MULTI yet
	modePush                           // the client has used Pub/Sub, MONITOR or CLIENT TRACKING
	modeSubscriber                     // the client is a RESP2 subscriber
	modeMonitor                        // the client is a monitor
	modeTracking                       // CLIENT TRACKING is on

	allModes modeSet = 1<<iota - 1
)

func (m *modeSet) set(mode modeSet, on bool) {
	if on {
		*m |= mode
	} else {
		*m &^= mode
	}
}

// modes returns the modes that the session is in. It has no side effects.
func (s *Session) modes() modeSet {
	m := s.mgr.modes
	if s.mgr.monitored() {
		m |= modeMonitored
	}
	if !s.unrestricted {
		m |= modeRestricted
	}
	if s.flags&flagReadOnly != 0 {
		m |= modeReadOnly
	}
	if s.replyMode != command.ReplyOn {
		m |= modeMuted
	}
	if s.hangup.seen() {
		m |= modeHungUp
	}
	if s.subs.fence != 0 {
		m |= modeFenced
	}
	if tx := s.txn.multi; tx != nil {
		m.set(modeMulti, tx.begun)
		m.set(modeWatching, !tx.begun)
	}
	if s.subs.state != nil {
		m |= modePush
		m.set(modeSubscriber, s.subs.restricted())
		m.set(modeMonitor, s.monitor.active())
		m.set(modeTracking, s.subs.tracks())
	}
	return m
}

// The modes that each shortcut handles, either with a check of its own or because they do not concern its commands.
const (
	// Session.trySimple runs single-key commands. It checks the user's rights.
	simpleModes = modeRestricted | modeMuted | modeHungUp | modeWatching

	// longInput.execLong runs a write without copying its large value. It checks rights, the protocol level and fences,
	// and reports to monitors. The key's primary sends the invalidations for tracking.
	longValueModes = modeRestricted | modeUpgrading | modeFenced | modeMonitored |
		modeReadOnly | modeMuted | modeHungUp | modeWatching | modePush | modeTracking

	// longInput.execSkimmed runs a long MGET without parsing its keys. The router checks the protocol level.
	longReadModes = modeUpgrading | modeMuted | modeHungUp | modeWatching

	// The backlog dispatches requests some time after they have passed try. It checks rights, pauses and hangups again.
	// Session.usesBacklog excludes the commands whose pushes depend on when they run.
	backlogModes = modeRestricted | modeUpgrading | modeFenced | modeMonitored |
		modeReadOnly | modeMuted | modeHungUp | modeMulti | modeWatching | modePush | modeTracking
)

// mayShortcut reports whether a shortcut that handles the given modes may run the session's next command.
func (s *Session) mayShortcut(handled modeSet) bool { return s.modes()&^handled == 0 }
