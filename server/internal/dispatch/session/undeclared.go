package session

import (
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// Requests with undeclared keys.
//
// A pipeline stays in order because commands on the same key take the same path. But a script or a SORT pattern can
// reach any key. Such a request starts only after all earlier commands have run, and the next one waits until it has
// run. A script that runs immediately on this event loop causes no wait.

// usesUndeclaredKeys reports whether a request may reach keys that it does not name, by a SORT pattern or a script.
func (mgr *Manager) usesUndeclaredKeys(row *command.Row, args [][]byte) bool {
	if !row.Has(command.MovableKeys) {
		return false
	}
	t := mgr.shared.Table
	return t.CallsScripts(row, args) && mgr.scriptAnalyzer.Analyze(t, mgr.exec.Ctx.Scripts, row, args)&command.TouchesArbitraryKeys != 0 || t.NeedsUndeclaredKeys(row, args, ring.SlotOf)
}

// afterUndeclared orders later commands after r, which may use undeclared keys and was just dispatched.
func (s *Session) afterUndeclared(r *request.Request) {
	if r.Row.Has(command.Write) && (r.Row.RunsScript() || r.Row.IsTransaction()) {
		s.WroteAny() // the written slots are unknown, so WAIT must check all
	}
	switch {
	case s.out.empty():
	case r.Sent:
		s.serial = true
	default: // r has run, but its reply may wait for replicas
		s.out.at(r.Tag).ran = true
	}
}

// allRun reports whether all commands have run, even if their replies are still held.
func (q *replyRing) allRun() bool {
	for pos := q.tail; pos != q.head; pos-- {
		switch p := q.at(pos - 1); {
		case p.ran:
			return true
		case !p.done && p.barrier == nil:
			return false
		}
	}
	return true
}
