package node

import (
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/observe/keys"
)

// View implements admin.Node.
func (n *node) View(name string, query []byte) ([]byte, error) {
	return n.opt.RPC.View(n.ctx, name, query)
}

// Node returns the interface that administrative commands use. Its methods must not be called on an event loop.
func (s *Server) Node() admin.Node { return (*node)(s) }

// Table returns the command table. Per-command statistics are indexed by its rows.
func (s *Server) Table() *command.Table { return s.opt.Table }

// KeySource returns the node's keys, for the "key" and "bigkeys" views.
func (s *Server) KeySource() *keys.Source {
	return &keys.Source{
		Keyspace: s.opt.Keyspace, Map: s.opt.Cluster.Map, Leased: s.leased, Table: s.opt.Table,
		Primary: func(slot uint16) bool {
			m := s.opt.Cluster.Map()
			return m.ID(m.Slots[slot].Primary) == s.opt.Self.ID && m.Slots[slot].Epoch <= s.replicator.AppliedEpoch()
		},
		Responsive: func(primary, replica ring.NodeID) bool { return s.opt.Cluster.View().Responsive(primary, replica) },
	}
}
