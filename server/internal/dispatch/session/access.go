package session

import (
	"bytes"
	"errors"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/push/broker"
)

// This file logs a session in, and keeps its user up to date.

// blockingCommand is the blocking command that a session waits for.
type blockingCommand struct {
	raw     []byte // nil if there is none
	tag     uint32
	refusal string // with flagRevoked: the reply, unless the command has been served
}

var errRevoked = errors.New("the client's user was deleted or has lost a right")

func (mgr *Manager) users() *acl.Users { return mgr.shared.Settings.Load().Users }

// userNamed returns the user with that name. An unknown user has no rights.
func (mgr *Manager) userNamed(name []byte) *acl.User {
	if user := mgr.users().Get(string(name)); user != nil {
		return user
	}
	return acl.NewUser(string(name))
}

// isOpen reports whether anyone may log in as user.
func isOpen(user *acl.User) bool { return user.Enabled() && user.NoPass() }

// loginInitially sets the user of a new connection: the one that its certificate names, or the default user.
func (s *Session) loginInitially() {
	if s.inProcess() {
		s.loginInProcess()
		return
	}
	set := s.mgr.shared.Settings.Load()
	user := set.Users.Default()
	authed := isOpen(user)
	if name := s.c.PeerName(); set.CertLogin && name != "" {
		if named := set.Users.Get(name); named != nil && named.Enabled() {
			user, authed = named, true
		}
	}
	s.setFlag(flagAwaitsUsers, set.UsersUnknown)
	s.login(user, authed && !set.UsersUnknown)
}

// loginIfOpen authenticates the session if the default user no longer needs a password.
func (s *Session) loginIfOpen() {
	if user := s.mgr.users().Default(); isOpen(user) && s.flags&flagAwaitsUsers == 0 {
		s.login(user, true)
	}
}

func (s *Session) login(user *acl.User, authed bool) {
	unconfirmed := authed && !s.mgr.view.Leased
	s.setFlag(flagUnconfirmed, unconfirmed)
	s.mgr.unconfirmed = s.mgr.unconfirmed || unconfirmed
	s.authed = authed
	s.setUser(user)
	s.setLimits()
}

func (s *Session) setUser(user *acl.User) {
	if c := s.Tracker(); c != nil && user != s.caller.User {
		c.UserChanged = true
	}
	loading := s.mgr.shared.Settings.Load().Loading && !s.inProcess()
	s.setFlag(flagLoading, loading)
	s.caller.User, s.unrestricted = user, s.authed && user.Unrestricted() && !loading
}

// ConfirmUsers is called when the node gains a lease, which proves that its users are up to date.
//
// As in Redis, a connection outlives the password that it logged in with. But a node without a lease may accept a
// password whose removal was answered long ago. Such a login ends when the node learns of the removal.
func (mgr *Manager) ConfirmUsers() {
	mgr.releaseWithheld()
	if mgr.unconfirmed {
		mgr.unconfirmed = false
		mgr.eachSession(func(s *Session) { s.setFlag(flagUnconfirmed, false) })
	}
}

// keepsLogins reports whether all credentials that were valid for old are valid for user.
func keepsLogins(old, user *acl.User) bool {
	kept := user.PasswordHashes()
	removed := old.NoPass() || slices.ContainsFunc(old.PasswordHashes(), func(h string) bool { return !slices.Contains(kept, h) })
	return user.Enabled() && (user.NoPass() || !removed)
}

// ApplyUsers makes all sessions go by the users in the settings. It closes those that have lost their user or a
// subscription, and cancels blocked commands that are now forbidden. Parked and held ones are checked when retried.
func (mgr *Manager) ApplyUsers() {
	mgr.view.Settings, mgr.req.Wake = mgr.shared.Settings.Load(), true
	mgr.recheckWithheld()
	mgr.eachSession(func(s *Session) { s.updateUser() })
	mgr.exec.RefuseRevoked()
}

func (s *Session) updateUser() {
	set, before := s.mgr.view.Settings, s.caller
	switch user := set.Users.Get(s.User()); {
	case s.flags&flagAwaitsUsers != 0:
		s.loginInitially()
	case user == before.User, s.c.Closed(), s.inProcess():
	case user == nil, s.hasStaleLogin(user):
		s.disconnectRevoked()
	default:
		if s.setUser(user); s.keepsSubscriptions() {
			s.recheckBlocking(before)
		} else {
			s.disconnectRevoked()
		}
	}
}

// hasStaleLogin reports whether the client may have logged in with a password that user had already lost.
func (s *Session) hasStaleLogin(user *acl.User) bool {
	return s.flags&flagUnconfirmed != 0 && s.mgr.view.Settings.ClusterUsers && !keepsLogins(s.caller.User, user)
}

// disconnectRevoked ends a session that has lost its rights. If it may have caused that, it gets its reply first.
func (s *Session) disconnectRevoked() {
	s.setUser(acl.NewUser(s.User()))
	getsMessages := s.subs.subscribed() || s.monitor.active()
	if !getsMessages && s.mayBeChangingUsers() {
		s.finish()
		return
	}
	s.closing = true
	s.c.Close(errRevoked)
}

// mayBeChangingUsers reports whether the session waits for an administrative command, or for a transaction that does
// not subscribe.
func (s *Session) mayBeChangingUsers() bool {
	if !s.serial || s.row == nil {
		return false
	}
	return s.row.Has(command.Admin) || s.txn.inMulti() && !s.txn.multi.subscribes
}

// keepsSubscriptions reports whether the user may receive all that the session has subscribed to, including MONITOR.
func (s *Session) keepsSubscriptions() bool {
	if s.monitor.active() && !s.permits(s.mgr.shared.Table.LookupName("monitor"), [][]byte{[]byte("monitor")}) {
		return false
	}
	if s.unrestricted || !s.subs.subscribed() {
		return true
	}
	for _, kind := range []broker.Kind{broker.Channel, broker.Pattern, broker.Shard} {
		for _, name := range s.subs.state.subscriber.Names(kind) {
			if !s.mayReceive(kind, []byte(name)) {
				return false
			}
		}
	}
	return true
}

func (s *Session) mayReceive(kind broker.Kind, name []byte) bool {
	return s.unrestricted || s.caller.User.AllowsChannel(name, kind == broker.Pattern)
}

// noteBlocking remembers a blocking command that was just dispatched, if the session waits for it.
func (s *Session) noteBlocking(tag uint32, raw []byte) {
	if s.serial {
		s.info().blocking = blockingCommand{raw: bytes.Clone(raw), tag: tag}
	}
}

func (s *Session) endBlocking() {
	if s.details != nil {
		s.details.blocking = blockingCommand{}
		s.setFlag(flagRevoked, false)
	}
}

// recheckBlocking cancels the session's blocking command if it is now forbidden. The key's primary
// does not depend on that cancel; see executor.Executor.RefuseRevoked.
func (s *Session) recheckBlocking(before command.Caller) {
	if s.details == nil || s.details.blocking.raw == nil || s.flags&flagRevoked != 0 {
		return
	}
	b := &s.details.blocking
	if b.refusal = s.Recheck(before, b.raw); b.refusal != "" {
		id := request.ID{Sink: s, Tag: b.tag}
		s.setFlag(flagRevoked, true)
		s.mgr.router.Cancel(id, request.Unblocked)
	}
}

// revokedReply substitutes the ACL error for the reply to a command that recheckBlocking has cancelled.
func (s *Session) revokedReply(tag uint32, reply []byte) []byte {
	if s.flags&flagRevoked != 0 && tag == s.details.blocking.tag && bytes.HasPrefix(reply, unservedReply) {
		return request.ErrorReply(s.details.blocking.refusal)
	}
	return reply
}

// logDenial adds d to the ACL log, unless it is zero.
func (s *Session) logDenial(d acl.Denial, user string) {
	if !d.Denied() {
		return
	}
	context, client := acl.TopLevel, s.Info()
	if client.InMulti {
		context = acl.Multi
	}
	s.mgr.shared.ACLLog.Add(d, context, user, client.Line())
}
