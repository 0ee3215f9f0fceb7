package controller

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// simStep is the simulation's time step. Nodes renew their leases every second step, at the real rate.
const simStep = 125 * time.Millisecond

// simLevel is the protocol level of the simulated program.
const simLevel = feature.PartialFailures

// simSlotBytes is the size of every slot that has keys.
const simSlotBytes = 1 << 30 / ring.Slots

// simSlots are the slots of a simulated cluster that are written to.
var simSlots = []uint16{0, 1, 2, 777, 4000, 5461, 8191, 9999, 12000, 16383}

// sim models the nodes' contract: a primary serves only with a lease, acknowledges a write once all awaited replicas
// have it, and reports truthfully.
//
//	simnetwork_test.go      directed links
//	simnode_test.go         a node's process, map and lease
//	simreplication_test.go  writes, full syncs, and reports about replicas
//	simprobe_test.go        probes of links
//	simjournal_test.go      journals
//	simdisk_test.go         slow and hung disks under Raft
//	simoperator_test.go     new nodes, and the commands of cachectl
//	simshutdown_test.go     graceful shutdown
//	simtimeout_test.go      node timeouts that differ and change
//	simleader_test.go       Raft, and the loop around the controller
//	simcheck_test.go        checks of promotions and leases
//	siminvariant_test.go    the invariants of failure handling
//	simconverge_test.go     what a cluster must reach once its faults have ended
//	simfault_test.go        the language of fault schedules
type sim struct {
	*script
	simFlaps
	simJournals
	simRaftDisks
	cost             simCost
	nodes            map[ring.NodeID]*simNode
	placement        Placement
	leader           *simNode
	slow             int            // steps for which the controller is stalled
	gossip           time.Duration  // gossip's failure detection time
	syncBlockedUntil time.Duration  // no full sync of a non-empty slot completes before this
	lost             time.Duration  // when the leader was lost; negative while there is one
	slots            []uint16       // slots that clients write to
	acked            map[uint16]int // the last acknowledged write
	opsPerSec        int64          // what each node reports
	writes           int
	log              []string

	network        simNetwork
	founders       int           // the number of nodes at the start
	idle           bool          // clients do not write
	memoryLimit    int64         // the maxmemory with which nodes begin, or 0
	policy         string        // maxmemory-policy if --lost-slots-after is auto, or ""
	replicaTimeout time.Duration // the silence after which a replica lags; 0 means NodeTimeout
	// unattended makes the cluster change its voters, rebalance and exit by itself. Otherwise the test does that.
	unattended bool
	violations map[simInvariant]error // the first of each invariant

	view          View
	viewTerm      time.Duration // the LeaderSince of the leader that has built view
	linkTracker   LinkTracker
	degradations  int           // how often a node has been degraded
	transferAt    time.Duration // when Decision.TransferTo is due, or 0
	auto          AutoRebalancer
	active        time.Duration // the time of the last event or decision
	judged        *ring.Map     // the last map that checkBalance has seen
	imbalance     error         // its result
	tracked       *ring.Map     // the map that replicasSince is based on
	replicasSince [ring.Slots]uint64
}

func newSim(replicas int, specs ...string) (*sim, error) {
	s := &sim{script: newScript(), nodes: map[ring.NodeID]*simNode{}, placement: NewPlacement(), slots: simSlots, acked: map[uint16]int{}}
	s.Replicas, s.Level, s.network, s.founders = replicas, simLevel, simNetwork{}, len(specs)
	s.ReplicasSince = func(slot int) uint64 { return s.replicasSince[slot] }
	if err := s.newMap(specs); err != nil {
		return nil, err
	}
	for i := range s.Map.Nodes {
		n := &simNode{id: s.Map.Nodes[i].ID, every: 2}
		n.start(s.Map)
		s.nodes[n.id] = n
		s.Voters[n.id] = true
	}
	s.viewTerm = -1
	s.elect(s.nodes[s.Self])
	return s, nil
}

func (s *sim) sorted() []*simNode {
	return slices.SortedFunc(maps.Values(s.nodes), func(a, b *simNode) int { return strings.Compare(string(a.id), string(b.id)) })
}

func (s *sim) logf(format string, args ...any) {
	s.log = append(s.log, s.Now.String()+": "+fmt.Sprintf(format, args...))
}

// step advances the simulation by simStep, and returns the violations so far.
func (s *sim) step() error { return errors.Join(s.advanceStep(), s.verdict()) }

// advanceStep returns an error only if the simulation cannot continue.
func (s *sim) advanceStep() error {
	s.Now += simStep
	s.lead()
	for _, n := range s.sorted() {
		switch {
		case !n.on():
		case n.exitAt > 0 && s.Now >= n.exitAt:
			s.violated(invLastCopy, s.end(n))
		case n.exitAt == 0 && n.leaving && s.unattended:
			s.violated(invLastCopy, s.depart(n))
		}
		if !n.on() {
			continue
		}
		n.seen = s.Now
		s.deliver(n)
		s.recordTimeout(n)
		s.work(n)
		s.probeLinks(n)
		if s.leader != nil && s.Now/simStep%n.every == 0 {
			s.renewLease(n)
		}
	}
	s.violated(invWrites, s.checkInSync())
	s.violated(invReplies, s.checkReplies())
	if s.slow--; s.leader == nil || !s.leader.on() || s.slow > 0 {
		return nil
	}
	return s.control()
}

func (s *sim) event(what string, n *simNode) error {
	switch what {
	case "crash":
		n.runs, n.crashed = false, s.Now
	case "start", "restart":
		if n.runs {
			n.crashed = s.Now
		}
		n.start(s.Map)
	case "stop":
		n.stopped = true
	case "cont":
		n.stopped = false
	case "cut":
		n.partitioned = true
	case "heal":
		n.partitioned = false
	case "leave":
		if !n.leaving {
			n.leaving, n.since = true, s.Now
		}
	case "quit":
		_, err := s.quit(n, s.NodeTimeout/2)
		return err
	case "rebalance":
		return s.shuffle()
	case "cancel":
		return s.cancel()
	case "drain":
		if changes, _, err := Drain(&s.State, n.id, !s.Map.Node(s.Map.IndexOf(n.id)).Draining); err == nil && len(changes) > 0 {
			return s.apply(changes...)
		}
	default:
		return fmt.Errorf("unknown command %q", what)
	}
	return nil
}
