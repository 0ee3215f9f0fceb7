// Package node assembles a node from the other server packages, drives them from the event loops, and provides the
// node-wide state behind INFO, CONFIG, CLUSTER and cachectl. It must not contain routing or command logic.
//
// The unit of work is a netloop batch: everything that clients and peers have sent since the previous one. Each event
// loop has private state ([loop]), so a request takes no lock except its shard's latch. Shared state (cluster map,
// lease, settings, counters) is read through atomics.
//
// Packages call lower layers through concrete types, so that the request path can be inlined. Upcalls, such as holding
// a request, go through small interfaces declared by the caller.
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
	"github.com/ringcache/ringcache/internal/tlsconf"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/migrate"
	"github.com/ringcache/ringcache/server/internal/dispatch/ownership"
	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/router"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/dispatch/settings"
	"github.com/ringcache/ringcache/server/internal/ledger"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/clusterview"
	"github.com/ringcache/ringcache/server/internal/observe/serial"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/push/tracking"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/internal/storage/backupstream"
	"github.com/ringcache/ringcache/server/internal/storage/dumpfile"
	"github.com/ringcache/ringcache/server/internal/storage/maxmemory"
	"github.com/ringcache/ringcache/server/internal/storage/persistence"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/internal/transaction/driver"
)

// Cluster is the control plane as a node uses it. See [control.Plane], which implements it.
type Cluster interface {
	Map() *ring.Map            // never nil; epoch 0 until the node is a member
	LeaseUntil() time.Duration // when the lease expires, by clock.Mono; 0 without a lease
	View() *control.View       // the leader's latest view of all nodes; never nil
	Subscribe(func(*ring.Map)) // calls back with the current and later maps, in order, never on a loop
	Kick()                     // triggers a report to the leader
	// ReplyToHandoffs reports the node's decisions on the handoffs in the map of the given epoch. The node has stopped
	// serving the released slots. It keeps serving the refused ones, because it holds keys in them.
	ReplyToHandoffs(epoch uint64, released, refused []uint16)

	// IsCurrentIncarnation asks a node whether it has a lease, and is the process that this node's map lists.
	IsCurrentIncarnation(ctx context.Context, id ring.NodeID) (bool, error)

	Depart(ctx context.Context, since time.Duration) control.Departure
	CancelDeparture()
	ExpectFullStop()

	Failover(ctx context.Context, id ring.NodeID) (control.Handover, error)
	Drain(ctx context.Context, id ring.NodeID, on bool) (control.Handover, error)

	Remove(ctx context.Context, id ring.NodeID) error
	Rebalance(ctx context.Context, req control.RebalanceRequest) (control.RebalancePlan, error)
	CancelRebalance(ctx context.Context) error

	RequireLevel(level int) // keeps out nodes that are too old for the keys
	Level() int             // the protocol level that all nodes support
	Replicas() int          // configured replicas per slot
	// PreservedRelease returns the value of preserve-downgrade, and why it has no effect, if so.
	PreservedRelease() (release, obstacle string)
	// PlanRecovery and Recover rebuild the cluster after a permanent loss of quorum.
	PlanRecovery(ctx context.Context) (control.Recovery, error)
	Recover(ctx context.Context, plan string) (control.Recovery, error)
}

// Settings are the client-facing settings that can change at run time.
type Settings = settings.Set

// Access is the part of [Settings] that says who may use the node.
type Access = settings.Access

// Limit is an output buffer limit in [Settings].
type Limit = settings.Limit

// Config reads and writes settings by their Redis names, for CONFIG GET and SET.
type Config interface {
	Get(pattern string) [][2]string
	Set(pairs [][2]string) error
}

// Options configures a [Server]. Logger and the fields that document a nil value are optional.
type Options struct {
	Self       ring.Node
	Loops      int // event loops; at least 1
	KeptLinks  int // see proxy.Shared
	Table      *command.Table
	Keyspace   *store.Keyspace
	Replicator *replicator.Replicator // the keyspace's effect sink; nil if slots never have replicas
	// Persistence, if set, runs the journal of Replicator, as PersistenceConfig says.
	Persistence       *persistence.Manager
	PersistenceConfig func() persistence.Config
	// RDBConfig returns the settings of the RDB file. If it is nil, there is none.
	RDBConfig func() dumpfile.Config
	Cluster   Cluster
	Dial      bus.Dialer
	// DialTransactions opens connections for distributed transactions. If nil, there are none.
	DialTransactions bus.Dialer
	// DialEvents opens connections for event streams. If nil, subscribers get only this node's events.
	DialEvents bus.Dialer
	Settings   Settings
	Config     Config
	// SetCluster replaces Config.Set on the client port, to change settings cluster-wide. It is nil for a lone node.
	SetCluster func(pairs [][2]string) (localOnly bool, err error)
	// RemoteEvict calls [Server.HandleRemoteEviction] on another node. Nil disables remote eviction.
	RemoteEvict func(ctx context.Context, to ring.NodeID, req maxmemory.RemoteEvictionRequest) (maxmemory.RemoteEvictionReply, error)
	// CallScripts calls [Server.HandleScriptRequest] on another node. It is nil for a lone node.
	CallScripts func(ctx context.Context, to ring.NodeID, q *registry.Request) (*registry.Response, error)
	// Functions stores the function libraries; see [Server.FollowFunctions]. It is nil for a lone node.
	Functions registry.Catalog
	// Stop requests a graceful shutdown (SHUTDOWN). If now is set, it does not wait for replicas to sync. The channel
	// is closed if the shutdown is aborted.
	Stop          func(now bool) (aborted <-chan struct{})
	AbortShutdown func() bool   // for SHUTDOWN ABORT; false if none is under way or it is too late
	RPC           *rpc.Registry // queries all nodes; nil for a lone node
	Logger        *slog.Logger
	Info          Info

	Certificates *tlsconf.Source // nil if the node never listens for TLS
	HasSentinel  bool            // see [Server.MaxSentinelClients]

	UserStore admin.UserStore // serves the ACL commands; optional
}

// Info holds the constant process details that INFO reports.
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

	nextLoop      atomic.Uint32 // round robin for inbound links
	replicator    *replicator.Replicator
	memory        *maxmemory.Manager
	ledger        *ledger.Ledger
	heapWaste     atomic.Int64 // see sizing.Keys.Waste
	shortfall     atomic.Int64 // the part of maxmemory that the container cannot hold because of that waste
	replies       command.ReplyMemory
	sessions      session.Shared
	ownership     ownership.Manager
	proxy         proxy.Shared
	executor      executor.Shared
	router        router.Shared
	driver        *driver.Driver
	broker        *broker.Broker
	tracking      *tracking.Tracker
	newLimit      chan struct{} // the settings changed: memory may be over its limit now
	stats         *stats.Totals
	slow          *slowlog.Log
	clusterView   *clusterview.Collector
	backups       *backupstream.Manager
	snapshots     snapshotRequests
	saver         *dumpfile.Saver
	operations    ownOperations
	cut           cutWatch
	onReportAcked func() // called when the leader acknowledges a report
	runID         string // 40 hex digits, new at each start
	started       time.Time

	ctx    context.Context // canceled when the server closes
	cancel context.CancelFunc
	wg     taskGroup // dials, slow tasks, the expiry goroutine
}

// New creates a server and starts its event loops. Call [Server.ListenTCP] or [Server.ListenUnix] to accept clients.
func New(opt Options) (*Server, error) {
	if opt.Loops < 1 || opt.Table == nil || opt.Keyspace == nil || opt.Cluster == nil || opt.Dial == nil || opt.Config == nil {
		return nil, errors.New("incomplete node options")
	}
	if opt.Logger == nil {
		opt.Logger = slog.New(slog.DiscardHandler)
	}
	if opt.Settings.Users == nil {
		opt.Settings.Users = acl.FromPassword("")
	}
	if opt.RPC == nil {
		opt.RPC = rpc.NewRegistry(rpc.Member{ID: opt.Self.ID, Addr: opt.Self.Addr}, nil)
	}
	s := &Server{
		opt: opt, log: opt.Logger, started: time.Now(), stats: stats.NewTotals(opt.Table),
		newLimit: make(chan struct{}, 1), runID: string(ring.NewNodeID()),
	}
	s.slow = slowlog.New(s.nodeIndex)
	s.slow.Apply(slowlog.ReadSettings(opt.Config.Get))
	s.stats.Commands.Slow, s.sessions.SlowLog, s.sessions.NodeIndex = s.slow, s.slow, s.nodeIndex
	for _, name := range []string{"GET", "WAIT"} { // nodes send these to each other internally
		if opt.Table.Lookup([][]byte{[]byte(name)}) == nil {
			return nil, fmt.Errorf("the command table has no %s", name)
		}
	}
	if s.replicator = opt.Replicator; s.replicator == nil {
		s.replicator = replicator.New(replicator.Options{Self: opt.Self.ID, NodeTimeout: control.DefaultNodeTimeout})
	}
	s.memory = maxmemory.New(maxmemory.Options{
		Keyspace: opt.Keyspace, Limit: s.keyLimit, Leased: s.leased, Map: s.replicator.Map, PrimarySlots: s.replicator.Primary, Retry: s.ownership.WakeAll, RequestEviction: opt.RemoteEvict,
		FillsFirst: s.fillsFirst, Incomplete: s.replicator.IncompleteBytes,
	})
	s.settings.Store(&opt.Settings)
	s.limitOverhead()
	s.ledger = s.newLedger()
	s.replies.Ledger = s.ledger
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.sessions.Context, s.sessions.Logger, s.sessions.Table, s.sessions.Replicator, s.sessions.Settings = s.ctx, s.log, opt.Table, s.replicator, &s.settings
	s.sessions.Loops, s.sessions.Files, s.sessions.LeaseUntil = opt.Loops, openFileLimit(), opt.Cluster.LeaseUntil
	s.sessions.HasSentinel = opt.HasSentinel
	s.sessions.HasShardPort = func() bool {
		self := opt.Cluster.View().Nodes[opt.Self.ID]
		return self.ShardPort != 0 || self.TLSPorts.ShardPort != 0
	}
	s.sessions.WakeAll, s.sessions.ACLLog = s.ownership.WakeAll, acl.NewLog()
	s.sessions.Go, s.sessions.Migrations = s.wg.Go, migrate.NewRunner(s.migrationTLS)
	s.saver, s.sessions.StreamRDB = s.newSaver(), s.streamRDB
	s.sessions.LogMaxClients()
	s.proxy.Context, s.proxy.Go, s.proxy.Dial, s.proxy.View = s.ctx, s.wg.Go, opt.Dial, opt.Cluster.View
	s.proxy.KeptLinks = opt.KeptLinks
	s.proxy.Timeout, s.proxy.Logger, s.proxy.Level, s.sessions.Level = s.replicator.Options().NodeTimeout, s.log, s.level, s.level
	s.ownership = ownership.Manager{
		Self: opt.Self.ID, Cluster: opt.Cluster, Keyspace: opt.Keyspace, Settings: &s.settings, Replicator: s.replicator, Stats: s.stats, Context: s.ctx, Go: s.wg.Go,
	}
	s.driver, s.broker = s.newTransactionDriver(), s.newBroker()
	s.tracking = s.newTracking()
	s.ownership.OnRelease = func(slots []uint16) { s.driver.Release(slots); s.broker.Flush() }
	s.replicator.Attach(replicator.Host{
		Keyspace: opt.Keyspace, Table: opt.Table, Cluster: opt.Cluster, Logger: opt.Logger, Context: s.ctx, Go: s.wg.Go, Barrier: s.ownership.SyncLoops, OnFullSync: s.memory.ReplicaDataAdded,
		BeforeMap: s.driver.BeforeMap, AfterMap: s.driver.AfterMap, Suspend: s.driver.Suspend, Transactions: feature.Transactions, Tracking: s.tracking,
		MaxMemory: (*node)(s).MaxMemory, Capacity: s.keyCapacity, Memory: s.ledger, EvictFor: s.memory.EvictFor,
	})
	s.executor = executor.Shared{
		Context: s.ctx, Go: s.wg.Go, Logger: s.log, Ownership: &s.ownership, Map: opt.Cluster.Map, Level: s.level, JournalOK: s.journalOK, Keyspace: opt.Keyspace, Table: opt.Table,
		Ledger: s.ledger, SlowLog: s.slow, Commands: (*node)(s), RemoteEviction: s.memory.RemoteMayFree, Panicked: func(c *command.Ctx, by request.ID) { s.reportPanic(nil, c, by) },
		ReplicaFull: s.memory.ReplicaFull(),
	}
	s.executor.Scripts = s.newScriptRegistry()
	s.executor.Init()
	s.router = router.Shared{Table: opt.Table, Memory: s.memory, Loading: s.loading, LongScripts: s.newLongScripts()}
	group, err := netloop.New(netloop.Options{
		Loops:      opt.Loops,
		NewConn:    func(c *netloop.Conn) netloop.Handler { return c.Loop().User.(*loop).sessions.NewConn(c) },
		BatchStart: func(l *netloop.Loop) { l.User.(*loop).batchStart() },
		Relay:      func(l *netloop.Loop) { l.User.(*loop).replicator.SendEarly() },
		Blocking:   func(l *netloop.Loop) func() { return l.User.(*loop).executor.JournalWrite() },
		BatchEnd:   func(l *netloop.Loop) { l.User.(*loop).batchEnd() },
		Flushed:    func(l *netloop.Loop) { l.User.(*loop).settleMemory() },
		Tick:       func(l *netloop.Loop) { l.User.(*loop).tick() },
		Panicked:   func(l *netloop.Loop) { l.User.(*loop).panicked() },
		Init:       func(l *netloop.Loop) { s.addLoop(l) },
		KeepAlive:  opt.Settings.KeepAlive,
		Origin:     clock.Start(),
		Logger:     opt.Logger,

		MaxHandshakes: func() int { return s.sessions.MaxHandshakes(len(opt.Cluster.Map().Nodes)) },
		NotTLSReply:   "-ERR this port requires TLS: connect with --tls or a rediss:// URL\r\n",
	})
	if err != nil {
		s.cancel()
		return nil, err
	}
	s.group = group
	s.startClusterView()
	s.startBackups()
	s.driver.Start()
	s.broker.Start()
	if opt.Persistence != nil {
		opt.Persistence.Attach(persistence.Host{
			Replicator: s.replicator, Keyspace: opt.Keyspace, Config: opt.PersistenceConfig, Kick: opt.Cluster.Kick, Context: s.ctx, Go: s.wg.Go,
		})
	}
	opt.Cluster.Subscribe(s.applyMap)
	s.wg.Go(s.maintain)
	s.wg.Go(func() { s.memory.RunRemoteEviction(s.ctx) })
	return s, nil
}

func (s *Server) applyMap(m *ring.Map) {
	s.broker.Refresh()
	if p := s.opt.Persistence; p == nil || p.Admit(m) {
		s.ownership.ApplyMap(m)
	}
}

// addLoop creates the state of one event loop, before that loop runs.
func (s *Server) addLoop(ev *netloop.Loop) {
	l := newLoop(s, ev)
	ev.User = l
	s.loops = append(s.loops, l)
}

// ListenTCP accepts clients on addr (host:port; port 0 picks a free one), and returns the bound address.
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

// AcceptStream takes over a replication stream that a primary opened (bus kind 'S', handshake done).
func (s *Server) AcceptStream(nc net.Conn, from bus.Peer) {
	l := s.loops[int(s.nextLoop.Add(1))%len(s.loops)]
	l.replicator.Accept(nc, ring.NodeID(from.NodeID))
}

// Apply replaces the run-time settings, except for the users; see [Server.InstallUsers].
func (s *Server) Apply(set Settings) {
	old := s.editSettings(func(now *Settings) {
		set.Access = now.Access
		*now = set
	})
	if old.MaxClients != set.MaxClients {
		s.sessions.LogMaxClients()
	}
	s.limitOverhead()
	if set.MaxMemory > 0 && (old.MaxMemory <= 0 || set.MaxMemory < old.MaxMemory) {
		s.memory.LimitLowered()
	}
	s.slow.Apply(slowlog.ReadSettings(s.opt.Config.Get))
	s.group.SetKeepAlive(set.KeepAlive)
	for _, l := range s.loops {
		l.ev.Post(l.sessions.ApplyLimits)
	}
	select {
	case s.newLimit <- struct{}{}:
	default: // a signal is already pending
	}
}

// Close stops accepting, closes every session and link, and waits for all goroutines of the server.
func (s *Server) Close() {
	s.group.CloseListeners()
	s.cancel()
	s.group.Close()
	s.wg.Wait()
	s.router.Close()
	s.executor.Scripts.Close()
	s.clusterView.Close()
}

// Report adds the state of this node's replicas, links and operations to r, and whether it can take over slots.
func (s *Server) Report(r *control.Report) {
	s.replicator.Report(r)
	s.sampleOperations(r.SyncBytes)
	r.Operations = s.operations.load()
	r.Suspects = append(r.Suspects, s.proxy.TakeSuspects()...)
	r.Warming = s.broker.Warming()
}

// CoAccesses returns the slots that requests have used together.
func (s *Server) CoAccesses() []ring.Meeting { return s.stats.CoAccesses() }

// ReportAcked is called when the leader has acknowledged a report, which renews the lease. It wakes the loops that had
// lost the lease: if all their clients are waiting, nothing else would.
func (s *Server) ReportAcked(r control.Report) {
	s.broker.LeaseRenewed(s.opt.Cluster.LeaseUntil())
	s.ownership.WakeUnleased()
	s.replicator.ReportAcked(r)
	for _, l := range s.loops {
		if l.executor.Barriers() > 0 { // it may no longer have to wait for a replica
			l.ev.Post(noop)
		}
	}
	s.onReportAcked()
	s.disconnectIfCut()
	if s.opt.Keyspace.HadNewStreams() { // an older node could not become their replica
		s.executor.Scripts.PreventDowngrade()
	}
	s.opt.Cluster.RequireLevel(s.opt.Table.DataLevel(s.opt.Keyspace))
	s.executor.Scripts.LeaseRenewed(s.opt.Cluster.LeaseUntil())
}

// post schedules fn on an event loop, blocking while its queue is full. It returns false once the server closes.
func (s *Server) post(ev *netloop.Loop, fn func()) bool {
	return ev.PostWait(s.ctx, fn)
}

// leased reports whether the node holds a lease now. Event loops use their per-batch snapshot instead.
func (s *Server) leased() bool { return s.ownership.IsLeased() }

// nodeIndex returns the node's index in the map, for cluster-unique IDs. A non-member gets one above all members'.
func (s *Server) nodeIndex() int {
	if i := s.opt.Cluster.Map().IndexOf(s.opt.Self.ID); i != ring.None {
		return int(i)
	}
	return ring.MaxNodes + int(ring.SlotOf([]byte(s.runID)))%(serial.MaxNodes-ring.MaxNodes)
}

func (n *node) Level() int { return n.srv().level() }

// level returns the protocol level that all nodes support.
func (s *Server) level() int {
	return s.opt.Cluster.Level()
}
