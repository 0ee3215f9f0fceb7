package node

import (
	"context"
	"sync/atomic"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/ownership"
	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/router"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/ledger"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/push/tracking"
	"github.com/ringcache/ringcache/server/internal/storage/maxmemory"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/internal/transaction/driver"
)

// Components are the parts that a node is assembled from. Package nodetest uses them to observe and steer a running
// node. Each part keeps its own rules for concurrent use.
type Components struct {
	Options    *Options
	Settings   *atomic.Pointer[Settings]
	Group      *netloop.Group
	Sessions   *session.Shared
	Ownership  *ownership.Manager
	Proxy      *proxy.Shared
	Executor   *executor.Shared
	Replicator *replicator.Replicator
	MaxMemory  *maxmemory.Manager
	Ledger     *ledger.Ledger
	Driver     *driver.Driver
	Broker     *broker.Broker
	Tracking   *tracking.Tracker
	Stats      *stats.Totals
	SlowLog    *slowlog.Log
	Loops      []*LoopComponents

	Context context.Context // ends when the node closes
	Go      func(func())    // starts a goroutine that Close waits for
}

// LoopComponents are the parts of one event loop. Only that loop's goroutine may use them, except to post to Events.
type LoopComponents struct {
	Events     *netloop.Loop
	Requests   *request.Loop
	Sessions   *session.Manager
	Ownership  *ownership.View
	Router     *router.Router
	Proxy      *proxy.Proxy
	Executor   *executor.Executor
	Replicator *replicator.Loop
	Driver     *driver.Loop
	Broker     *broker.Loop
	Tracking   *tracking.Clients
	Stats      *stats.Counters

	ApplyMap func(*ring.Map) // switches the loop to the given cluster map
}

// Components returns the parts of the node.
func (s *Server) Components() Components {
	c := Components{
		Options: &s.opt, Settings: &s.settings, Group: s.group, Sessions: &s.sessions,
		Ownership: &s.ownership, Proxy: &s.proxy, Executor: &s.executor, Replicator: s.replicator,
		MaxMemory: s.memory, Ledger: s.ledger, Driver: s.driver, Broker: s.broker, Tracking: s.tracking,
		Stats: s.stats, SlowLog: s.slow, Context: s.ctx, Go: s.wg.Go,
	}
	for _, l := range s.loops {
		c.Loops = append(c.Loops, &LoopComponents{
			Events: l.ev, Requests: &l.req, Sessions: &l.sessions, Ownership: &l.view,
			Router: &l.router, Proxy: &l.proxy, Executor: &l.executor, Replicator: &l.replicator,
			Driver: &l.txns, Broker: &l.broker, Tracking: &l.tracking, Stats: &l.stats,
			ApplyMap: l.ApplyMap,
		})
	}
	return c
}
