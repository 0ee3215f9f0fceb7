// Package gossip discovers node addresses and hints at failures, using memberlist's implementation of SWIM (Das, Gupta
// and Motivala, 2002). Packets use UDP on the bus port, and streams use the authenticated bus listener. With a cluster
// secret, both are encrypted with a derived key. The cluster ID is memberlist's label, so clusters never merge.
//
// Gossip must not decide anything: the control plane assigns slots and votes through Raft and leases.
package gossip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
)

const (
	// eventQueue is the backlog of events for Config.Hint. Overflow is dropped, but Members stays accurate.
	eventQueue = 1024
	// tableMax limits the remembered nodes, including dead ones; see delegate.evict.
	tableMax = 2 * ring.MaxNodes
	// rejoinFanout is how many missing peers one rejoin round dials.
	rejoinFanout = 3
	// A leaving node sends a ping every NodeTimeout/leavePingDivisor.
	leavePingDivisor = 200
	// A dial, which takes at least two round trips, is slow after NodeTimeout/slowDialDivisor.
	slowDialDivisor = 5
)

// State is a node's liveness according to gossip.
type State uint8

// The states of a node. A suspected node counts as alive, because memberlist does not expose its suspicions.
const (
	Alive State = iota
	Dead
)

// String names the state.
func (s State) String() string { return [...]string{"alive", "dead"}[s] }

// Member is a node's advertised description and its gossip state.
type Member struct {
	ID          ring.NodeID
	Addr        string // client host:port
	Bus         string // bus host:port
	Weight      int
	Zone        string
	Incarnation uint64 // increases with every start of the node
	State       State
}

// Event reports a change in a member's state or description.
type Event struct{ Member Member }

// Config configures one node's gossip.
type Config struct {
	Self        Member
	ClusterID   string
	Bus         *bus.Listener          // carries streams; packets use UDP on the same address
	NodeTimeout time.Duration          // bounds the wait for replies
	ProbeEvery  time.Duration          // probe interval; detecting a failure takes about four intervals
	Peers       func() []string        // bus addresses of expected members; called on each rejoin
	Belongs     func(ring.NodeID) bool // optional: reports cluster members, which are always admitted; must not block
	Hint        func(Event)            // optional: called serially from one goroutine; must not block for long
	Suspect     func(ring.NodeID)      // optional: called when a dial to a node is slow or fails; must not block
	Logger      *slog.Logger
}

// List is the running gossip of one node.
type List struct {
	cfg       Config
	log       *slog.Logger
	tr        *transport
	ml        *memberlist.Memberlist
	events    chan Event
	cancel    context.CancelFunc
	logLimits logLimits
	wg        sync.WaitGroup

	// mu must not be held while calling memberlist, whose callbacks take it under memberlist's lock.
	mu struct {
		sync.Mutex
		table       map[ring.NodeID]Member
		meta        []byte
		unknown     int // non-member names admitted since windowStart
		windowStart time.Time
	}
}

// Start binds the UDP port and returns without waiting for peers. It keeps retrying them in the background, because
// memberlist never contacts a node again once it has given up on it.
func Start(cfg Config) (*List, error) {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Hint == nil {
		cfg.Hint = func(Event) {}
	}
	if cfg.Belongs == nil {
		cfg.Belongs = func(ring.NodeID) bool { return false }
	}
	meta, err := encodeMeta(cfg.Self)
	if err != nil {
		return nil, err
	}
	tr, err := newTransport(cfg.Bus, cfg.Self.Bus, cfg.ClusterID, stdLogger(cfg.Logger))
	if err != nil {
		return nil, err
	}
	tr.suspect, tr.slowDial = cfg.Suspect, cfg.NodeTimeout/slowDialDivisor
	l := &List{cfg: cfg, log: cfg.Logger, tr: tr, events: make(chan Event, eventQueue)}
	l.mu.table = map[ring.NodeID]Member{}
	l.mu.meta = meta

	l.ml, err = memberlist.Create(l.memberlistConfig())
	if err != nil {
		_ = tr.Shutdown()
		return nil, fmt.Errorf("starting gossip: %w", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	l.cancel = cancel
	l.wg.Add(2)
	go l.deliver(ctx)
	go l.rejoin(ctx)
	return l, nil
}

// memberlistConfig tunes failure detection to about four probe intervals on three nodes: up to two until the node is
// probed, one for the probe to fail, and one of suspicion.
func (l *List) memberlistConfig() *memberlist.Config {
	t := l.cfg.NodeTimeout
	mc := memberlist.DefaultLANConfig()
	mc.Name = string(l.cfg.Self.ID)
	mc.Label = l.cfg.ClusterID
	mc.Transport = l.tr
	mc.TCPTimeout = t
	mc.ProbeInterval = l.cfg.ProbeEvery
	mc.ProbeTimeout = t / 5
	mc.IndirectChecks = 2
	mc.SuspicionMult = 1
	mc.SuspicionMaxTimeoutMult = 2
	mc.AwarenessMaxMultiplier = 3
	mc.GossipInterval = mc.ProbeInterval // one wake-up serves both; flushLeave avoids the delay on exit
	mc.GossipNodes = 3
	mc.GossipToTheDeadTime = 40 * mc.ProbeInterval
	// Frequent push/pull lets in a node that was rejected for returning at a new address while still considered alive.
	mc.PushPullInterval = 4 * mc.ProbeInterval
	mc.DeadNodeReclaimTime = time.Nanosecond // a node may come back at another address as soon as it counts as dead
	mc.EnableCompression = false             // packets are too small to be worth it
	mc.Delegate = (*delegate)(l)
	mc.Events = (*delegate)(l)
	mc.Alive = (*delegate)(l)
	mc.Conflict = (*delegate)(l)
	mc.Logger = stdLogger(l.log)
	mc.LogOutput = nil
	mc.UDPBufferSize -= sealOverhead
	return mc
}

// Members returns every node that gossip knows of, this one included, the dead too, in no order.
func (l *List) Members() []Member {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := make([]Member, 0, len(l.mu.table))
	for _, m := range l.mu.table {
		out = append(out, m)
	}
	return out
}

// Lookup returns what gossip knows of one node. The address of a dead one is where it was last seen.
func (l *List) Lookup(id ring.NodeID) (Member, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	m, ok := l.mu.table[id]
	return m, ok
}

// Stop shuts gossip down. With leave it first notifies the peers, for up to NodeTimeout/4. Otherwise they see a crash.
func (l *List) Stop(leave bool) error {
	var errs []error
	l.cancel()
	if leave {
		// Without live peers, Leave would block until its timeout.
		if l.othersAlive() {
			done := make(chan struct{})
			var flush sync.WaitGroup
			flush.Go(func() { l.flushLeave(done) })
			if err := l.ml.Leave(l.cfg.NodeTimeout / 4); err != nil {
				l.log.Debug("could not announce this node's departure", "err", err)
			}
			close(done)
			flush.Wait() // after Shutdown, each pending ping would wait for its timeout
		}
	}
	errs = append(errs, l.ml.Shutdown())
	l.wg.Wait()
	return errors.Join(errs...)
}

// flushLeave pings peers until done is closed, so that the leave message piggybacks on them without delay.
func (l *List) flushLeave(done <-chan struct{}) {
	var others []Member
	for _, m := range l.Members() { // memberlist's own node list is mutated concurrently
		if m.ID != l.cfg.Self.ID && m.State == Alive {
			others = append(others, m)
		}
	}
	if len(others) == 0 {
		return
	}
	rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	var pings sync.WaitGroup
	defer pings.Wait()
	tick := time.NewTicker(l.cfg.NodeTimeout / leavePingDivisor)
	defer tick.Stop()
	for i := 0; ; i++ {
		to := others[i%len(others)]
		pings.Go(func() {
			if addr, err := net.ResolveUDPAddr("udp", to.Bus); err == nil {
				_, _ = l.ml.Ping(string(to.ID), addr)
			}
		})
		select {
		case <-done:
			return
		case <-tick.C:
		}
	}
}

func (l *List) othersAlive() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, m := range l.mu.table {
		if id != l.cfg.Self.ID && m.State == Alive {
			return true
		}
	}
	return false
}

// push queues an event without blocking, because it runs under memberlist's lock.
func (l *List) push(e Event) {
	select {
	case l.events <- e:
	default:
	}
}

func (l *List) deliver(ctx context.Context) {
	defer l.wg.Done()
	for {
		select {
		case e := <-l.events:
			l.cfg.Hint(e)
		case <-ctx.Done():
			return
		}
	}
}

// rejoin keeps contacting peers that are unknown or considered dead, as after a partition. It starts with short delays,
// so that nodes that start at the same time find each other quickly.
func (l *List) rejoin(ctx context.Context) {
	defer l.wg.Done()
	for wait := l.cfg.NodeTimeout / 10; wait < 2*l.cfg.NodeTimeout; wait *= 2 {
		l.joinMissing(ctx)
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
	}
	rounds, regular := clock.NewTicker(2 * l.cfg.NodeTimeout)
	defer regular.Stop()
	for {
		l.joinMissing(ctx)
		select {
		case <-ctx.Done():
			return
		case <-rounds:
		}
	}
}

func (l *List) joinMissing(ctx context.Context) {
	if l.cfg.Peers == nil {
		return
	}
	known := map[string]bool{l.cfg.Self.Bus: true, "": true}
	for _, m := range l.Members() {
		if m.State == Alive {
			known[m.Bus] = true
		}
	}
	var ips []string
	for _, addr := range pickMissing(l.cfg.Peers(), known) {
		// memberlist's own resolver tries slow DNS over TCP first.
		lookup, cancel := context.WithTimeout(ctx, l.cfg.NodeTimeout)
		resolved, err := bus.Resolve(lookup, addr)
		cancel()
		if err != nil {
			l.log.Debug("could not contact a peer", "bus", addr, "err", err)
		}
		ips = append(ips, pickMissing(resolved, known)...)
	}
	for _, ip := range ips {
		if ctx.Err() != nil {
			return
		}
		if _, err := l.ml.Join([]string{ip}); err != nil {
			l.log.Debug("could not contact a peer", "bus", ip, "err", err)
		}
	}
}

// pickMissing returns up to rejoinFanout random addresses that are not known.
func pickMissing(addrs []string, known map[string]bool) []string {
	missing := slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(addrs))), func(addr string) bool { return known[addr] })
	rand.Shuffle(len(missing), func(i, j int) { missing[i], missing[j] = missing[j], missing[i] })
	return missing[:min(rejoinFanout, len(missing))]
}
