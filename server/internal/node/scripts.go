package node

import (
	"context"
	"slices"

	"github.com/ringcache/ringcache/internal/cgroup"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/internal/storage/overhead"
	"github.com/ringcache/ringcache/server/internal/transaction/longscript"
)

// scriptPeers adapts Server to registry.Cluster.
type scriptPeers Server

// Others returns the other nodes that are not down.
func (p *scriptPeers) Others() (ids []ring.NodeID) {
	m, view := p.opt.Cluster.Map(), p.opt.Cluster.View()
	for i := range m.Nodes {
		if id := m.Nodes[i].ID; id != p.opt.Self.ID && view.Nodes[id].State != control.StateDown {
			ids = append(ids, id)
		}
	}
	return ids
}

// The primary of functionsSlot coordinates changes to functions while a node of 0.2.0 remains.
const functionsSlot = 0

// Coordinator returns the primary of functionsSlot, or "" if there is none or it is this node without a lease.
func (p *scriptPeers) Coordinator() (id ring.NodeID, term uint64) {
	m := p.opt.Cluster.Map()
	slot := &m.Slots[functionsSlot]
	if slot.Primary == ring.None {
		return "", 0
	}
	if id = m.ID(slot.Primary); id == p.opt.Self.ID && !(*Server)(p).leased() {
		return "", 0
	}
	return id, slot.Epoch
}

func (p *scriptPeers) Call(ctx context.Context, to ring.NodeID, q *registry.Request) (*registry.Response, error) {
	return p.opt.CallScripts(ctx, to, q)
}

// HandleScriptRequest serves another node's request to the script registry.
func (s *Server) HandleScriptRequest(ctx context.Context, q *registry.Request) (*registry.Response, error) {
	return s.executor.Scripts.Handle(ctx, q)
}

// FollowFunctions adopts the function libraries of a snapshot of the catalogue.
func (s *Server) FollowFunctions(c control.Snapshot) { s.executor.Scripts.Follow(c.Functions) }

// HasScripts reports whether the node has the scripts and functions of the cluster.
func (s *Server) HasScripts() bool { return s.executor.Scripts.CaughtUp() }

// handOverFunctions reports whether a remaining node has this node's FUNCTION libraries, or no node remains. The
// leader's permission to stop does not imply that: a restarted node can take slots before it has copied them.
func (s *Server) handOverFunctions(ctx context.Context) bool {
	view := s.opt.Cluster.View()
	staying := slices.DeleteFunc((*scriptPeers)(s).Others(), func(id ring.NodeID) bool { return view.Nodes[id].Leaving })
	return len(staying) == 0 || s.executor.Scripts.HandOver(ctx, staying)
}

func (s *Server) newScriptRegistry() *registry.Registry {
	opt := registry.Options{ // One extra loop for the transaction driver, which also runs short scripts.
		Self: s.opt.Self.ID, Loops: s.opt.Loops + 1, Context: s.ctx, Go: s.wg.Go, Wake: s.ownership.WakeAll, Timeout: s.replicator.Options().NodeTimeout, Logger: s.log,
		Memory: cgroup.Current().Memory, Catalog: s.opt.Functions, Account: s.opt.Keyspace.Overhead().Account(overhead.Scripts),
	}
	if s.opt.CallScripts != nil {
		opt.Cluster = (*scriptPeers)(s)
	}
	return registry.New(opt)
}

// ScriptCosts returns the scripts that have recently been costly on this node.
func (s *Server) ScriptCosts() stats.ScriptCosts { return s.router.LongScripts.Costs() }

func (s *Server) newLongScripts() *longscript.Runner {
	return &longscript.Runner{
		Scripts: s.executor.Scripts, Node: (*node)(s), Resume: s.driver.Resume, Primary: s.driver.Primary, Go: s.wg.Go, Closed: s.ctx.Done(),
		CanPeek: func() bool { return s.level() >= feature.OneRound },
	}
}
