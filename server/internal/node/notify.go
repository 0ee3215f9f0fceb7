package node

import "github.com/ringcache/ringcache/server/internal/command"

// SetNotifications says which keyspace events this node publishes from now on, by the letters of the setting notify-keyspace-events.
func (s *Server) SetNotifications(letters string) {
	command.SetNotifications(s.opt.Keyspace, s.news, s.log, letters)
}
