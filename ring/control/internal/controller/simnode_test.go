package controller

import (
	"maps"
	"slices"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// simNode is a process, and the machine that it runs on.
type simNode struct {
	simDisk
	simTimeouts
	id           ring.NodeID
	inc          uint64
	runs         bool // the process exists
	stopped      bool // SIGSTOP
	partitioned  bool // isolated from all other nodes
	leaving      bool
	demoted      bool
	warming      bool
	retired      bool          // its machine is gone, so it is not started again
	limit        int64         // maxmemory, or 0
	hungAt       time.Duration // when its disk began to hang, or 0
	since        time.Duration // when the shutdown began
	exitAt       time.Duration // scheduled exit after approval, or 0
	approvedAt   time.Duration // when the exit was approved
	crashed      time.Duration
	every        time.Duration // steps between lease requests
	addr         string        // new address, or "" for the one in the map
	machine      string        // the --machine flag
	replicas     *int          // the --replicas flag; nil if not reported
	seen         time.Duration // when gossip last reached the node
	renewed      time.Duration // when a leader last received a lease request
	nextTransfer time.Duration // the earliest time at which it transfers leadership again
	logged       uint64        // the last epoch in its Raft log; tracked only in an unattended cluster
	cutAt        time.Duration // when one of its links was last cut
	level        int           // the program's protocol level; 0 leaves State.Level to the test

	view      View // from the last lease reply
	prober    *simProber
	request   *simRequest // the lease request in flight, or nil
	applied   *ring.Map   // the last map that applyMap has seen
	primaries []uint16    // the node's primary slots in indexed
	indexed   *ring.Map

	m       *ring.Map               // the node's own map
	lease   time.Duration           // lease expiry
	data    []int                   // the last write of each slot, or 0; see put
	keyed   SlotSet                 // the slots with data
	heldAt  map[uint16]uint64       // the last Fresh term for which each slot was cleared
	claims  map[ring.NodeID]SlotSet // replicas reported as synced, which writes also wait for
	streams map[*simNode]*simStream
	waits   map[uint16]time.Duration // since when a reply of each slot has waited for a replica
	links   map[ring.NodeID]uint64   // incarnation of each connected peer
}

func (x *simNode) on() bool { return x.runs && !x.stopped && !x.partitioned }

func (x *simNode) start(m *ring.Map) {
	x.inc++
	if x.flag != 0 {
		x.setTimeout(x.flag)
	}
	x.runs, x.stopped, x.leaving, x.demoted, x.exitAt, x.m, x.lease = true, false, false, false, 0, m, 0
	x.view, x.request, x.applied, x.waits = View{}, nil, nil, map[uint16]time.Duration{}
	x.data, x.keyed, x.heldAt = make([]int, ring.Slots), nil, map[uint16]uint64{}
	x.claims, x.streams = map[ring.NodeID]SlotSet{}, map[*simNode]*simStream{}
	x.links, x.prober = map[ring.NodeID]uint64{}, newSimProber()
}

// put stores a slot's last write. 0 empties the slot.
func (x *simNode) put(slot uint16, write int) {
	x.data[slot] = write
	if x.keyed.Add(slot); write == 0 {
		x.keyed[slot/8] &^= 1 << (slot % 8)
	}
}

func (x *simNode) erase() {
	clear(x.data)
	x.keyed = nil
}

// primarySlots returns the slots that the node leads in its own map.
func (x *simNode) primarySlots() []uint16 {
	if x.indexed != x.m {
		x.indexed, x.primaries = x.m, x.primaries[:0]
		self := x.m.IndexOf(x.id)
		for i := range x.m.Slots {
			if x.m.Slots[i].Primary == self {
				x.primaries = append(x.primaries, uint16(i))
			}
		}
	}
	return x.primaries
}

// simLists reports whether node at is the slot's primary or one of its replicas.
func simLists(e *ring.Slot, at ring.Index) bool {
	return at != ring.None && (e.Primary == at || e.ReplicaAt(at) >= 0)
}

// applyMap deletes the slots that the node's map does not list it for, and those whose term starts empty.
func (x *simNode) applyMap() {
	if x.applied == x.m {
		return
	}
	self, changed := x.m.IndexOf(x.id), ring.EverySlot()
	if x.applied != nil {
		changed, _ = x.m.Since(x.applied.Epoch)
	}
	for slot := range changed.All() {
		switch e := &x.m.Slots[slot]; {
		case e.Primary == self && e.Fresh && x.heldAt[slot] != e.Epoch:
			x.heldAt[slot] = e.Epoch
			x.put(slot, 0)
		case x.keyed.Has(slot) && !simLists(e, self):
			x.put(slot, 0)
		}
	}
	x.applied = x.m
}

// simRequest is a lease request, and later its reply.
type simRequest struct {
	to     *simNode
	term   time.Duration // the leader's LeaderSince
	sent   time.Duration
	report *Report

	m       *ring.Map // nil until the leader has replied
	view    View
	granted bool
}

// renewLease sends a lease request. Without delay, the reply arrives at once.
func (s *sim) renewLease(n *simNode) {
	switch {
	case s.Map.IndexOf(n.id) == ring.None || n.request != nil:
	case s.dials(n, s.leader):
		s.cost.renewals++
		n.request = &simRequest{to: s.leader, term: s.LeaderSince, sent: s.Now, report: s.reportOf(n)}
		s.deliver(n)
	case s.dials(s.leader, n):
		n.m = s.Map // Raft's connection still works
		s.admit(n)
	}
}

// deliver advances n's lease request.
func (s *sim) deliver(n *simNode) {
	q := n.request
	if q == nil {
		return
	}
	if deposed := q.to != s.leader || q.term != s.LeaderSince; !s.dials(n, q.to) || q.m == nil && deposed {
		n.request = nil
		return
	}
	if q.m == nil && s.Now-q.sent >= s.link(n, q.to).delay.Truncate(simStep) {
		s.grant(n, q)
	}
	if s.Now-q.sent < s.roundTrip(n, q.to).Truncate(simStep) {
		return
	}
	if q.granted {
		n.lease = q.sent + s.leaseOf(n)
		n.claims = q.report.Synced // the report is acknowledged, so earlier ones no longer apply
	}
	n.m, n.view, n.request = q.m, q.view, nil
	n.demoted = n.demoted && !EndsDemotion(n.m, n.id)
	s.admit(n)
}

// reportOf builds n's report, and completes the full syncs that are possible now.
func (s *sim) reportOf(n *simNode) *Report {
	evicts := s.evicts()
	r := &Report{
		Epoch: n.m.Epoch, CopiesEpoch: n.m.Epoch, Leaving: n.leaving, Demoted: n.demoted, Warming: n.warming, MayExit: n.exitAt > 0,
		Synced: map[ring.NodeID]SlotSet{}, Behind: map[ring.NodeID]SlotSet{}, Incarnations: maps.Clone(n.links), Replicas: n.replicas,
		Journal: s.journalOf(n), OpsPerSec: s.opsPerSec, NonEmpty: slices.Clone(n.keyed), Settings: s.Flags, Machine: n.namedMachine(),
		MemoryBytes: int64(n.keyed.Len()) * simSlotBytes, MemoryLimit: n.limit, MemoryCeiling: n.limit * simCeiling / 100,
		Disk: s.diskOf(n), EvictsAnyKey: &evicts, Links: s.linksOf(n),
	}
	s.violated(invMemory, s.checkSurvives(n, r))
	// There is no replication until the map has this incarnation, or it would wipe good replicas.
	if self := n.m.Node(n.m.IndexOf(n.id)); self != nil && self.Incarnation == n.inc {
		s.reportReplicas(n, r)
	}
	return r
}
