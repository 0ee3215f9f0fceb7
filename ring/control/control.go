// Package control is the control plane: it replicates the cluster map and decides which nodes may serve. It never
// touches keys or values. See docs/internals/failover.md.
//
// The map is a Raft state machine (Ongaro and Ousterhout, 2014). Only the Raft leader proposes changes, which the
// controller (Decide, a pure function) computes. A node serves only while it holds a lease (Gray and Cheriton, 1989),
// and the leader grants leases only while it has a quorum. So a minority stops serving within one NodeTimeout.
//
// The controller is in internal/controller; aliases.go has its public names.
//
// Invariants:
//   - A lease is renewed every 1/4 NodeTimeout. It lasts 3/4 on the monotonic clock, counted from the request or
//     earlier (leaseReply.Age). A quorum has acknowledged the leader at or after that start (ackTransport). The lease
//     of a cluster's only member does not expire (solelease.go).
//   - A lease is valid only with a map of at least the epoch it names. So its holder knows every change committed
//     before the lease began, and has confirmed that map's catalogue (catalog.go).
//   - A new leader waits one full lease before it replaces a silent primary. If the members' timeouts differ, it
//     goes by the longest (timeouts.go).
//   - Only the incarnation in the map gets a lease. A restarted process has lost its keys, so one commit must first
//     record the restart and reassign its slots, or restore them from journals in a new term (controller/restart.go). A
//     second process with the same ID is refused (duplicate.go).
//   - Each lease request carries a Report, and the leader uses only the latest. See leaseClient.reportAcked.
//
// Goroutines, in addition to those of Raft, gossip and the bus:
//
//	leaseClient.run      renews the lease
//	linkProber.run       probes one suspect peer
//	watchLeadership      runs the leader, with at most one voter change and one placement query at a time
//	disk.probeWhileIdle  notices a slow or hung disk
//	dispatch             delivers new maps to subscribers
//	Catalog.deliver      delivers new settings, users and functions to subscribers
//	Catalog.checkpoint   takes a Raft snapshot after a change of users or functions
//	persistLoop          writes the peers file
//	recordTimeout        saves a new node timeout, once
//	keyManager.run       rotates the bus keys
//	discovery.run        retries until the node is in a cluster
//	invitations.run      invites new nodes at the addresses of missing members
//	observe              notices leader changes
//	autoRecoverQuorum    looks for replaced members while there is no quorum
//	recoveryManager.run  moves the node to a successor cluster, restarting all others but the two that deliver
//
// Lock order: Catalog.updating, leadership.proposing, then leadership.mu or Plane.pub; Catalog.delivering before
// Plane.pub. All other locks are leaves.
package control

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/nodetimeout"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/gossip"
)

const (
	// BusOffset is added to a node's client port to get its bus port.
	BusOffset = 10000

	// DefaultNodeTimeout is the default time after which a silent node is replaced.
	DefaultNodeTimeout = time.Second
	// MinNodeTimeout is the lowest NodeTimeout. Below it, scheduling jitter would trigger elections.
	MinNodeTimeout = nodetimeout.Min

	// joinCheckTimeout bounds the check that a --join address belongs to this node's cluster.
	joinCheckTimeout = time.Second
)

// ErrOtherCluster is returned if --join names a node of a different cluster.
var ErrOtherCluster = errors.New("the node to join belongs to another cluster")

// Config configures one node's control plane.
type Config struct {
	Self        ring.Node         // Addr, Bus, Weight and Zone; an empty ID defaults to Dir.NodeID
	Dir         *Dir              // Start takes ownership
	Join        []string          // client addresses of members; if empty, a new node bootstraps a cluster
	Replicas    int               // the --replicas flag, 0..ring.MaxReplicas; see Plane.Replicas
	Settings    map[string]string // non-empty flags for cluster-wide settings; see Plane.Setting
	NodeFlags   map[string]string // non-default flags that SetOverrides can override
	NodeTimeout time.Duration     // 0 means DefaultNodeTimeout
	Bus         *bus.Listener     // must have Dir's node and cluster IDs; the caller closes it after Stop
	Logger      *slog.Logger
	Report      func() Report // optional; called before each lease request, and must be fast

	// Costs, if set, returns the size and load of this node's primary slots for a rebalance. It may be slow.
	Costs func() *[ring.Slots]ring.Cost

	// Positions, if set, describes all slots on this node like Offer.Slots, for a recovery. It returns nil while a
	// journal is loading, and may be slow.
	Positions func() []byte

	// RefuseJoin, if set, returns why this node admits no other at present, or nil. The other node retries.
	RefuseJoin func() error
	// LoadsFiles, if set, reports whether this node is replacing its keys by those of Redis's files.
	LoadsFiles func() bool

	// BootstrapExpect, if not 0, lets new nodes form a cluster once Join leads to so many of them; see formation.go.
	BootstrapExpect int

	// Isolated, if set, reports whether no other node can reach Bus. A new node then waits for no invitation.
	Isolated func() bool

	// NewClusterDensity is recorded if this node creates the cluster; see CreatedWithDensity.
	NewClusterDensity bool

	// NewClusterSettings are stored if this node creates the cluster, unless Settings has them. They are not flags.
	NewClusterSettings map[string]string

	// AutoRebalance rebalances slots that have been uneven for a while. The leader's value applies.
	AutoRebalance bool
	// RebalanceReturned, without AutoRebalance, leaves out nodes that are new, and replace no other.
	RebalanceReturned bool
	// RepairAfter is how long a node must be silent before its replicas are rebuilt elsewhere. 0 means about as long as
	// that takes, and a negative value until the node is removed or replaced. The leader's value applies.
	RepairAfter time.Duration
	// AutoRemoveAfter, if positive, removes nodes that are replaced, or down that long. The leader's value applies.
	AutoRemoveAfter time.Duration
	// AutoColocate moves slots that often share transactions to one primary. The leader's value applies.
	AutoColocate bool

	// AutoRecover does what Recover would, without an operator. A lost quorum needs it on all nodes; see
	// autorecover.go. For waiting slots, the leader's value applies.
	AutoRecover bool

	// LostSlotsAfter is how long slots wait for the last node that may have their data before they restart empty. 0
	// means DefaultLostSlotsAfter if the nodes may evict any key (Report.EvictsAnyKey), and otherwise until that node
	// is known to be gone. A negative value means forever. The leader's value applies.
	LostSlotsAfter time.Duration

	// OnReportAcked, if set, is called with each report that the leader has accepted. By then this node holds a lease,
	// and its map contains every decision based on its older reports. It must be fast.
	OnReportAcked func(Report)

	// OnFirstMap, if set, is called once with the first cluster map, before Map or any subscriber sees it, so that the
	// server can adopt ring.Map.HashKey before storing keys. It must be fast, take no locks and not call the Plane.
	OnFirstMap func(*ring.Map)

	wrapStore  func(raftStore) raftStore // lets tests inject disk faults
	clockShift time.Duration             // lets tests skew the clock that the leader compares
}

// Plane is the running control plane of one node.
type Plane struct {
	cfg    Config
	dir    *Dir
	bus    *bus.Listener
	log    *slog.Logger
	calls  *rpc.Endpoint
	ctx    context.Context // canceled by Stop
	cancel context.CancelFunc
	wg     sync.WaitGroup

	cur        atomic.Pointer[ring.Map]
	view       atomic.Pointer[View]
	leaseUntil atomic.Int64 // Mono time in nanoseconds; 0 means no lease
	sole       atomic.Bool  // the lease does not expire; set under pub. See solelease.go.
	cons       atomic.Pointer[consensus]
	gossip     atomic.Pointer[gossip.List]
	lead       atomic.Pointer[leadership]     // nil while another node leads
	hint       atomic.Pointer[rpc.LeaderHint] // last known leader, used when Raft knows none
	levels     levels
	shards     shardPorts
	demoted    atomic.Bool // Plane.Failover has demoted this process; sent as Report.Demoted
	keyManager keyManager
	fromRaft   atomic.Bool // a map has come from Raft, so Raft has state

	nextTransfer atomic.Int64 // Mono time before which this node ignores Decision.TransferTo

	ready       chan struct{}
	readyOnce   sync.Once
	removed     chan struct{} // closed when the cluster has removed this node
	rejoin      atomic.Bool   // see ShouldRejoin
	removedOnce sync.Once
	failed      chan struct{} // closed on a fatal error
	failure     error         // set before failed is closed
	failOnce    sync.Once
	changed     chan struct{} // capacity 1: the map has changed
	stopOnce    sync.Once
	stopErr     error

	// pub serializes writes of cur, and guards the handoff state that must change with it.
	pub struct {
		sync.Mutex
		since [ring.Slots]uint64 // epoch at which each outgoing handoff began, or 0
		marks map[uint16]bool    // handoffs that this node has released (true) or refused (false)
	}

	subs struct {
		sync.Mutex
		list []*subscriber
	}

	catalog     Catalog
	dataLevel   dataLevelRequest
	discovery   discovery
	invitations invitations
	departures  departures
	session     clusterSession
	recovery    recoveryManager
	lease       leaseClient
	links       linkProber
	peers       addressBook
}

// Start starts the control plane without waiting for a lease; see Ready. On error it closes the data directory.
//   - A new node without Join bootstraps a cluster, unless a member invites it within inviteWait.
//   - A new node with Join retries until it is accepted, and bootstraps only with BootstrapExpect. Otherwise, if
//     Join lists only the node itself, it fails later with ErrJoinsItself; see Failed.
//   - A member rejoins its cluster, and Join only helps to find peers. Start may return ErrOtherCluster if Join
//     leads to a different cluster; see checkJoin.
//   - A removed node with Join starts as a new node. Without Join, Start returns ErrRemoved rather than bootstrap.
func Start(cfg Config) (*Plane, error) {
	n, err := newPlane(cfg)
	if err != nil {
		_ = cfg.Dir.Close()
		return nil, err
	}
	if err := n.start(); err != nil {
		return nil, errors.Join(err, n.shutdown(false))
	}
	return n, nil
}

func newPlane(cfg Config) (*Plane, error) {
	if cfg.NodeTimeout == 0 {
		cfg.NodeTimeout = DefaultNodeTimeout
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Report == nil {
		cfg.Report = func() Report { return Report{} }
	}
	cfg.Self.Incarnation = cfg.Dir.Incarnation()
	if cfg.Self.ID == "" {
		cfg.Self.ID = cfg.Dir.NodeID()
	}
	switch id := cfg.Bus.Identity(); {
	case cfg.Replicas < 0 || cfg.Replicas > ring.MaxReplicas:
		return nil, fmt.Errorf("invalid replica count %d: the maximum is %d", cfg.Replicas, ring.MaxReplicas)
	case cfg.NodeTimeout < MinNodeTimeout:
		return nil, fmt.Errorf("invalid node timeout %v: the minimum is %v", cfg.NodeTimeout, MinNodeTimeout)
	case cfg.Self.ID != cfg.Dir.NodeID(), id.NodeID != string(cfg.Self.ID), id.ClusterID() != cfg.Dir.ClusterID():
		return nil, errors.New("the node, its bus and its data directory have different identities")
	}
	if err := cfg.Self.Validate(); err != nil {
		return nil, err
	}
	for _, addr := range cfg.Join {
		if _, err := busAddrOf(addr); err != nil {
			return nil, err
		}
	}
	n := &Plane{
		cfg: cfg, dir: cfg.Dir, bus: cfg.Bus, log: cfg.Logger,
		ready:   make(chan struct{}),
		removed: make(chan struct{}),
		failed:  make(chan struct{}),
		changed: make(chan struct{}, 1),
	}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.lease.init(n)
	n.links.init(n)
	n.catalog.init(n)
	n.dataLevel.wake = make(chan struct{}, 1)
	n.invitations.init(n)
	n.discovery.plane = n
	n.keyManager = keyManager{plane: n, wake: make(chan struct{}, 1)}
	n.recovery = recoveryManager{plane: n, wake: make(chan struct{}, 1), begin: make(chan *bootstrapRequest)}
	n.peers = addressBook{plane: n, stale: make(chan struct{}, 1), bus: map[ring.NodeID]string{}}
	n.calls = rpc.NewEndpoint(n.ctx, cfg.Bus.Identity(), n.log)
	n.cur.Store(ring.NewMap())
	n.view.Store(&View{Nodes: map[ring.NodeID]NodeView{}})
	n.hint.Store(&rpc.LeaderHint{})
	n.pub.marks = map[uint16]bool{}
	return n, nil
}

// start resumes from the phase recorded in the data directory.
func (pl *Plane) start() error {
	if pl.dir.cluster.Load().Rejoining && len(pl.cfg.Join) == 0 {
		return errRejoinInterrupted
	}
	if pl.dir.phase() == phaseRemoved {
		if len(pl.cfg.Join) == 0 {
			return fmt.Errorf("%w %s: start it with --join to rejoin, or with another --dir to form a new cluster", ErrRemoved, pl.dir.ClusterID())
		}
		if err := pl.dir.clearClusterState(); err != nil {
			return err
		}
	}
	if _, err := pl.dir.read(peersFile, &pl.peers.bus); err != nil {
		return err
	}
	if err := pl.levels.load(pl.dir); err != nil {
		return err
	}
	if err := pl.shards.load(pl); err != nil {
		return err
	}
	state, complete, err := hasRaftState(pl.dir.path)
	if err != nil {
		return err
	}
	if err := pl.dir.saveBusAddr(pl.cfg.Self.Bus); err != nil {
		return err
	}
	rpc.HandleOpen(pl.calls, "answers", pl.handleLocate)
	rpc.Handle(pl.calls, "lease", pl.handleLease)
	rpc.HandleOpen(pl.calls, "join", pl.handleJoin)
	rpc.Handle(pl.calls, "disk", pl.handleDiskQuery)
	rpc.Handle(pl.calls, "keys", pl.keyManager.handleKeys)
	rpc.Handle(pl.calls, "failover", pl.handleFailover)
	rpc.Handle(pl.calls, "leaving", pl.handleLeaving)
	rpc.Handle(pl.calls, "farewell", pl.handleLeaveNotice)
	rpc.Handle(pl.calls, "drain", pl.handleDrain)
	rpc.Handle(pl.calls, "remove", pl.handleRemove)
	rpc.Handle(pl.calls, "rebalance", pl.handleRebalance)
	rpc.Handle(pl.calls, "rebalance-cancel", pl.handleCancel)
	rpc.Handle(pl.calls, "costs", pl.handleCosts)
	rpc.Handle(pl.calls, "replicas", pl.handleReplicas)
	rpc.Handle(pl.calls, "setting", pl.handleSetting)
	rpc.Handle(pl.calls, "import-lease", pl.handleImportLease)
	rpc.Handle(pl.calls, "overrides", pl.handleOverrides)
	rpc.Handle(pl.calls, densityOverridesCall, pl.handleOverrides)
	rpc.Handle(pl.calls, "followed", pl.catalog.handleConfirm)
	rpc.Handle(pl.calls, "catalog-update", pl.catalog.handleUpdate)
	rpc.Handle(pl.calls, "catalog-section", pl.catalog.handleSection)
	rpc.Handle(pl.calls, "relieved", pl.handleDemoted)
	rpc.HandleOpen(pl.calls, "successor", pl.recovery.handleSuccessor)
	rpc.Handle(pl.calls, "witness", pl.recovery.handleStatus)
	rpc.Handle(pl.calls, "promise", pl.recovery.handlePromise)
	rpc.Handle(pl.calls, "recover-slots", pl.handleRecoverSlots)
	rpc.Handle(pl.calls, "positions", pl.handlePositions)
	rpc.HandleOpen(pl.calls, "discover", pl.discovery.handleDiscover)
	pl.invitations.listen()
	pl.bus.Handle(bus.KindControl, pl.calls.Serve)
	pl.spawn(pl.dispatch)
	pl.spawn(pl.catalog.deliver)

	switch p := pl.dir.phase(); {
	case p == phaseNone && state:
		return fmt.Errorf("%w: %s contains Raft state, but %s is missing", ErrDirState, pl.dir.path, clusterFile)
	case p == phaseMember && !complete, state && !complete:
		return fmt.Errorf("%w: %s belongs to a member of cluster %s, but the Raft state in %s is missing", ErrDirState, pl.dir.path,
			pl.dir.ClusterID(), raftFile)
	case p == phaseNone && (len(pl.cfg.Join) > 0 || pl.invitations.await(pl.ctx)):
		pl.spawn(pl.discovery.run)
		return nil
	case p == phaseNone:
		return pl.bootstrap()
	default:
		checked := make(chan error, 1)
		go func() { checked <- pl.checkJoin() }()
		moved := pl.recovery.followAtStart()
		if err := <-checked; err != nil && !moved && !pl.isRemoved() {
			return err
		}
		if pl.isRemoved() {
			return nil
		}
	}
	return pl.enterCluster()
}

// spawn runs fn in a goroutine that Stop cancels and waits for.
func (pl *Plane) spawn(fn func(context.Context)) {
	pl.wg.Add(1)
	go func() {
		defer pl.wg.Done()
		fn(pl.ctx)
	}()
}

// Self returns this node's ID.
func (pl *Plane) Self() ring.NodeID { return pl.cfg.Self.ID }

// Map atomically loads the newest known committed map. It is never nil, and has epoch 0 until the node joins.
func (pl *Plane) Map() *ring.Map { return pl.cur.Load() }

// View atomically loads the leader's latest cluster status. It is never nil, but has no leader before the first lease.
func (pl *Plane) View() *View { return pl.view.Load() }

// Ready is closed once the node is a member and has had a lease.
func (pl *Plane) Ready() <-chan struct{} { return pl.ready }

// Resign transfers leadership to the best candidate if this node leads, waits up to NodeTimeout, and reports whether
// another node took over. A stopping node calls it while it still acknowledges replication: without a leader, no
// replica can be removed from the in-sync set, and writes would block.
func (pl *Plane) Resign(ctx context.Context) bool {
	c := pl.cons.Load()
	if c == nil || c.State() != raft.Leader || len(pl.Map().Nodes) < 2 || ctx.Err() != nil {
		return false
	}
	term := c.CurrentTerm()
	if pl.isOvertaken(c, term) {
		return false
	}
	if err := pl.transferUnlessOvertaken(ctx, c, term); err != nil {
		pl.log.Debug("could not transfer leadership", "err", err)
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, pl.cfg.NodeTimeout)
	defer cancel()
	tick := time.NewTicker(resignEvery)
	defer tick.Stop()
	for c.State() == raft.Leader && !pl.isOvertaken(c, term) || pl.View().Leader == pl.Self() {
		select {
		case <-ctx.Done():
			return false
		case <-tick.C:
			signal(pl.lease.kick)
		}
	}
	return true
}

// resignEvery is how often Resign polls for the new leader.
const resignEvery = 5 * time.Millisecond

// Stop transfers leadership, drops the lease, leaves gossip and waits for all goroutines. ctx bounds only the transfer
// and the gossip leave. The bus listener stays open.
func (pl *Plane) Stop(ctx context.Context) error {
	pl.stopOnce.Do(func() {
		pl.Resign(ctx)
		pl.leaseUntil.Store(0)
		pl.stopErr = pl.shutdown(ctx.Err() == nil)
	})
	return pl.stopErr
}

// shutdown stops everything that was started. Raft stops first, to unblock goroutines that wait for proposals.
func (pl *Plane) shutdown(leave bool) error {
	pl.cancel()
	pl.bus.Handle(bus.KindControl, nil)
	if c := pl.cons.Load(); c != nil {
		c.close(pl.log)
	}
	pl.calls.Close()
	pl.wg.Wait()
	if c := pl.cons.Load(); c != nil {
		c.close(pl.log) // the node may have entered a cluster in the meantime
	}
	pl.session.wg.Wait()
	pl.leaseUntil.Store(0)
	var errs []error
	if g := pl.gossip.Load(); g != nil {
		errs = append(errs, g.Stop(leave))
	}
	errs = append(errs, pl.dir.Close())
	return errors.Join(errs...)
}

// signal does a non-blocking send on a channel of capacity 1.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func busAddrOf(client string) (string, error) {
	host, port, err := net.SplitHostPort(client)
	if err != nil {
		return "", fmt.Errorf("node address %q: %w", client, err)
	}
	p, err := strconv.Atoi(port)
	if err != nil || p < 1 || p+BusOffset > 65535 {
		return "", fmt.Errorf("node address %q: the port must be 1 to %d", client, 65535-BusOffset)
	}
	return net.JoinHostPort(host, strconv.Itoa(p+BusOffset)), nil
}
