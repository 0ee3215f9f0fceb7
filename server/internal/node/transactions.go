package node

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/internal/transaction/driver"
)

var errNoDial = errors.New("this node has no connections for transactions")

func (s *Server) newTransactionDriver() *driver.Driver {
	dial := s.opt.DialTransactions
	if dial == nil {
		dial = func(context.Context, string, ring.NodeID) (net.Conn, error) { return nil, errNoDial }
	}
	return driver.New(driver.Options{
		Self: s.opt.Self.ID, NodeTimeout: s.replicator.Options().NodeTimeout, Context: s.ctx, Go: s.wg.Go, Logger: s.log,
		Keyspace: s.opt.Keyspace, Table: s.opt.Table, Commands: (*node)(s), Watcher: s.replicator, Stats: s.stats.Commands.NewLoop(), Log: s.replicator.Log(),
		Leased: s.leased, Newest: s.opt.Cluster.Map, Level: s.level, Hold: func() time.Duration { return s.settings.Load().Hold }, Dial: dial, WakeAll: s.ownership.WakeAll,
		Healthy:   s.primariesReachable,
		CoAccess:  s.stats.NewUndeclaredSampler(),
		BusyAfter: func() int64 { return s.settings.Load().BusyAfter },
		Waiters:   func() *command.Waiters { return s.executor.Waiters },
		Scripts:   func() *registry.Registry { return s.executor.Scripts }, RemoteEviction: s.memory.RemoteMayFree, CatchUp: s.catchUp,
		ReplicaFull:       s.memory.ReplicaFull(),
		MemoryLags:        s.ledger.Lags,
		MustAwaitEviction: func(bytes int) bool { return s.memory.MustWait(int64(bytes)) },
		Unreachable: func(id ring.NodeID, addr string, err error) {
			w := control.ConnLogger{Context: s.ctx, Log: s.log, View: s.opt.Cluster.View, NodeTimeout: s.replicator.Options().NodeTimeout}
			w.Warn("cannot reach a node for transactions", id, err, "addr", addr)
		},
		ErrPanicked: errPanicked, Panicked: s.reportPanic,
	})
}

// primariesReachable reports whether every slot's primary is serving, and connected to this node and to the others.
func (s *Server) primariesReachable() bool {
	m, view, served := s.opt.Cluster.Map(), s.opt.Cluster.View(), 0
	primaries := map[ring.NodeID]bool{}
	mapIsStuck := view.Nodes[view.Leader].Disk != ""
	for i, count := range m.Counts() {
		id := m.Nodes[i].ID
		if mapIsStuck && count.InSync > 0 && view.Nodes[id].State == control.StateDown {
			return false // its primaries wait for it
		}
		if view.Nodes[id].State.Serving() && (id == s.opt.Self.ID || s.proxy.Peer(id).Links.Load() > 0) {
			served += count.Primaries
			primaries[id] = count.Primaries > 0
		}
	}
	return served == ring.Slots && !slices.ContainsFunc(view.BadLinks, func(l control.BadLink) bool {
		return l.State != control.LinkSlow && primaries[l.A] && primaries[l.B]
	})
}

// AcceptTransactions serves a peer's connection for transaction messages (bus kind 'T', after the handshake).
func (s *Server) AcceptTransactions(nc net.Conn, from bus.Peer) {
	l := s.loops[int(s.nextLoop.Add(1))%len(s.loops)]
	l.ev.Adopt(nc, func(*netloop.Conn) netloop.Handler { return l.txns.Accept(ring.NodeID(from.NodeID)) })
}
