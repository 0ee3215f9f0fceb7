package users

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command/acl"
)

// update changes the users of the cluster, and returns when all nodes that serve use them. change runs again if
// another update comes first. The edits of this node's files come before it. An error is a reply.
func (s *Service) update(ctx context.Context, change func(*section) error) error {
	return s.updateAgreed(ctx, nil, change)
}

// updateAgreed is like update, and also applies the edits in doubt whose votes are agreed.
func (s *Service) updateAgreed(ctx context.Context, agreed map[string]bool, change func(*section) error) error {
	err := s.cluster.Catalog.Update(ctx, ring.KindUser, func(stored *ring.Section) (map[string]string, error) {
		sec := s.withEdits(stored, agreed)
		if err := change(sec); err != nil {
			return nil, err
		}
		if len(sec.rules) > 0 && s.opt.Settings.Load().BusExposed() {
			return nil, ErrNeedsSecret
		}
		if sec.version == 0 && len(sec.rules) == 0 && len(sec.digests) == 0 {
			return sec.rules, nil // requirepass alone does not give the cluster users
		}
		sec.applied.prune()
		return sec.entries(), nil
	})
	if err != nil && !strings.HasPrefix(err.Error(), "ERR ") {
		return fmt.Errorf("ERR %w", err)
	}
	return err
}

// Users returns the users that this node goes by. While they are unknown, nobody has a right, except that
// a node outside any cluster goes by its own settings: its metrics must show that it has not joined.
func (s *Service) Users() *acl.Users {
	if v := s.installed.Load(); v != nil {
		return v.users
	}
	if s.opt.ClusterID() == "" {
		return s.own
	}
	return acl.NewUsers()
}

// SetUser implements ACL SETUSER.
func (s *Service) SetUser(ctx context.Context, name string, rules []string) error {
	return s.update(ctx, func(sec *section) error {
		if l := s.local.Load(); name == acl.DefaultName && sec.rules[name] == "" {
			// The stored user starts from this node's requirepass, which is thus no edit at the next start.
			sec.setLine(passwordLine, passwordRule(s.opt.lastReadPassword()), l.author)
		}
		user, err := s.userToEdit(sec, name)
		if err == nil {
			user, err = s.parser().Apply(user, rules)
		}
		if err == nil {
			sec.rules[name] = user.Text()
		}
		return err
	})
}

// userToEdit returns the user that ACL SETUSER starts from.
func (s *Service) userToEdit(sec *section, name string) (*acl.User, error) {
	text, exists := sec.rules[name]
	switch {
	case exists:
		return s.parser().Decode(name, text)
	case name == acl.DefaultName:
		return s.Users().Default(), nil
	}
	return s.parser().NewUser(name), nil
}

// DeleteUsers implements ACL DELUSER, and returns how many of the users existed. It skips the default user.
func (s *Service) DeleteUsers(ctx context.Context, names []string) (deleted int, err error) {
	err = s.update(ctx, func(sec *section) error {
		before := len(sec.rules)
		for _, name := range names {
			if name != acl.DefaultName {
				delete(sec.rules, name)
			}
		}
		deleted = before - len(sec.rules)
		return nil
	})
	return deleted, err
}

// DefinesDefault reports whether ACL defines the default user, so that requirepass does not.
func (s *Service) DefinesDefault() bool {
	v := s.installed.Load()
	return v != nil && v.rules[acl.DefaultName] != ""
}

// SetDefaultPassword is CONFIG SET requirepass while [Service.DefinesDefault] is true.
func (s *Service) SetDefaultPassword(ctx context.Context, password string) error {
	rules := []string{"nopass"}
	if password != "" {
		rules = []string{"resetpass", ">" + password}
	}
	if err := s.SetUser(ctx, acl.DefaultName, rules); err != nil {
		return errors.New(acl.LogText(err))
	}
	return nil
}
