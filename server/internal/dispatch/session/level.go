package session

import (
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/command"
)

// Sessions refuse the calls that an older node of the cluster could not run; see command/level.go. A node is sure of
// the cluster's level only while it has a lease, so without one it holds such a call.

// BeginBatch notes whether all nodes are upgraded, in which case no call needs a check.
func (mgr *Manager) BeginBatch() { mgr.modes.set(modeUpgrading, mgr.shared.Level() < feature.Current) }

func (mgr *Manager) upgrading() bool { return mgr.modes&modeUpgrading != 0 }

// tooNew reports whether some node may be unable to run a well-formed call.
func (mgr *Manager) tooNew(row *command.Row, args [][]byte) bool {
	return mgr.upgrading() && !row.RunsAt(mgr.shared.Level(), args)
}

// checkLevel refuses or holds a call that is too new, or the EXEC of one. If done is false, the call may go on.
func (s *Session) checkLevel(row *command.Row, args [][]byte) (d delay, done bool) {
	exec := row.Op == command.OpExec && s.txn.inMulti()
	var text string
	if exec {
		text = s.txn.upgradeError()
	} else if s.mgr.tooNew(row, args) {
		text = row.UpgradeError()
	}
	switch {
	case text == "":
		return delay{}, false
	case s.mgr.router.AwaitsLease(): // MULTI still queues the call, and leaves the check to EXEC
		return s.mgr.untilLeased(), exec || !s.txn.inMulti()
	case exec:
		s.txn.discard()
		text = command.ExecAborted + text
	}
	s.reject(row, text)
	return delay{}, true
}

// upgradeError returns the error for the first queued command that is too new, or "".
func (tx *multiState) upgradeError() (text string) {
	if !tx.multi.hasWork() {
		return ""
	}
	tx.multi.each(tx.s.mgr.shared.Table, func(c command.Planned, _ *localCommand) {
		valid := c.Row != nil && c.Row.ArityOK(len(c.Args))
		if text == "" && valid && tx.s.mgr.tooNew(c.Row, c.Args) {
			text = c.Row.UpgradeError()
		}
	})
	return text
}
