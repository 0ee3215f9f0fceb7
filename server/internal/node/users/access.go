package users

import (
	"crypto/sha256"
	"errors"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/internal/observe/httpd"
)

var _ httpd.Access = (*Service)(nil)

// Known implements [httpd.Access].
func (s *Service) Known() bool { return s.installed.Load() != nil }

// HasUsers implements [httpd.Access].
func (s *Service) HasUsers() bool {
	v := s.installed.Load()
	return v != nil && len(v.rules) > 0
}

// Login implements [httpd.Access].
func (s *Service) Login(name, password, addr string) (httpd.Identity, bool) {
	user, hash := s.Users().Get(name), sha256.Sum256([]byte(password))
	switch {
	case !user.CheckHash(hash):
		s.logHTTP(acl.Denial{Reason: acl.ReasonAuth, Object: "AUTH"}, name, addr)
		return httpd.Identity{}, false
	case user.NoPass():
		return httpd.Identity{User: name}, true
	}
	return httpd.Identity{User: name, PasswordHash: string(hash[:])}, true
}

// Valid implements [httpd.Access].
func (s *Service) Valid(id httpd.Identity) bool {
	user := s.Users().Get(id.User)
	if id.PasswordHash == "" {
		return user != nil && user.Enabled() && (id.ByCertificate || user.NoPass())
	}
	return user.CheckHash(acl.Hash([]byte(id.PasswordHash))) && !user.NoPass()
}

// Authorize implements [httpd.Access].
func (s *Service) Authorize(user, addr string, args ...string) error {
	d := s.check(user, args...)
	if !d.Denied() {
		return nil
	}
	s.logHTTP(d, user, addr)
	if d.Reason == acl.ReasonKey && args[0] == "cluster" {
		return errors.New("this view can reveal key names, so user " + user + " needs the ACL rule (+cluster|view %R~*)")
	}
	return errors.New(d.Explain(user))
}

func (s *Service) check(user string, words ...string) acl.Denial {
	args := make([][]byte, len(words))
	for i, word := range words {
		args[i] = []byte(word)
	}
	row := s.opt.Table.Lookup(args)
	if row == nil {
		return acl.Denial{Reason: acl.ReasonCommand, Object: words[0]}
	}
	return command.Authorize(s.Users().Get(user), row, args)
}

// logHTTP logs a denial. Client libraries expect these fields of CLIENT LIST in an entry.
func (s *Service) logHTTP(d acl.Denial, user, addr string) {
	s.cluster.Server.ACLLog().Add(d, acl.TopLevel, user, (&command.ClientInfo{Addr: addr, Name: "http"}).Line())
}

// OpenTo implements [httpd.Access].
func (s *Service) OpenTo(args ...string) bool {
	return s.Valid(httpd.Anonymous()) && !s.check(acl.DefaultName, args...).Denied()
}

// Unprotected reports whether a client without credentials may use keys, or give itself that right.
func (s *Service) Unprotected() bool {
	usesKeys := func(r acl.Rights) bool { return r.Keys != "" && r.Commands != "-@all" }
	return s.Valid(httpd.Anonymous()) && (slices.ContainsFunc(s.Users().Default().Rights(), usesKeys) || s.OpenTo("acl", "setuser", acl.DefaultName))
}
