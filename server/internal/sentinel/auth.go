package sentinel

import (
	"crypto/sha256"
	"crypto/subtle"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/resp"
)

// Users.
//
// The user default belongs to the sentinel ports: it has their password and all rights, whatever the cluster's user of
// that name has. All other users are the cluster's, and their rules apply as at a Redis Sentinel.

func (c *conn) auth(args []string) {
	switch {
	case len(args) > 3:
		c.out.Error(resp.ErrSyntax)
	case len(args) == 2 && c.s.opt.Settings().Password == "":
		c.out.Error("ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?")
	case len(args) == 2 && c.login(acl.DefaultName, args[1]), len(args) == 3 && c.login(args[1], args[2]):
		c.out.OK()
	}
}

// login checks credentials. If they are wrong, it writes the error.
func (c *conn) login(user, password string) bool {
	if !c.s.accepts(user, password) {
		c.logDenial(acl.Denial{Reason: acl.ReasonAuth, Object: "AUTH"}, user)
		c.out.Error(resp.ErrWrongPass)
		return false
	}
	c.user = user
	c.loggedIn.Store(true)
	_ = c.nc.SetReadDeadline(time.Time{})
	return true
}

func (s *Server) accepts(user, password string) bool {
	if user != acl.DefaultName {
		return s.opt.Users().Get(user).CheckPassword(password)
	}
	set := s.opt.Settings()
	return set.Password == "" || isPassword(password, set.Password) || isPassword(password, set.ExtraPassword)
}

// isPassword compares in constant time. Nothing matches an empty want.
func isPassword(password, want string) bool {
	wanted, given := sha256.Sum256([]byte(want)), sha256.Sum256([]byte(password))
	return want != "" && subtle.ConstantTimeCompare(wanted[:], given[:]) == 1
}

// authorize reports whether the user may send a request. If not, it writes the error.
func (c *conn) authorize(name string, cmd row, args []string) bool {
	if c.user == acl.DefaultName || cmd.beforeLogin {
		return true
	}
	call := acl.Call{Command: &acl.Command{Name: name, Categories: cmd.categories}, Patterns: name == "psubscribe"}
	for _, arg := range args {
		call.Args = append(call.Args, []byte(arg))
	}
	if name == "subscribe" || call.Patterns {
		call.Channels = len(args) - 1
	}
	user := c.s.opt.Users().Get(c.user)
	if user == nil { // it was deleted while it logged in
		c.closing = true
		return false
	}
	d := user.Check(&call)
	if d.Denied() {
		c.logDenial(d, c.user)
		c.out.Error(d.Reply(c.user))
	}
	return !d.Denied()
}

// logDenial adds an entry to ACL LOG. Only named users count: default is not the cluster's user of that name.
func (c *conn) logDenial(d acl.Denial, user string) {
	if user != acl.DefaultName {
		client := command.ClientInfo{Addr: c.nc.RemoteAddr().String(), LAddr: c.nc.LocalAddr().String(), Name: "sentinel"}
		c.s.opt.ACLLog.Add(d, acl.TopLevel, user, client.Line())
	}
}

// UsersChanged disconnects the clients whose user was deleted, or has lost a channel that they subscribe to.
func (s *Server) UsersChanged() {
	users := s.opt.Users()
	for _, c := range s.connections() {
		if st := c.published.Load(); st.user != acl.DefaultName && !st.allowedFor(users.Get(st.user)) {
			_ = c.nc.Close()
		}
	}
}

func (st *state) allowedFor(user *acl.User) bool {
	allowed := user != nil
	for _, channel := range st.channels {
		allowed = allowed && user.AllowsChannel([]byte(channel), false)
	}
	for _, pattern := range st.patterns {
		allowed = allowed && user.AllowsChannel([]byte(pattern), true)
	}
	return allowed
}
