package node

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/admin"
)

// View implements admin.Node.
func (n *node) View(name string, query []byte) ([]byte, error) {
	return n.opt.RPC.View(n.ctx, name, query)
}

// Node returns the interface that administrative commands use. Its methods must not be called on an event loop.
func (s *Server) Node() admin.Node { return (*node)(s) }

// Table returns the command table. Per-command statistics are indexed by its rows.
func (s *Server) Table() *command.Table { return s.opt.Table }
