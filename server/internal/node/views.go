package node

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/admin"
)

// View implements admin.Node.
func (n *node) View(name string, query []byte) ([]byte, error) {
	return n.opt.Survey.View(n.ctx, name, query)
}

// Node is the node as commands see it: its figures, its view of the cluster, and what it can be told to do. Its methods must not be called on an event loop.
func (s *Server) Node() admin.Node { return (*node)(s) }

// Table has the commands. Figures for each command are in the order of its rows.
func (s *Server) Table() *command.Table { return s.opt.Table }
