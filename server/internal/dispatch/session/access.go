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

// access logs a session in, and keeps its user up to date. Its state is in the session.
type access struct{ s *Session }

func (s *Session) access() access { return access{s} }

// userChanges is what an event loop tracks about changes of the users.
type userChanges struct {
	withheld    map[*Session]withheldOutput // see withhold.go
	unconfirmed bool                        // a session may have flagUnconfirmed
}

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

// start gives the session the user of a new connection: the one that its certificate names, or the default user.
func (a access) start() {
	set := a.s.mgr.shared.Settings.Load()
	user := set.Users.Default()
	authed := isOpen(user)
	if name := a.s.c.PeerName(); set.CertLogin && name != "" {
		if named := set.Users.Get(name); named != nil && named.Enabled() {
			user, authed = named, true
		}
	}
	a.s.setFlag(flagAwaitsUsers, set.UsersUnknown)
	a.login(user, authed && !set.UsersUnknown)
}

// loginIfOpen authenticates the session if the default user no longer needs a password.
func (a access) loginIfOpen() {
	if user := a.s.mgr.users().Default(); isOpen(user) && a.s.flags&flagAwaitsUsers == 0 {
		a.login(user, true)
	}
}

func (a access) login(user *acl.User, authed bool) {
	s := a.s
	unconfirmed := authed && !s.mgr.view.Leased
	s.setFlag(flagUnconfirmed, unconfirmed)
	s.mgr.unconfirmed = s.mgr.unconfirmed || unconfirmed
	s.authed = authed
	a.setUser(user)
	s.setLimits()
}

func (a access) setUser(user *acl.User) {
	a.s.caller.User, a.s.unrestricted = user, a.s.authed && user.Unrestricted()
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
	mgr.eachSession(func(s *Session) { s.access().update() })
	mgr.exec.RefuseRevoked()
}

func (a access) update() {
	s, set, before := a.s, a.s.mgr.view.Settings, a.s.caller
	switch user := set.Users.Get(s.User()); {
	case s.flags&flagAwaitsUsers != 0:
		a.start()
	case user == before.User, s.c.Closed():
	case user == nil, s.flags&flagUnconfirmed != 0 && set.ClusterUsers && !keepsLogins(before.User, user):
		a.disconnect()
	default:
		if a.setUser(user); a.keepsSubscriptions() {
			a.recheckBlocking(before)
		} else {
			a.disconnect()
		}
	}
}

// disconnect ends a session that has lost its rights. One that may have caused the change gets its reply first.
func (a access) disconnect() {
	s := a.s
	a.setUser(acl.NewUser(s.User()))
	if s.serial && !s.subs.subscribed() && !s.monitor.active() && s.row != nil && (s.row.Has(command.Admin) || s.txn.inMulti() && !s.txn.multi.subscribes) {
		s.finish()
		return
	}
	s.closing = true
	s.c.Close(errRevoked)
}

// keepsSubscriptions reports whether the user may receive all that the session has subscribed to, including MONITOR.
func (a access) keepsSubscriptions() bool {
	s := a.s
	if s.monitor.active() && !s.permits(s.mgr.shared.Table.LookupName("monitor"), [][]byte{[]byte("monitor")}) {
		return false
	}
	if s.unrestricted || !s.subs.subscribed() {
		return true
	}
	for _, kind := range []broker.Kind{broker.Channel, broker.Pattern, broker.Shard} {
		for _, name := range s.subs.state.subscriber.Names(kind) {
			if !a.mayReceive(kind, []byte(name)) {
				return false
			}
		}
	}
	return true
}

func (a access) mayReceive(kind broker.Kind, name []byte) bool {
	return a.s.unrestricted || a.s.caller.User.AllowsChannel(name, kind == broker.Pattern)
}

// noteBlocking remembers a blocking command that was just dispatched, if the session waits for it.
func (a access) noteBlocking(tag uint32, raw []byte) {
	if a.s.serial {
		a.s.info().blocking = blockingCommand{raw: bytes.Clone(raw), tag: tag}
	}
}

func (a access) endBlocking() {
	if a.s.details != nil {
		a.s.details.blocking = blockingCommand{}
		a.s.setFlag(flagRevoked, false)
	}
}

// recheckBlocking cancels the session's blocking command if it is now forbidden. The key's primary
// does not depend on that cancel; see executor.Executor.RefuseRevoked.
func (a access) recheckBlocking(before command.Caller) {
	s := a.s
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
func (a access) revokedReply(tag uint32, reply []byte) []byte {
	if s := a.s; s.flags&flagRevoked != 0 && tag == s.details.blocking.tag && bytes.HasPrefix(reply, unservedReply) {
		return request.ErrorReply(s.details.blocking.refusal)
	}
	return reply
}

// log adds d to the ACL log, unless it is zero.
func (a access) log(d acl.Denial, user string) {
	if !d.Denied() {
		return
	}
	context, client := acl.TopLevel, a.s.Info()
	if client.InMulti {
		context = acl.Multi
	}
	a.s.mgr.shared.ACLLog.Add(d, context, user, client.Line())
}
