package node

import (
	"context"

	"github.com/ringcache/ringcache/server/internal/command/acl"
)

// Users returns the users that the node goes by.
func (s *Server) Users() *acl.Users { return s.settings.Load().Users }

// ACLLog returns this node's log of refused commands and logins.
func (s *Server) ACLLog() *acl.Log { return s.sessions.ACLLog }

// editSettings atomically replaces the settings with an edited copy, and returns the old ones.
func (s *Server) editSettings(edit func(*Settings)) *Settings {
	for {
		old := s.settings.Load()
		next := *old
		if edit(&next); s.settings.CompareAndSwap(old, &next) {
			return old
		}
	}
}

// InstallUsers replaces the node's users. clusterWide says that they are the cluster's, and not just derived from
// requirepass. It returns when every loop goes by them, and has closed or rechecked its connections. It fails only
// if ctx ends or the server closes. Calls must not overlap, nor be made on an event loop.
func (s *Server) InstallUsers(ctx context.Context, users *acl.Users, clusterWide bool) error {
	s.editSettings(func(set *Settings) { set.Access = Access{Users: users, ClusterUsers: clusterWide} })
	done := make(chan struct{}, len(s.loops))
	for _, l := range s.loops { // not onLoops, which has a timeout
		s.post(l.ev, func() {
			l.sessions.ApplyUsers()
			done <- struct{}{}
		})
	}
	for range s.loops {
		select {
		case <-done:
		case <-ctx.Done():
			return ctx.Err()
		case <-s.ctx.Done():
			return s.ctx.Err()
		}
	}
	return nil
}

func (n *node) Users() *acl.Users { return n.srv().Users() }
func (n *node) ACLLog() *acl.Log  { return n.srv().ACLLog() }

// unnamedUser runs the scripts that arrive without a user. Nodes send those only for unrestricted users, and only
// during a rolling upgrade, which ends before the cluster can have users.
var unnamedUser = acl.DefaultUser("")

// ScriptUser implements command.Node.
func (n *node) ScriptUser(sender *acl.User) *acl.User {
	switch set := n.settings.Load(); {
	case set.UsersUnknown, sender == nil && set.ClusterUsers:
		return nil
	case sender == nil:
		return unnamedUser
	default:
		return set.Users.Get(sender.Name())
	}
}
