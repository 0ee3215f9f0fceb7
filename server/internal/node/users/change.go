package users

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command/acl"
)

// filesEntry names the catalogue entry for section.files. No user can have a name with a space.
const filesEntry = "acl files"

// section is a mutable copy of the catalogue's users.
type section struct {
	rules ruleSet
	files []string // digests of the ACL files that a restart must not apply again, oldest first
}

func sectionOf(stored *ring.Section) *section {
	rules := stored.Entries()
	files := strings.Fields(rules[filesEntry])
	delete(rules, filesEntry)
	return &section{rules, files}
}

// update changes the users of the cluster, and returns when all nodes that serve use them. edit runs again if another
// change comes first. A cluster without users starts from this node's ACL file. An error is a reply.
func (s *Service) update(ctx context.Context, edit func(*section) error) error {
	err := s.cluster.Catalog.Update(ctx, ring.KindUser, func(stored *ring.Section) (map[string]string, error) {
		sec := sectionOf(stored)
		if file := s.file.Load(); stored.Version() == 0 {
			sec.load(file)
		}
		if err := edit(sec); err != nil {
			return nil, err
		}
		if len(sec.rules) > 0 && s.opt.Settings.Load().BusExposed() {
			return nil, ErrNeedsSecret
		}
		if len(sec.files) > 0 {
			sec.rules[filesEntry] = strings.Join(sec.files, " ")
		}
		return sec.rules, nil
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
