package controller

import (
	"maps"
	"slices"

	"github.com/ringcache/ringcache/ring"
)

// View is the immutable cluster status that the leader sends with leases. Nodes covers the whole map at Epoch.
type View struct {
	Leader ring.NodeID              `json:"leader"`
	Term   uint64                   `json:"term"` // Raft term
	Epoch  uint64                   `json:"epoch"`
	Level  int                      `json:"level,omitempty"` // the lowest protocol level; see Plane.Level
	Nodes  map[ring.NodeID]NodeView `json:"nodes"`

	// Number versions the views within a term, so that an unchanged view is not resent. Older leaders send 0.
	Number uint64 `json:"number,omitempty"`

	Replicas   *int `json:"replicas,omitempty"`    // desired replicas per slot; nil from older leaders
	ShardPorts bool `json:"shard_ports,omitempty"` // the cluster advertises default shard ports

	// SoleVoter is the only voter of a two-node cluster, without which the other node cannot serve. Otherwise it is "".
	SoleVoter ring.NodeID `json:"needed,omitempty"`

	// Placing means that empty slots may still move, as they do after a node joins. A key written now pins its slot.
	Placing bool `json:"placing,omitempty"`

	// PersistencePending says why the flag appendonly yes of a live node has no effect, and what to do, or is "".
	// PersistenceRollout means that it only waits for a rolling upgrade or restart to end.
	PersistencePending string `json:"persistence_pending,omitempty"`
	PersistenceRollout bool   `json:"persistence_rollout,omitempty"`

	// Stalled lists, by primary, the live replicas that have stayed in Report.Unconfirmed; see unresponsive.go.
	Stalled map[ring.NodeID][]ring.NodeID `json:"stalled,omitempty"`

	Loss Loss `json:"loss,omitzero"`

	Waiting Waiting `json:"waiting,omitzero"`

	// NoCapacity counts the slots that lack a replica because no node has the memory for it; see
	// capacity.go.
	NoCapacity int `json:"no_capacity,omitempty"`

	// BadLinks lists the first of BadLinkCount bad links, whether or not a node is degraded for them.
	BadLinks     []BadLink `json:"bad_links,omitempty"`
	BadLinkCount int       `json:"bad_link_count,omitempty"`

	// KnowsSentinels is false from leaders that ignore Report.Sentinel. LastRebalance is the ID of the map's rebalance.
	KnowsSentinels bool   `json:"knows_sentinels,omitempty"`
	LastRebalance  uint64 `json:"last_rebalance,omitempty"`

	// NoQuorumSince is when this node lost contact with a quorum, in Unix ms, or 0. If set, the view is stale.
	NoQuorumSince int64 `json:"-"`

	history viewHistory // on the leader only
}

// SameView reports whether two views from the same leader have equal content.
func SameView(v *View, o *View) bool {
	samePlacement := v.Epoch == o.Epoch && *v.Replicas == *o.Replicas && v.Placing == o.Placing
	sameFeatures := v.Level == o.Level && v.ShardPorts == o.ShardPorts && v.PersistencePending == o.PersistencePending
	sameMembers := v.SoleVoter == o.SoleVoter && maps.Equal(v.Nodes, o.Nodes)
	return samePlacement && sameFeatures && sameMembers && v.sameProblems(o)
}

// sameProblems reports whether two views show the same problems of links and slots.
func (v *View) sameProblems(o *View) bool {
	sameLinks := v.BadLinkCount == o.BadLinkCount && slices.Equal(v.BadLinks, o.BadLinks)
	sameSlots := v.Loss == o.Loss && v.NoCapacity == o.NoCapacity && SameWaiting(&v.Waiting, &o.Waiting)
	return sameLinks && sameSlots && maps.EqualFunc(v.Stalled, o.Stalled, slices.Equal)
}

// StateOf returns the state of node id as seen from self. Without a quorum, other nodes are StateUnknown.
func (v *View) StateOf(id, self ring.NodeID) NodeState {
	if v.NoQuorumSince != 0 && id != self {
		return StateUnknown
	}
	return v.Nodes[id].State
}

// Leads reports whether id is known to be the leader.
func (v *View) Leads(id ring.NodeID) bool { return v.NoQuorumSince == 0 && v.Leader == id }

// MayMissLoss reports whether a slot of m has restarted empty since v was built.
func (v *View) MayMissLoss(m *ring.Map) bool {
	return slices.ContainsFunc(m.Slots[:], func(s ring.Slot) bool { return s.Fresh && s.Epoch > v.Epoch })
}

// viewHistory is what the leader needs to compute deltas of a view. It is immutable.
type viewHistory struct {
	oldestBase uint64                 // the lowest View.Number that has no node which this view lacks
	changed    map[ring.NodeID]uint64 // the View.Number in which each node last changed
}

// FollowView makes v the successor of before, or of nothing if that is nil. first is the number of the term's first
// view.
func FollowView(v *View, before *View, first uint64) {
	if before == nil {
		v.Number, v.history = first, viewHistory{oldestBase: first}
		return
	}
	v.Number = before.Number + 1
	v.history = viewHistory{before.history.oldestBase, make(map[ring.NodeID]uint64, len(v.Nodes))}
	for id := range before.Nodes {
		if _, stays := v.Nodes[id]; !stays {
			v.history.oldestBase = v.Number
		}
	}
	for id, node := range v.Nodes {
		v.history.changed[id] = before.history.changed[id]
		if was, known := before.Nodes[id]; !known || was != node {
			v.history.changed[id] = v.Number
		}
	}
}

// ViewSince returns a copy of the leader's view v that has only the nodes which have changed after the view number
// base.
func ViewSince(v *View, base uint64) *View {
	delta := *v
	delta.Nodes = map[ring.NodeID]NodeView{}
	for id, number := range v.history.changed {
		if number > base {
			delta.Nodes[id] = v.Nodes[id]
		}
	}
	return &delta
}

// IsViewBase reports whether a node that has the view number base can complete a result of ViewSince.
func IsViewBase(v *View, base uint64) bool { return v.history.oldestBase <= base && base <= v.Number }

// AnnotateView adds the outcome of d to the view v of s.
func AnnotateView(v *View, s *State, d *Decision) {
	d.markGaining(s, v.Nodes)
	v.NoCapacity = d.noCapacity
	AddLoss(&v.Loss, Notable(d), s.Wall)
	if s.LoadsFiles {
		v.Loss.Slots = 0 // the time stays, because it tells an import that its keys are gone
	}
}
