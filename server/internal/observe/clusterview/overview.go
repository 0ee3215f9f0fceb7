// Package clusterview answers CLIENT, SLOWLOG, LATENCY, CONFIG SET and the statistics of INFO for the whole cluster,
// and offers the views "slowlog" and "clients".
//
// Each node keeps its own clients, entries and counters. The node that a client asks has package survey ask all others, and joins their answers. It leaves out a node that is down,
// hangs, or runs an older version. Nothing here may be called on an event loop.
package clusterview

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Local is this node alone.
type Local interface {
	Clients() []command.ClientInfo // ascending by id
	KillClients(match func(*command.ClientInfo) bool, self uint64) int
	UnblockClient(id uint64, asError bool) bool
	ConfigSet(pairs [][2]string) error
	// ConfigSetCluster is ConfigSet with the cluster-wide settings changed on all nodes. localOnly reports that
	// older nodes prevented this, so that only this node has changed.
	ConfigSetCluster(pairs [][2]string) (localOnly bool, err error)
	ConfigResetStat()
	Stats() stats.Snapshot
	Usage() *stats.Usage
	// FollowPause has all event loops go by [Collector.Paused], and returns when they do.
	FollowPause()
	// AwaitRequests returns when the requests of clients that are under way have been answered, or after so long.
	AwaitRequests(most time.Duration)
}

// Options are what a [Collector] is made of. All must be set.
type Options struct {
	Context context.Context // ends when the server closes
	Survey  *rpc.Registry
	Local   Local
	Slow    *slowlog.Log
	Logger  *slog.Logger
}

// Collector answers for this node, and asks the others. Any goroutine may use it.
type Collector struct {
	opt    Options
	orders orders
	pause  pause
	totals totals
}

// New has a node answer the topics, and offer the views, of this package.
func New(opt Options) *Collector {
	n := &Collector{opt: opt}
	n.handleClients()
	n.handlePause()
	n.handleSettings()
	n.handleSlow()
	n.handleTotals()
	n.handleUsage()
	rpc.HandleView(opt.Survey, "slowlog", n.slowView)
	rpc.HandleView(opt.Survey, "clients", n.clientsView)
	return n
}

// Scope is all nodes, or this one alone.
func (n *Collector) Scope(alone bool) admin.Scope { return scope{n, alone} }

// scope implements admin.Scope.
type scope struct {
	*Collector
	alone bool
}

func (s scope) members() []rpc.Member {
	if s.alone {
		return []rpc.Member{s.opt.Survey.Self()}
	}
	return s.opt.Survey.Members()
}

// maxAsked bounds how many nodes are asked at a time.
const maxAsked = 64

// each calls fn for all nodes of a scope at the same time. It is for what takes more than one question.
func each[A any](s scope, fn func(rpc.Member) (A, error)) []rpc.Result[A] {
	members := s.members()
	all, places := make([]rpc.Result[A], len(members)), make(chan struct{}, maxAsked)
	var wg sync.WaitGroup
	for i, m := range members {
		places <- struct{}{}
		wg.Go(func() {
			defer func() { <-places }()
			all[i].Member = m
			all[i].Value, all[i].Err = fn(m)
		})
	}
	wg.Wait()
	return all
}

// ask asks all nodes of a scope one question. The value of a node that has not answered is zero.
func ask[A any](s scope, topic string, q any) []rpc.Result[A] {
	return each(s, func(m rpc.Member) (A, error) { return rpc.Ask[A](s.opt.Context, s.opt.Survey, m, topic, q) })
}

// answer has fn answer a topic that changes nothing.
func answer[Q, A any](n *Collector, topic string, fn func(Q) A) {
	rpc.HandleTopic(n.opt.Survey, topic, func(_ context.Context, _ ring.NodeID, q Q) (A, error) { return fn(q), nil })
}

// none is a question, or an answer, that has nothing to say.
type none struct{}
