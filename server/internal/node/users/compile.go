package users

import "github.com/ringcache/ringcache/server/internal/command/acl"

func (s *Service) parser() acl.Parser {
	return acl.Parser{Commands: s.opt.Table.ACL(), AllChannels: s.opt.Settings.Load().ACLPubsubDefault == "allchannels"}
}

// compile returns the users of v. It reuses the unchanged ones of old, which may be nil, so that their connections
// need no new check.
func (s *Service) compile(v, old *view) *acl.Users {
	users := []*acl.User{acl.DefaultUser(v.password).WithExtraPassword(v.extraPassword)}
	for name, text := range v.rules {
		if old != nil && text != "" && old.rules[name] == text {
			users = append(users, old.users.Get(name))
			continue
		}
		user, err := s.parser().Decode(name, text)
		if err != nil {
			s.opt.Log.Error("a user has no rights on this node, which cannot parse its rules; upgrade the node", "user", name, "err", acl.LogText(err))
			user = acl.NewUser(name)
		}
		users = append(users, user)
	}
	return acl.NewUsers(users...)
}
