package session

import (
	"time"

	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/resp"
)

// An in-process session serves the node's own tasks, such as writing an RDB file. It has all rights, and is exempt from
// what operators impose on clients: maxclients, the idle timeout, CLIENT PAUSE, and the limits of requests and replies.
// Scripts and blocking commands would still be checked where they run, as those of the default user.

// inProcessName is the name of such a session in CLIENT LIST.
const inProcessName = "ringcache-internal"

// NewInProcess creates the session of a connection whose other end the node itself holds, even after EndSessions.
func (mgr *Manager) NewInProcess(c *netloop.Conn) netloop.Handler {
	sh := mgr.shared
	sh.clients.Add(1)
	s := newSession(mgr, c, sh.ids.Next(time.Now(), sh.NodeIndex()))
	s.flags |= flagInProcess
	s.SetName(inProcessName)
	s.loginInitially()
	c.User = s
	return s
}

func (s *Session) inProcess() bool { return s.flags&flagInProcess != 0 }

// loginInProcess grants all rights, whatever the node's users are.
func (s *Session) loginInProcess() {
	s.authed = true
	s.setUser(acl.DefaultUser(""))
	s.setLimits()
}

// liftLimits keeps proto-max-bulk-len and client-query-buffer-limit from lowering the default limits.
func liftLimits(lim *resp.Limits) {
	lim.Bulk, lim.Buffer = max(lim.Bulk, resp.DefaultLimits.Bulk), max(lim.Buffer, resp.DefaultLimits.Buffer)
}
