package session

import "github.com/ringcache/ringcache/server/internal/command"

// Standalone reports whether the client sees a single server: see command/admin/standalone.go.
func (s *Session) Standalone() bool { return s.mgr.view.Settings.Standalone && !s.ShardScoped() }

var clusterDisabledReply = []byte("-" + command.ErrClusterDisabled + "\r\n")

// refuseCluster answers a command that a standalone server does not run. As in Redis, this does not abort a
// transaction: the error is an element of the reply to EXEC.
func (s *Session) refuseCluster(row *command.Row) {
	if !s.txn.inMulti() {
		s.fail(row, command.ErrClusterDisabled)
		return
	}
	s.txn.multi.queueReply(clusterDisabledReply)
	s.txn.replyQueued()
}

// failsPing reports whether PING gets LOADING, as from a Redis that loads its keys.
func (s *Session) failsPing() bool {
	return s.mgr.view.Settings.DropIn && !s.inProcess() && s.mgr.router.Loading()
}
