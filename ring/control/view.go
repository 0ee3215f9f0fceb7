package control

import (
	"cmp"
	"maps"
	"slices"
	"time"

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
	// controller_capacity.go.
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

// sameAs reports whether two views from the same leader have equal content.
func (v *View) sameAs(o *View) bool {
	samePlacement := v.Epoch == o.Epoch && *v.Replicas == *o.Replicas && v.Placing == o.Placing
	sameFeatures := v.Level == o.Level && v.ShardPorts == o.ShardPorts && v.PersistencePending == o.PersistencePending
	sameMembers := v.SoleVoter == o.SoleVoter && maps.Equal(v.Nodes, o.Nodes)
	return samePlacement && sameFeatures && sameMembers && v.sameProblems(o)
}

// sameProblems reports whether two views show the same problems of links and slots.
func (v *View) sameProblems(o *View) bool {
	sameLinks := v.BadLinkCount == o.BadLinkCount && slices.Equal(v.BadLinks, o.BadLinks)
	sameSlots := v.Loss == o.Loss && v.NoCapacity == o.NoCapacity && v.Waiting.equal(&o.Waiting)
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

func (v *View) noQuorumFor() time.Duration {
	if v.NoQuorumSince == 0 {
		return 0
	}
	return max(0, time.Since(time.UnixMilli(v.NoQuorumSince)))
}

func (l *leadership) buildView(s *State) *View {
	replicas := s.Replicas
	v := &View{
		Leader: s.Self, Term: l.term, Epoch: s.Map.Epoch, Replicas: &replicas, ShardPorts: l.plane.dir.AdvertisesShardPorts(),
	}
	before := cmp.Or(l.view.Load(), l.plane.View())
	sameTerm := before.Term == l.term
	v.Nodes, v.Waiting = s.describeNodes(before.Nodes, sameTerm, !sameTerm && before.MayMissLoss(s.Map))
	v.Loss, v.SoleVoter = before.Loss, s.soleVoter()
	v.BadLinks, v.BadLinkCount = s.describeLinks(v.Nodes)
	s.describeSentinels(v, before)
	l.plane.levels.fillView(v)
	v.PersistencePending, v.PersistenceRollout = s.pendingPersistence()
	v.Stalled = l.stalls.update(s, v.Nodes, before.Stalled)
	return v
}

// MayMissLoss reports whether a slot of m has restarted empty since v was built.
func (v *View) MayMissLoss(m *ring.Map) bool {
	return slices.ContainsFunc(m.Slots[:], func(s ring.Slot) bool { return s.Fresh && s.Epoch > v.Epoch })
}
