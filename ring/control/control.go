// Package control keeps the one agreed Map of a cluster, and decides which nodes may serve by it.
//
// Raft holds the Map: each change is an entry, and nothing changes without a commit. The node that leads Raft is the
// cluster's leader. Only the leader proposes changes, and the controller (Decide), a pure function, says which ones. Every
// node serves only while it has a lease from the leader, and the leader grants leases only while a quorum follows it. So a
// minority serves nothing after one NodeTimeout at most.
//
// Leases in full: a node asks the leader every quarter of NodeTimeout. The answer holds for three quarters, counted from
// the moment of asking or an earlier one (leaseReply.Age), on a clock that nobody sets (Mono). A quorum of voters has followed
// the leader at that moment or later (ackTransport). The answer names an epoch, and the node may use the lease only with a map at
// least as new. If the node's map is older, the answer carries the newer one. So a node with a lease goes by every change
// that was committed by the moment from which it counts, even after a long absence. A new leader promotes no replica before
// one full lease has passed.
//
// The leader grants leases only to the process that the Map speaks of. What a node holds is in memory. So when its process
// has started anew (ring.Node.Incarnation), the Map must first say, in one step, that the node holds nothing, and who has
// its slots. Of two processes with one node id, the later one is refused: see twin.go.
//
// With each request comes a report (Report): which copies are complete, and which handoffs are done. The leader goes only
// by the last report of each node. Node.heardBy says what the node may conclude from an answer.
//
// Goroutines:
//
//	lease        asks for leases
//	watch        leads while Raft says so, with at most one change of voters and one question to the ring at a time
//	dispatch     tells subscribers of new maps
//	peers, keys  keep the files of peers and of the members' keys
//	join         asks until the node is accepted
//	observe      notices a new leader
//	keepCluster  moves the node to another cluster if its own goes on as one (recover.go). It ends all others but dispatch and join, and starts them again.
//
// Raft, gossip and the bus have their own. Locks: leadership.proposing comes before leadership.mu; all others are leaves.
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
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/gossip"
)

const (
	// BusOffset is added to a node's client port to get its bus port.
	BusOffset = 10000

	// DefaultNodeTimeout is how long a silent node is waited for.
	DefaultNodeTimeout = time.Second
	// MinNodeTimeout: below it, timers and elections are within the scheduler's noise.
	MinNodeTimeout = 100 * time.Millisecond
	// DefaultLostSlotsAfter is how long slots wait for the last node that may have their data.
	DefaultLostSlotsAfter = 30 * time.Second

	// joinCheckTimeout bounds the question to each --join address whether it is of the node's own cluster.
	joinCheckTimeout = time.Second
)

// leaseFor is how long a lease lasts from the moment of asking for it, and leaseEvery how often a node asks.
func leaseFor(nodeTimeout time.Duration) time.Duration   { return nodeTimeout * 3 / 4 }
func leaseEvery(nodeTimeout time.Duration) time.Duration { return nodeTimeout / 4 }

// ErrOtherCluster is returned if --join names a node of another cluster than the one that this node belongs to.
var ErrOtherCluster = errors.New("control: the node to join belongs to another cluster")

// Config of one node's control plane.
type Config struct {
	Self        ring.Node         // Addr, Bus, Weight, Zone; ID is the data directory's when empty
	Dir         *Dir              // owned from Start on
	Join        []string          // client addresses of nodes of the cluster; empty and no state: a new cluster
	Replicas    int               // copies of a slot beside its primary, 0..ring.MaxReplicas: they count where all nodes say the same, see Node.Replicas
	Settings    map[string]string // the flags of this node for settings of the whole cluster, without empty ones: see Node.Setting
	NodeFlags   map[string]string // the flags of this node that SetOverrides can override, without defaults
	NodeTimeout time.Duration     // 0: DefaultNodeTimeout
	Bus         *bus.Listener     // with the data directory's identity (Dir.NodeID, Dir.ClusterID); closed by its owner after Stop
	Logger      *slog.Logger
	Report      func() Report // called before each lease request; must be quick; nil reports nothing

	// Costs is what each slot carries that this node is primary of, for a rebalance; nil: nobody knows. It may take a while.
	Costs func() *[ring.Slots]ring.Cost

	// AutoRebalance has the leader begin a rebalance by itself when slots have been uneven for a while. The leader's counts.
	AutoRebalance bool
	// AutoColocate has the leader give slots one primary that often meet in transactions. The leader's counts.
	AutoColocate bool

	// LostSlotsAfter is how long slots wait for the last node that may have their data before they begin anew, empty, at another;
	// 0: DefaultLostSlotsAfter, below 0: for ever. The leader's counts.
	LostSlotsAfter time.Duration

	// Heard is called with each report that the leader has heard, when this node has a lease and a map by which no decision that
	// went by an older report of this node is still to come. It must be quick; nil does nothing.
	Heard func(Report)

	// Formed is called once, with the first map of a cluster that this process comes to know, before Map and the subscribers
	// show it. What all nodes must have in common before a key is stored (ring.Map.HashKey) is taken over here. It must be
	// quick, take no locks and ask the Node nothing; nil does nothing.
	Formed func(*ring.Map)

	onDisk func(raftStore) raftStore // of tests: a disk that fails
}

// Plane is the running control plane of one node.
type Plane struct {
	cfg   Config
	dir   *Dir
	bus   *bus.Listener
	log   *slog.Logger
	calls *rpc.Endpoint
	ctx   context.Context // ends at Stop
	end   context.CancelFunc
	wg    sync.WaitGroup

	cur        atomic.Pointer[ring.Map]
	view       atomic.Pointer[View]
	leaseUntil atomic.Int64 // Mono in nanoseconds; 0 none
	cons       atomic.Pointer[consensus]
	gossip     atomic.Pointer[gossip.List]
	lead       atomic.Pointer[leadership]     // nil while another node leads
	hint       atomic.Pointer[rpc.LeaderHint] // who led when last heard, for a node that Raft tells nothing
	levels     levels                         // which protocol levels the members speak
	shards     shardPorts                     // where members count their own keys
	relieved   atomic.Bool                    // see primaries.go
	keeper     keeper                         // of the members' keys, which the data directory has
	fromRaft   atomic.Bool                    // a map has come from Raft, so Raft has state
	followed   atomic.Uint64                  // epoch of the newest map that the subscribers have had

	ready     chan struct{}
	readyOnce sync.Once
	removed   chan struct{} // closed when the cluster has removed this node
	removeOne sync.Once     // of that
	failed    chan struct{} // closed when this process can't be its node any more
	failure   error         // why; written before failed is closed
	failOnce  sync.Once
	changed   chan struct{} // capacity 1: the map has changed
	stopOnce  sync.Once
	stopErr   error

	// pub serialises publications: cur is written under it, together with what must change with it.
	pub struct {
		sync.Mutex
		since [ring.Slots]uint64 // epoch of the map in which this node's current handoff of the slot began; 0 none
		marks map[uint16]bool    // slots of a handoff that this node has released (true) or refused (false)
	}

	// subs is the list of subscribers; dispatch calls them.
	subs struct {
		sync.Mutex
		list []*subscriber
	}

	farewells farewells
	part      part       // in the cluster that the node is of now
	heritage  succession // of clusters that have lost their majority
	lease     leaseClient
	peers     addressBook
}

// Start starts the control plane on an opened data directory and answers at once; Ready says when the node is a member with a
// lease.
//
// Without state and without Join the node founds a new cluster and is primary of every slot. Without state and with Join it
// asks the listed nodes, again and again, to be accepted, and never founds one; where nobody but itself is listed, it fails with ErrJoinsItself (Failed).
// With state it goes back to its own cluster and Join is only a hint of where peers are; a listed node that answers for another cluster makes Start fail with ErrOtherCluster.
// A node that was removed has no state any more with Join; without, Start fails with ErrRemoved: nobody wants it to found a cluster.
// On an error the data directory is closed.
func Start(cfg Config) (*Plane, error) {
	n, err := newNode(cfg)
	if err != nil {
		_ = cfg.Dir.Close()
		return nil, err
	}
	if err := n.start(); err != nil {
		return nil, errors.Join(err, n.shutdown(false))
	}
	return n, nil
}

func newNode(cfg Config) (*Plane, error) {
	if cfg.NodeTimeout == 0 {
		cfg.NodeTimeout = DefaultNodeTimeout
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Report == nil {
		cfg.Report = func() Report { return Report{} }
	}
	if cfg.LostSlotsAfter == 0 {
		cfg.LostSlotsAfter = DefaultLostSlotsAfter
	}
	cfg.Self.Incarnation = cfg.Dir.Incarnation()
	if cfg.Self.ID == "" {
		cfg.Self.ID = cfg.Dir.NodeID()
	}
	switch id := cfg.Bus.Identity(); {
	case cfg.Replicas < 0 || cfg.Replicas > ring.MaxReplicas:
		return nil, fmt.Errorf("control: %d replicas, at most %d", cfg.Replicas, ring.MaxReplicas)
	case cfg.NodeTimeout < MinNodeTimeout:
		return nil, fmt.Errorf("control: a node timeout of %v, at least %v", cfg.NodeTimeout, MinNodeTimeout)
	case cfg.Self.ID != cfg.Dir.NodeID(), id.NodeID != string(cfg.Self.ID), id.ClusterID() != cfg.Dir.ClusterID():
		return nil, errors.New("control: the node, its bus and its data directory have different identities")
	}
	if err := cfg.Self.Validate(); err != nil {
		return nil, err
	}
	for _, addr := range cfg.Join {
		if _, err := busOf(addr); err != nil {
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
	n.ctx, n.end = context.WithCancel(context.Background())
	n.lease.init(n)
	n.keeper = keeper{n: n, wake: make(chan struct{}, 1)}
	n.heritage = succession{n: n, wake: make(chan struct{}, 1), begin: make(chan *recovery)}
	n.peers = addressBook{n: n, stale: make(chan struct{}, 1), bus: map[ring.NodeID]string{}}
	n.calls = rpc.NewEndpoint(n.ctx, cfg.Bus.Identity(), n.log)
	n.cur.Store(ring.NewMap())
	n.view.Store(&View{Nodes: map[ring.NodeID]NodeView{}})
	n.hint.Store(&rpc.LeaderHint{})
	n.pub.marks = map[uint16]bool{}
	return n, nil
}

// start goes on from wherever the data directory says the node is.
func (n *Plane) start() error {
	if n.dir.phase() == phaseRemoved {
		if len(n.cfg.Join) == 0 {
			return fmt.Errorf("%w %s: start it with --join to have it join again, or on another directory", ErrRemoved, n.dir.ClusterID())
		}
		if err := n.dir.forget(); err != nil {
			return err
		}
	}
	if _, err := n.dir.read(peersFile, &n.peers.bus); err != nil {
		return err
	}
	if err := n.levels.load(n.dir); err != nil {
		return err
	}
	if err := n.shards.load(n); err != nil {
		return err
	}
	state, whole, err := hasRaftState(n.dir.path)
	if err != nil {
		return err
	}
	if err := n.dir.reachedAt(n.cfg.Self.Bus); err != nil {
		return err
	}
	rpc.HandleOpen(n.calls, "answers", n.handleAnswers)
	rpc.Handle(n.calls, "lease", n.handleLease)
	rpc.HandleOpen(n.calls, "join", n.handleJoin)
	rpc.Handle(n.calls, "keys", n.keeper.handleKeys)
	rpc.Handle(n.calls, "failover", n.handleFailover)
	rpc.Handle(n.calls, "leaving", n.handleLeaving)
	rpc.Handle(n.calls, "farewell", n.handleFarewell)
	rpc.Handle(n.calls, "drain", n.handleDrain)
	rpc.Handle(n.calls, "remove", n.handleRemove)
	rpc.Handle(n.calls, "rebalance", n.handleRebalance)
	rpc.Handle(n.calls, "rebalance-cancel", n.handleCancel)
	rpc.Handle(n.calls, "costs", n.handleCosts)
	rpc.Handle(n.calls, "replicas", n.handleReplicas)
	rpc.Handle(n.calls, "setting", n.handleSetting)
	rpc.Handle(n.calls, "overrides", n.handleOverrides)
	rpc.Handle(n.calls, "followed", n.handleFollowed)
	rpc.Handle(n.calls, "relieved", n.handleRelieved)
	rpc.HandleOpen(n.calls, "successor", n.heritage.handleSuccessor)
	rpc.Handle(n.calls, "witness", n.heritage.handleWitness)
	rpc.Handle(n.calls, "promise", n.heritage.handlePromise)
	n.bus.Handle(bus.KindControl, n.calls.Serve)
	n.spawn(n.dispatch)

	switch p := n.dir.phase(); {
	case p == phaseNone && state:
		return fmt.Errorf("%w: %s has the state of a cluster, but %s is missing", ErrDirState, n.dir.path, clusterFile)
	case p == phaseMember && !whole, state && !whole:
		return fmt.Errorf("%w: %s is of a member of cluster %s, but the state in %s is missing", ErrDirState, n.dir.path,
			n.dir.ClusterID(), raftFile)
	case p == phaseNone && len(n.cfg.Join) > 0:
		n.spawn(n.join)
		return nil
	case p == phaseNone:
		id := newClusterID()
		n.log.Info("founding a new cluster", "cluster", id)
		if err := errors.Join(n.keeper.found(), n.dir.setShardPorts(true), n.dir.enter(id, phaseBootstrapping)); err != nil {
			return err
		}
	default:
		checked := make(chan error, 1)
		go func() { checked <- n.checkJoin() }()
		moved := n.heritage.succeedAtStart()
		if err := <-checked; err != nil && !moved && !n.isRemoved() {
			return err
		}
		if n.isRemoved() {
			return nil
		}
	}
	return n.enterCluster()
}

// spawn runs fn until Stop.
func (n *Plane) spawn(fn func(context.Context)) {
	n.wg.Add(1)
	go func() {
		defer n.wg.Done()
		fn(n.ctx)
	}()
}

// Self is this node's id.
func (n *Plane) Self() ring.NodeID { return n.cfg.Self.ID }

// Map is the newest committed map this node knows; never nil, epoch 0 before the node is a member. An atomic load.
func (n *Plane) Map() *ring.Map { return n.cur.Load() }

// LeaseUntil is the time on Mono's clock until which this node may serve as primary by Map, 0 for not at all. It is one atomic
// load. A loop that has read its clock before calling this may serve while that clock is below.
func (n *Plane) LeaseUntil() time.Duration { return time.Duration(n.leaseUntil.Load()) }

// View is the leader's last word on the cluster; never nil, without a leader before the first lease. An atomic load.
func (n *Plane) View() *View { return n.view.Load() }

// Ready is closed once the node is a member and has had a lease.
func (n *Plane) Ready() <-chan struct{} { return n.ready }

// Resign hands the leadership over if this node has it, to the node that is fit best, and waits until another one leads,
// for at most NodeTimeout. A node that stops calls it while it still acknowledges effects: without a leader, no replica
// could be taken out of sync, and writes would wait. It reports whether another node leads now.
func (n *Plane) Resign(ctx context.Context) bool {
	c := n.cons.Load()
	if c == nil || c.State() != raft.Leader || len(n.Map().Nodes) < 2 || ctx.Err() != nil {
		return false
	}
	if err := c.yield(ctx); err != nil {
		n.log.Debug("handing the leadership over", "err", err)
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, n.cfg.NodeTimeout)
	defer cancel()
	tick := time.NewTicker(resignEvery)
	defer tick.Stop()
	for c.State() == raft.Leader || n.View().Leader == n.Self() {
		select {
		case <-ctx.Done():
			return false
		case <-tick.C:
			signal(n.lease.kick)
		}
	}
	return true
}

// resignEvery is how often a node that resigns looks whether another leads.
const resignEvery = 5 * time.Millisecond

// Stop ends the node's lease, hands the leadership over if this node has it, says goodbye in the gossip, and ends
// everything. It waits for all goroutines, but for the handover and the goodbye no longer than ctx. The bus listener stays
// open.
func (n *Plane) Stop(ctx context.Context) error {
	n.stopOnce.Do(func() {
		n.Resign(ctx)
		n.leaseUntil.Store(0)
		n.stopErr = n.shutdown(ctx.Err() == nil)
	})
	return n.stopErr
}

// shutdown ends everything that has been started. Raft goes first: proposals that goroutines wait for end with it.
func (n *Plane) shutdown(leave bool) error {
	n.end()
	n.bus.Handle(bus.KindControl, nil)
	if c := n.cons.Load(); c != nil {
		c.close(n.log)
	}
	n.calls.Close()
	n.wg.Wait()
	if c := n.cons.Load(); c != nil {
		c.close(n.log) // the node may have entered a cluster in the meantime
	}
	n.part.wg.Wait()
	n.leaseUntil.Store(0)
	var errs []error
	if g := n.gossip.Load(); g != nil {
		errs = append(errs, g.Stop(leave))
	}
	errs = append(errs, n.dir.Close())
	return errors.Join(errs...)
}

// signal puts a token into a channel of capacity one.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// busOf is the bus address of a node with that client address.
func busOf(client string) (string, error) {
	host, port, err := net.SplitHostPort(client)
	if err != nil {
		return "", fmt.Errorf("control: node address %q: %w", client, err)
	}
	p, err := strconv.Atoi(port)
	if err != nil || p < 1 || p+BusOffset > 65535 {
		return "", fmt.Errorf("control: node address %q: the port must be 1 to %d", client, 65535-BusOffset)
	}
	return net.JoinHostPort(host, strconv.Itoa(p+BusOffset)), nil
}
