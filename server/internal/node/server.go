// Package node is a node as clients see it. It builds the node from the rooms below, has each event loop go through them, and answers what is about the node as a
// whole: INFO, CONFIG, CLUSTER, and what the command line asks.
//
// One batch of package front is the unit of work: all that clients and other nodes have sent since the last one. Every event loop has its own [loop], with a part for each
// room. Nothing of it is shared with another loop, so the way of a request takes no lock but the one of its slot's shard. What does cross loops (the map, the lease,
// settings, counters) is read through atomics.
//
// A room knows those below it by their types, so that Go can inline what each request needs. What has to go up, such as a request that is to be held, goes through a
// small interface of the room that calls.
package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/ownership"
	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/router"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/dispatch/settings"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/clusterview"
	"github.com/ringcache/ringcache/server/internal/observe/serial"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/push/tracking"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/internal/storage/maxmemory"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/internal/transaction/driver"
)

// Cluster is what a node needs to know of the cluster it is part of. *control.Plane is one.
type Cluster interface {
	Map() *ring.Map            // never nil; epoch 0 while the node is no member
	LeaseUntil() time.Duration // on the clock of clock.Mono; 0 = no lease
	View() *control.View       // the leader's last word on all nodes; never nil
	Subscribe(func(*ring.Map)) // called with the present map and after changes, in order, never on a loop
	Kick()                     // there is something to report
	// Answer tells what becomes of slots whose handoffs the map of that epoch has: those that are released this node serves no more, and of those
	// that are refused it holds keys, and serves on.
	Answer(epoch uint64, released, refused []uint16)

	// Depart and Stay are of control.Plane: this node leaves, or stays after all.
	Depart(ctx context.Context, since time.Duration) control.Departure
	Stay()

	// Failover and Drain are of control.Plane, on whichever node.
	Failover(ctx context.Context, id ring.NodeID) (control.Handover, error)
	Drain(ctx context.Context, id ring.NodeID, on bool) (control.Handover, error)

	// Remove, Rebalance and CancelRebalance are of control.Plane, too.
	Remove(ctx context.Context, id ring.NodeID) error
	Rebalance(ctx context.Context, req control.RebalanceRequest) (control.RebalancePlan, error)
	CancelRebalance(ctx context.Context) error

	Replicas() int // copies that each slot should have
	// PlanRecovery and Recover are of control.Plane: what becomes of the nodes that are left, where a majority is gone for good.
	PlanRecovery(ctx context.Context) (control.Recovery, error)
	Recover(ctx context.Context, plan string) (control.Recovery, error)
}

// Settings are the run-time settings of the client side.
type Settings = settings.Set

// Limit is a part of them.
type Limit = settings.Limit

// Config gives and takes settings by Redis's names, for CONFIG GET and SET.
type Config interface {
	Get(pattern string) [][2]string
	Set(pairs [][2]string) error
}

// Options are what a [Server] is made of. All but Logger must be set.
type Options struct {
	Self     ring.Node
	Loops    int // event loops; at least 1
	Table    *command.Table
	Keyspace *store.Keyspace
	Copies   *replicator.Replicator // the keyspace's sink; nil where slots never have replicas
	Cluster  Cluster
	Dial     bus.Dialer
	// DialTogether opens a connection for messages about transactions over several nodes, as Dial does; nil: there are none.
	DialTogether bus.Dialer
	// DialNews opens a connection on which this node gets messages for its subscribers; nil: it gets only its own.
	DialNews bus.Dialer
	Settings Settings
	Config   Config
	// SetCluster is Config.Set for the client port: see [overview.Local.ConfigSetCluster]. nil: this node is alone.
	SetCluster func(pairs [][2]string) (localOnly bool, err error)
	// AskRelief has another node evict: it brings a request to [Server.Relieve] there. nil: nobody is asked.
	AskRelief func(ctx context.Context, to ring.NodeID, req maxmemory.ReliefRequest) (maxmemory.ReliefReply, error)
	// AskScripts has another node answer a question about scripts, by [Server.AnswerScripts]. nil: this node is alone.
	AskScripts func(ctx context.Context, to ring.NodeID, q *registry.Question) (*registry.Answer, error)
	Stop       func(now bool) (off <-chan struct{}) // asks the process to stop in order, or with now without waiting for copies (SHUTDOWN); off closes if it is called off
	CallOff    func() bool                          // has it stay after all (SHUTDOWN ABORT); false where it was not asked to stop, or it is too late
	Survey     *rpc.Registry                        // asks all nodes about themselves; nil: this node is alone
	Logger     *slog.Logger
	Info       Info
}

// Info is what INFO tells of the process and never changes.
type Info struct {
	Version    string
	ConfigFile string
	Executable string
	Port       int
	Dir        string
}

// Server serves clients and peers of one node.
type Server struct {
	opt      Options
	log      *slog.Logger
	group    *netloop.Group
	loops    []*loop
	settings atomic.Pointer[Settings]

	nextLoop atomic.Uint32 // round robin for inbound links
	copies   *replicator.Replicator
	memory   *maxmemory.Keeper
	sessions session.Shared
	serving  ownership.Manager
	links    proxy.Shared
	owner    executor.Shared
	route    router.Shared
	together *driver.Driver
	news     *broker.Broker
	tracking *tracking.Tracker
	newLimit chan struct{} // the settings changed: memory may be over its limit now
	usage    *stats.Totals
	slow     *slowlog.Log
	overview *clusterview.Collector
	heard    func() // tells it that the leader has heard this node
	runID    string // 40 hex, new at each start
	started  time.Time

	ctx    context.Context // ends when the server closes
	cancel context.CancelFunc
	wg     taskGroup // dials, slow tasks, the expiry goroutine
}

// New makes a server and starts its loops; it accepts nobody before [Server.ListenTCP] or [Server.ListenUnix].
func New(opt Options) (*Server, error) {
	if opt.Loops < 1 || opt.Table == nil || opt.Keyspace == nil || opt.Cluster == nil || opt.Dial == nil || opt.Config == nil {
		return nil, errors.New("server: incomplete options")
	}
	if opt.Logger == nil {
		opt.Logger = slog.New(slog.DiscardHandler)
	}
	if opt.Survey == nil {
		opt.Survey = rpc.NewRegistry(rpc.Member{ID: opt.Self.ID, Addr: opt.Self.Addr}, nil)
	}
	s := &Server{
		opt: opt, log: opt.Logger, started: time.Now(), usage: stats.NewNode(opt.Table),
		newLimit: make(chan struct{}, 1), runID: string(ring.NewNodeID()),
	}
	s.slow = slowlog.New(s.place)
	s.slow.Apply(slowlog.ReadSettings(opt.Config.Get))
	s.usage.Commands.Slow, s.sessions.Slow, s.sessions.Place = s.slow, s.slow, s.place
	for _, name := range []string{"GET", "WAIT"} { // the rooms ask other nodes for these
		if opt.Table.Lookup([][]byte{[]byte(name)}) == nil {
			return nil, fmt.Errorf("server: the command table has no %s", name)
		}
	}
	if s.copies = opt.Copies; s.copies == nil {
		s.copies = replicator.New(replicator.Options{Self: opt.Self.ID, NodeTimeout: control.DefaultNodeTimeout})
	}
	s.memory = maxmemory.New(maxmemory.Options{
		Keyspace: opt.Keyspace, Limit: (*node)(s).MaxMemory, Leased: s.leased, Map: s.copies.Map, Own: s.copies.Primary, Retry: s.serving.WakeAll, Ask: opt.AskRelief,
	})
	s.settings.Store(&opt.Settings)
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.sessions.Context, s.sessions.Logger, s.sessions.Table, s.sessions.Copies, s.sessions.Settings = s.ctx, s.log, opt.Table, s.copies, &s.settings
	s.sessions.Loops, s.sessions.Files, s.sessions.LeaseUntil = opt.Loops, openFiles(), opt.Cluster.LeaseUntil
	s.sessions.HasShard = func() bool { return opt.Cluster.View().Nodes[opt.Self.ID].ShardPort != 0 }
	s.sessions.WakeAll = s.serving.WakeAll
	s.sessions.LogMaxClients()
	s.links.Context, s.links.Go, s.links.Dial, s.links.View = s.ctx, s.wg.Go, opt.Dial, opt.Cluster.View
	s.links.Timeout, s.links.Logger, s.links.Level, s.sessions.Level = s.copies.Options().NodeTimeout, s.log, s.level, s.level
	s.serving = ownership.Manager{
		Self: opt.Self.ID, Cluster: opt.Cluster, Keyspace: opt.Keyspace, Settings: &s.settings, Copies: s.copies, Usage: s.usage, Context: s.ctx, Go: s.wg.Go,
	}
	s.together, s.news = s.newTogether(), s.newNews()
	s.tracking = s.newTracking()
	s.serving.Released = func(slots []uint16) { s.together.Release(slots); s.news.Flush() }
	s.copies.Attach(replicator.Host{
		Keyspace: opt.Keyspace, Table: opt.Table, Cluster: opt.Cluster, Logger: opt.Logger, Context: s.ctx, Go: s.wg.Go, Barrier: s.serving.Barrier, Came: s.memory.CopiesCame,
		Leave: s.together.Leave, Follow: s.together.Follow, Transactions: feature.Transactions, Tracking: s.tracking,
	})
	s.owner = executor.Shared{
		Context: s.ctx, Go: s.wg.Go, Logger: s.log, Serving: &s.serving, Map: opt.Cluster.Map, Level: s.level, Keyspace: opt.Keyspace, Table: opt.Table,
		Slow: s.slow, Commands: (*node)(s), Relief: s.memory.Relieved, Panicked: func(c *command.Ctx, by request.ID) { s.panickedOver(nil, c, by) },
	}
	s.owner.Scripts = s.newScripts()
	s.owner.Init()
	s.route = router.Shared{Table: opt.Table, Memory: s.memory, Apart: s.newApart()}
	group, err := netloop.New(netloop.Options{
		Loops:      opt.Loops,
		NewConn:    func(c *netloop.Conn) netloop.Handler { return c.Loop().User.(*loop).sessions.NewConn(c) },
		BatchStart: func(l *netloop.Loop) { l.User.(*loop).batchStart() },
		BatchEnd:   func(l *netloop.Loop) { l.User.(*loop).batchEnd() },
		Tick:       func(l *netloop.Loop) { l.User.(*loop).tick() },
		Panicked:   func(l *netloop.Loop) { l.User.(*loop).panicked() },
		Init:       func(l *netloop.Loop) { s.addLoop(l) },
		KeepAlive:  opt.Settings.KeepAlive,
		Origin:     clock.Start(),
		Logger:     opt.Logger,
	})
	if err != nil {
		s.cancel()
		return nil, fmt.Errorf("server: %w", err)
	}
	s.group = group
	s.startOverview()
	s.together.Start()
	s.news.Start()
	opt.Cluster.Subscribe(func(m *ring.Map) { s.news.Look(); s.serving.Follow(m) })
	s.wg.Go(s.maintain)
	s.wg.Go(func() { s.memory.AskOthers(s.ctx) })
	return s, nil
}

// addLoop makes the state of one loop; front calls it before the loop runs.
func (s *Server) addLoop(ev *netloop.Loop) {
	l := newLoop(s, ev)
	ev.User = l
	s.loops = append(s.loops, l)
}

// ListenTCP accepts clients on addr (host:port; port 0 picks a free one) and answers the address it got.
func (s *Server) ListenTCP(addr string) (net.Addr, error) { return s.group.ListenTCP(addr) }

// ListenUnix accepts clients on a unix socket at path.
func (s *Server) ListenUnix(path string, perm fs.FileMode) error {
	return s.group.ListenUnix(path, perm)
}

// AcceptLink takes over a proxy link that a peer opened (bus kind 'P', handshake done).
func (s *Server) AcceptLink(nc net.Conn, from bus.Peer) {
	l := s.loops[int(s.nextLoop.Add(1))%len(s.loops)]
	l.ev.Adopt(nc, func(c *netloop.Conn) netloop.Handler { return session.NewPeer(&l.sessions, c, from.NodeID) })
}

// AcceptStream takes over a stream that a primary opened (bus kind 'S', handshake done).
func (s *Server) AcceptStream(nc net.Conn, from bus.Peer) {
	l := s.loops[int(s.nextLoop.Add(1))%len(s.loops)]
	l.copies.Accept(nc, ring.NodeID(from.NodeID))
}

// Apply replaces the run-time settings.
func (s *Server) Apply(set Settings) {
	old := s.settings.Swap(&set)
	if old.MaxClients != set.MaxClients {
		s.sessions.LogMaxClients()
	}
	if set.MaxMemory > 0 && (old.MaxMemory <= 0 || set.MaxMemory < old.MaxMemory) {
		s.memory.LimitLowered()
	}
	s.slow.Apply(slowlog.ReadSettings(s.opt.Config.Get))
	s.group.SetKeepAlive(set.KeepAlive)
	for _, l := range s.loops {
		l.ev.Post(l.sessions.LimitSessions)
	}
	select {
	case s.newLimit <- struct{}{}:
	default: // it has not seen the last change yet
	}
}

// Close stops accepting, closes every session and link, and waits for all goroutines of the server.
func (s *Server) Close() {
	s.group.CloseListeners()
	s.cancel()
	s.group.Close()
	s.wg.Wait()
	s.owner.Scripts.Close()
	s.overview.Close()
}

// Report adds to a node's report what it says of its replicas, and whether it can take over slots.
func (s *Server) Report(r *control.Report) {
	s.copies.Report(r)
	r.Warming = s.news.Warming()
}

// Meetings says which slots are used together: see [usage.Totals.Meetings].
func (s *Server) Meetings() []ring.Meeting { return s.usage.Meetings() }

// Heard follows a report that the leader has heard; see control.Config. The node has a new lease by then, and a loop that had lost the last one may have nobody
// left to wake it: all its clients wait.
func (s *Server) Heard(r control.Report) {
	s.news.Leased(s.opt.Cluster.LeaseUntil())
	s.serving.WakeUnleased()
	s.copies.Heard(r)
	s.heard()
	s.owner.Scripts.Leased(s.opt.Cluster.LeaseUntil())
}

// post hands fn to a loop from another goroutine; it waits while the loop's queue is full, and reports false once the server
// closes.
func (s *Server) post(ev *netloop.Loop, fn func()) bool {
	return ev.PostWait(s.ctx, fn)
}

// leased reports whether the node has its lease now, for what runs beside the loops.
func (s *Server) leased() bool { return s.serving.IsLeased() }

// place is this node's place in the map, for package serial. Until it is a member, it has one of those that no member has.
func (s *Server) place() int {
	if i := s.opt.Cluster.Map().IndexOf(s.opt.Self.ID); i != ring.None {
		return int(i)
	}
	return ring.MaxNodes + int(ring.SlotOf([]byte(s.runID)))%(serial.Places-ring.MaxNodes)
}

// level is the protocol level that all nodes of the cluster speak; 0 = it is not known.
func (s *Server) level() int {
	if c, ok := s.opt.Cluster.(interface{ Level() int }); ok {
		return c.Level()
	}
	return 0
}
