package control

import (
	"math"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// The controller. The leader calls Decide regularly and after events. Everything that a decision depends on is in State,
// and everything that it wants is in the Decision. It uses no clock, no network and no memory of its own. What it wants is
// proposed through Raft. A proposal that was made by an outdated map is refused there (compare-and-set in ring.SetSlots),
// so Decide may be called as often as you like.
//
// It looks at each slot by itself. A slot gets one step in each batch:
//
//	its primary is gone           failover.go   who is primary then, or how long it waits for one
//	its primary says of a copy    copies.go     that it is complete, or no more: the in-sync set changes
//	copies lack, or are too many  copies.go     one more, one less
//	it should be elsewhere        handoff.go    empty slots by the ring's wish; slots of nodes that leave
//	                              rebalance.go  by the rebalance that the map has

const (
	// livesFor eighths of NodeTimeout after its last request for a lease a node is taken to live where data depends on it: it asks every two.
	livesFor = 3
	// suspectAfter eighths of NodeTimeout without a request for a lease a node is suspect: it asks every quarter, so it has
	// missed two.
	suspectAfter = 5
	// downAfter eighths it is down: what it was primary of is served elsewhere within NodeTimeout. It is more than a lease.
	downAfter = 7
	// repairAfter in multiples of NodeTimeout is how long a node must be silent before its copies are made elsewhere: a short cut must
	// not send whole copies through the cluster.
	repairAfter = 3
)

// Liveness is what the leader knows of one node.
type Liveness struct {
	LastAsked    time.Duration // Mono at its last request for a lease; the start of the leader's term when there was none
	GrantedUntil time.Duration // Mono until which it may hold a lease that this leader granted; 0 none
	GossipDead   bool          // gossip has given it up: a hint
	Unreached    bool          // since it last asked, no connection to its port could be made: another
	Describes    *ring.Node    // what it says of itself now: address, weight, zone; nil before it asked
	Report       *Report       // its last; nil before it asked
	Relieved     uint64        // the incarnation that was told to hand over all slots of which it was primary; 0 = none
	LetGo        time.Duration // how long it had been leaving when it was told that it may end; 0 = it has not been, or stays after all
	Lapses       int           // how often its process has been down lately: see lapses.go
	Probation    bool          // it gets no slots back yet

	number uint64 // of its last request
}

// letGo reports whether the node leaves, and has been told that it may end.
func (l *Liveness) letGo() bool {
	return l.Report != nil && l.Report.Leaving && (l.LetGo > 0 || l.Report.MayEnd)
}

// State is all that a decision goes by.
type State struct {
	Now         time.Duration // Mono
	Wall        int64         // unix ms, for what people are told
	LeaderSince time.Duration // Mono when this leader's term began
	NodeTimeout time.Duration
	Replicas    int  // copies that each slot should have beside its primary
	Spread      bool // who is primary may be evened out: see primaries.go
	FewestGiven int  // for a node that lacks so many slots at least
	Setting     int  // the same by the settings of Self: see agreed.go
	Level       int  // the protocol level that all members speak
	// Gather has copies that have become complete, and those that a rebalance needs no more, wait for others of their kind: each map
	// costs every node milliseconds.
	Gather bool
	// GatherAnswers has slots that their owners have released wait for others that are being handed over, for the same reason.
	GatherAnswers bool
	// LostSlotsAfter is how long a slot waits for the last node that may have its data; below 0: for ever.
	LostSlotsAfter time.Duration

	Self      ring.NodeID
	Flags     map[string]string // of Self: see settings.go
	NodeFlags map[string]string // of Self: see overrides.go
	Map       *ring.Map
	Nodes     map[ring.NodeID]Liveness
	Voters    map[ring.NodeID]bool // Raft's servers: true for voters

	// Want is the primary that each slot should have, as places in Map.Nodes, ring.None for no opinion; nil for none at all: then no
	// slot moves by the ring's wish.
	Want []ring.Index
	// WantCopies is where the ring wants each slot's copies, ring.None for nowhere; nil for no opinion.
	WantCopies []copySet
	// WantIsNew says that the ring was asked with this very map, so that it is of no use to ask it again.
	WantIsNew bool
	// Free is the slots that move by the ring's wish while they are empty; nil = all. The others are to stay with the keys beside them.
	Free *ring.SlotSet
	// HandoffSince is the epoch of the map in which each slot's handoff began, or a later one.
	HandoffSince func(slot int) uint64
	// CopiesSince is the epoch of the map in which a copy of each slot was last added or dropped, or a later one; nil = 0 for all.
	CopiesSince func(slot int) uint64
}

// VoterOp is a step in Raft's configuration.
type VoterOp string

// The steps in Raft's configuration.
const (
	AddVoter     VoterOp = "add-voter"
	AddNonvoter  VoterOp = "add-nonvoter"
	DemoteVoter  VoterOp = "demote"
	RemoveServer VoterOp = "remove"
)

// VoterChange is one step in Raft's configuration, one at a time.
type VoterChange struct {
	Op   VoterOp
	Node ring.NodeID
}

// Decision is what the leader should do now; the zero Decision is nothing.
type Decision struct {
	Changes []ring.Change
	Voter   *VoterChange
	Yield   bool // another node should lead

	spreads   bool // handoffs begin that even out who is primary
	spread    bool // nothing is left to do of that
	unsettled bool // slots are without a primary that serves, and an heir is there: the ring is better asked afterwards
	lacking   bool // slots lack copies that Want has no place for, and other nodes do
}

// Decide is the controller. It is pure.
func Decide(s State) Decision {
	p := s.newPass()
	defer p.free()
	d := Decision{Changes: append(s.updates(), p.slots()...), Voter: s.voter(), Yield: s.stepsDown()}
	d.Changes = append(append(d.Changes, p.endRebalance()...), s.agree()...)
	d.Changes = append(d.Changes, s.agreeSettings()...)
	d.Changes = append(d.Changes, s.endOverrides()...)
	d.unsettled, d.lacking = p.unsettled, p.lacking
	if len(d.Changes) == 0 && !d.unsettled {
		d.Changes, d.spread = p.spread()
		d.spreads = len(d.Changes) > 0
	}
	return d
}

// StateOf is the leader's word on a node of the map.
func (s *State) StateOf(n *ring.Node) NodeState {
	l, ok := s.Nodes[n.ID]
	silent := s.Now - s.LeaderSince
	if ok {
		silent = s.Now - max(l.LastAsked, s.LeaderSince)
	}
	switch {
	case silent > s.NodeTimeout*downAfter/8, (l.Unreached || l.GossipDead) && silent > leaseFor(s.NodeTimeout) && s.Now > l.GrantedUntil:
		return StateDown
	case l.GossipDead && silent > s.NodeTimeout*3/8, silent > s.NodeTimeout*suspectAfter/8:
		return StateSuspect
	case n.Draining:
		return StateDraining
	case n.Weight == 0:
		return StateStandby
	}
	return StateUp
}

// MayPromote reports whether no lease of the node can still run, whoever granted it: the last one from this leader has run
// out, and this leader has waited long enough for any lease from the leaders before it.
func (s *State) MayPromote(primary ring.NodeID) bool {
	return s.Now-s.LeaderSince > leaseFor(s.NodeTimeout) && s.Now > s.Nodes[primary].GrantedUntil
}

// nextDue is the Mono time at which the controller has to look again even if nothing happens: the end of the next wait for
// a silent node, or for the leases of earlier leaders. It is far away if no node is silent.
func (s *State) nextDue() time.Duration {
	lease, next := leaseFor(s.NodeTimeout), time.Duration(math.MaxInt64)
	consider := func(at time.Duration) {
		if at > s.Now {
			next = min(next, at)
		}
	}
	consider(s.LeaderSince + lease)
	for i := range s.Map.Nodes {
		l := s.Nodes[s.Map.Nodes[i].ID]
		heard := max(l.LastAsked, s.LeaderSince)
		consider(heard + lease)
		consider(heard + s.NodeTimeout*downAfter/8)
		consider(l.GrantedUntil)
	}
	return next
}

// updates changes the map where nodes describe themselves differently now.
func (s *State) updates() []ring.Change {
	var out []ring.Change
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		says := s.Nodes[n.ID].Describes
		if says == nil || says.Incarnation < n.Incarnation {
			continue
		}
		if n.Addr != says.Addr || n.Bus != says.Bus || n.Weight != says.Weight || n.Zone != says.Zone || s.restarted(n) {
			out = append(out, ring.UpdateNode{
				ID: n.ID, Addr: says.Addr, Bus: says.Bus, Weight: says.Weight, Zone: says.Zone, Incarnation: says.Incarnation,
			})
		}
	}
	return out
}

// restarted reports whether the node runs another process than the one that the map speaks of. The old process has
// certainly ended, because only one process can use the data directory.
func (s *State) restarted(n *ring.Node) bool {
	says := s.Nodes[n.ID].Describes
	return says != nil && says.Incarnation > n.Incarnation
}
