package node

import "github.com/ringcache/ringcache/server/internal/command"

// SetNotifications applies a value of notify-keyspace-events.
func (s *Server) SetNotifications(letters string) {
	command.SetNotifications(s.opt.Keyspace, s.broker, s.log, letters)
}
