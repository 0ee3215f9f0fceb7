package controller

import (
	"math"
	"slices"
	"time"

	"github.com/ringcache/ringcache/ring"
)

const (
	// FreshFor is how long after its last lease request a node is trusted to be alive when data depends on it, in
	// eighths of NodeTimeout. Nodes renew every two eighths.
	FreshFor = 3
	// ProbeAfter is the silence, in eighths of NodeTimeout, after which the leader tries to connect to a node.
	ProbeAfter = 3
	// suspectAfter is the silence, in eighths of NodeTimeout, that makes a node suspect: two missed renewals.
	suspectAfter = 5
	// DownAfter is the silence, in eighths of NodeTimeout, after which a node is down. It exceeds a lease, yet lets a
	// failover finish within NodeTimeout.
	DownAfter = 7
)

// RenewInterval returns the time between two lease requests of a node.
func RenewInterval(nodeTimeout time.Duration) time.Duration { return nodeTimeout / 4 }

// LeaseDuration returns how long a lease lasts, counted from the request.
func LeaseDuration(nodeTimeout time.Duration) time.Duration { return nodeTimeout * 3 / 4 }

// Liveness is what the leader knows of one node.
type Liveness struct {
	LastRequest   time.Duration // Mono time of the last lease request in this term
	FirstRequest  time.Duration // Mono time of the first lease request of this process in this term
	GrantedUntil  time.Duration // Mono time at which the last lease from this leader expires, or 0
	Timeout       time.Duration // the node timeout of its latest process; 0 before its first request
	GossipDead    bool          // hint: gossip considers the node dead
	Unreachable   bool          // hint: a probe has failed to connect since the last request
	Advertised    *ring.Node    // the node's own description of itself; nil before its first request
	Report        *Report       // the latest report; nil before the first request
	Demoted       uint64        // the incarnation that Plane.Failover demoted, or 0
	ExitApproved  time.Duration // how long the node had been leaving when it was allowed to exit, or 0
	Failures      int           // recent failures of this process; see probation.go
	Probation     bool          // the node fails too often to get primary slots back yet
	Degraded      bool          // the node is drained because of bad links; see degraded.go
	Degradations  int           // how often the node has been degraded recently
	DegradedSince time.Duration // Mono time at which this leader set or inherited Degraded

	linksStale bool // reports on the node's links may date from before its return, or from before this term
}

// mayExit reports whether the node is leaving and has been allowed to exit.
func (l *Liveness) mayExit() bool {
	return l.Report != nil && l.Report.Leaving && (l.ExitApproved > 0 || l.Report.MayExit)
}

// State is the controller's complete input.
type State struct {
	Now            time.Duration // Mono time
	Wall           int64         // Unix ms, for display only
	LeaderSince    time.Duration // Mono time at which this leader's term began
	NodeTimeout    time.Duration // the longest that any node may have; see timeouts.go
	Replicas       int           // desired replicas per slot, not counting the primary
	Spread         bool          // handoffs may even out the primary slot counts; see primaries.go
	MinSpreadSlots int           // how many slots a node must lack before Spread gives it any
	ReplicasFlag   int           // the leader's own --replicas; see replicacount.go
	Level          int           // the protocol level that all members support
	// ShortestTimeout is the shortest timeout that any node may have. 0 means NodeTimeout.
	ShortestTimeout time.Duration
	// BatchReplicaChanges defers in-sync additions and a rebalance's replica drops to a later batch, because each new
	// map costs every node milliseconds.
	BatchReplicaChanges bool
	// BatchHandoffs defers the completion of released handoffs, so that more of them share one commit.
	BatchHandoffs bool
	// NextHandoffs is the Mono time before which a busy cluster begins no step of handoffs; see
	// handoffpace.go.
	NextHandoffs time.Duration
	// LostSlotsAfter is how long a slot waits for the last node that may have its data; negative means forever.
	LostSlotsAfter time.Duration
	// LostSlotsAuto means that LostSlotsAfter empties only disposable slots; see silence.go.
	LostSlotsAuto bool
	// RepairAfter is Config.RepairAfter; see absence.go.
	RepairAfter time.Duration
	// AutoRemoveAfter is Config.AutoRemoveAfter.
	AutoRemoveAfter time.Duration
	// Deprecated: RebalanceReturned and OwedSettled have no effect. Rebalances follow from the map and the reports.
	RebalanceReturned, OwedSettled bool
	// AutoRecover is Config.AutoRecover; see AutoRecoveryDue.
	AutoRecover bool
	// AcceptLoss means that an operator has told the waiting slots to go on with what there is; see
	// restart.go.
	AcceptLoss bool
	// LoadsFiles means that the only node is replacing its keys by those of Redis's files, so empty slots are no loss.
	LoadsFiles bool

	Self      ring.NodeID
	Flags     map[string]string // the leader's Config.Settings
	NodeFlags map[string]string // the leader's Config.NodeFlags
	Map       *ring.Map
	Nodes     map[ring.NodeID]Liveness
	Voters    map[ring.NodeID]bool     // Raft's servers: true for voters
	LastView  map[ring.NodeID]NodeView // the nodes of the latest view, which may be an earlier leader's

	// TargetPrimary is each slot's desired primary, or ring.None for no preference. If nil, no empty slot moves.
	TargetPrimary []ring.Index
	// TargetReplicas is each slot's desired replica set, or nil if unknown.
	TargetReplicas []replicaSet
	// TargetIsCurrent means that the target was computed from Map, so recomputing it would not help.
	TargetIsCurrent bool
	// Movable is the set of slots that may move to their target while empty; nil means all. The others stay with their
	// non-empty neighbours.
	Movable *ring.SlotSet
	// Costs has the recent sizes of those slots for which they are known. It may be nil.
	Costs *[ring.Slots]ring.Cost
	// HandoffSince returns the epoch at which a slot's handoff began, or a later one.
	HandoffSince func(slot int) uint64
	// ReplicasSince, if set, returns the epoch at which a slot's replica set last changed, or a later one.
	ReplicasSince func(slot int) uint64
}

// VoterOp is a kind of Raft membership change.
type VoterOp string

// The Raft membership changes.
const (
	AddVoter     VoterOp = "add-voter"
	AddNonvoter  VoterOp = "add-nonvoter"
	DemoteVoter  VoterOp = "demote"
	RemoveServer VoterOp = "remove"
)

// VoterChange is a single-server Raft membership change.
type VoterChange struct {
	Op   VoterOp
	Node ring.NodeID
}

// Decision is what the leader should do now. The zero value means nothing.
type Decision struct {
	Changes  []ring.Change
	Voter    *VoterChange
	StepDown bool // transfer leadership to another node
	// TransferTo is a voter with better links than the leader, which should take over, or "".
	TransferTo ring.NodeID
	// Fenced lists the primaries with a failed journal that must get no lease, so that their slots can fail over.
	Fenced []ring.NodeID

	resets          int  // how many of the first Changes use Force but lose nothing
	placing         bool // empty slots have yet to reach their target nodes
	spreadStarted   bool // Changes begins handoffs that even out primaries
	spreadDone      bool // primaries need no more evening out
	unsettled       bool // a change of primary is pending, so placement should be computed after it
	underReplicated bool // slots lack replicas that only nodes outside the target could take
	noCapacity      int  // View.NoCapacity
	needsCosts      bool // State.Costs should be kept current

	gaining []bool // NodeView.Gaining by node index; nil if unchanged
}

// Notable returns d's changes without those that use Force but lose nothing.
func Notable(d *Decision) []ring.Change { return d.Changes[d.resets:] }

// NeedsCosts reports whether State.Costs should be kept current after d.
func NeedsCosts(d *Decision) bool { return d.needsCosts }

// Decide computes the leader's next actions. It is a pure function.
func Decide(s State) Decision {
	p := s.newPass()
	defer p.free()
	d := Decision{Voter: s.nextVoterChange(), StepDown: s.stepsDown(), TransferTo: p.betterLeader()}
	if d.Changes, d.resets = p.nodeAndSlotChanges(); len(d.Changes) == 0 { // otherwise they may record a bypass
		d.Changes = append(d.Changes, s.endBypasses()...)
	}
	d.Fenced, d.noCapacity, d.needsCosts = p.fenced, p.noCapacity, p.needsCosts()
	d.Changes = append(append(d.Changes, p.endRebalance()...), s.reconcileReplicaCount()...)
	d.Changes = append(d.Changes, ReconcileTimeouts(&s)...)
	d.Changes = append(d.Changes, s.reconcileSettings()...)
	d.Changes = append(d.Changes, s.endOverrides()...)
	d.unsettled, d.underReplicated, d.placing = p.unsettled, p.underReplicated, p.placing(len(d.Changes) > 0 || p.unsettled)
	p.spreadPrimaries(&d)
	return d
}

// nodeAndSlotChanges returns the changes that must share a batch, because a new incarnation voids a node's roles. The
// first resets of them use Force but lose nothing.
func (p *pass) nodeAndSlotChanges() (changes []ring.Change, resets int) {
	p.planRestore()
	harmless, restored := p.restoreChanges()
	return slices.Concat(harmless, p.nodeUpdates(), restored, p.withEmptiedRecorded(p.slots())), len(harmless)
}

// heardRecently reports whether a node can be trusted to be alive when data depends on it.
func (s *State) heardRecently(l *Liveness) bool {
	return !l.Unreachable && s.Now-l.LastRequest <= s.NodeTimeout*FreshFor/8
}

// StateOf returns a node's health as the leader sees it.
func (s *State) StateOf(n *ring.Node) NodeState {
	l, ok := s.Nodes[n.ID]
	silent := s.Now - s.LeaderSince
	if ok {
		silent = s.Now - max(l.LastRequest, s.LeaderSince)
	}
	switch {
	case silent > s.NodeTimeout*DownAfter/8, (l.Unreachable || l.GossipDead) && silent > LeaseDuration(s.NodeTimeout) && s.Now > l.GrantedUntil:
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

// MayPromote reports whether all of primary's leases have expired, including those from earlier leaders.
func (s *State) MayPromote(primary ring.NodeID) bool {
	return s.Now-s.LeaderSince > LeaseDuration(s.NodeTimeout) && s.Now > s.Nodes[primary].GrantedUntil
}

// NextDue returns the Mono time at which the next lease, timeout or pause expires, and the controller must run.
func NextDue(s *State) time.Duration {
	lease, next := LeaseDuration(s.NodeTimeout), time.Duration(math.MaxInt64)
	consider := func(at time.Duration) {
		if at > s.Now {
			next = min(next, at)
		}
	}
	consider(s.LeaderSince + lease)
	consider(s.NextHandoffs)
	for i := range s.Map.Nodes {
		l := s.Nodes[s.Map.Nodes[i].ID]
		heard := max(l.LastRequest, s.LeaderSince)
		consider(heard + lease)
		consider(heard + s.NodeTimeout*DownAfter/8)
		consider(l.GrantedUntil)
	}
	return next
}

// nodeUpdates returns a change for each node whose advertised description differs from the map.
func (p *pass) nodeUpdates() []ring.Change {
	var out []ring.Change
	for i := range p.Map.Nodes {
		n := &p.Map.Nodes[i]
		advertised := p.Nodes[n.ID].Advertised
		if advertised == nil || advertised.Incarnation < n.Incarnation {
			continue
		}
		incarnation := advertised.Incarnation
		if p.restore.held != nil && p.restore.held[i] {
			incarnation = n.Incarnation
		}
		if n.Addr != advertised.Addr || n.Bus != advertised.Bus || n.Weight != advertised.Weight || n.Zone != advertised.Zone || incarnation > n.Incarnation {
			out = append(out, ring.UpdateNode{
				ID: n.ID, Addr: advertised.Addr, Bus: advertised.Bus, Weight: advertised.Weight, Zone: advertised.Zone, Incarnation: incarnation,
			})
		}
	}
	return out
}

// Restarted reports whether the node runs a newer incarnation than the map has. The old process has certainly exited,
// because the data directory is locked.
func Restarted(s *State, n *ring.Node) bool {
	advertised := s.Nodes[n.ID].Advertised
	return advertised != nil && advertised.Incarnation > n.Incarnation
}
