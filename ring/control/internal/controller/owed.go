package controller

import (
	"slices"
	"strings"

	"github.com/ringcache/ringcache/ring"
)

// A node whose slots were rebuilt elsewhere returns as empty as a new one. To tell them apart, the leader marks a node
// as owed its share when it goes missing. Under --auto-rebalance returned, only that mark starts a rebalance.
//
// The mark is in the view, which a new leader inherits. A leader that has just restarted has no view, so the nodes also
// pass theirs on. With appendonly, keys outlive a restart of all nodes, so the map has the mark too. Other clusters do
// without, because the first setting in a map locks version 0.1.0 out for good.

// owedSetting lists the short IDs of the owed nodes, as many as fit.
const owedSetting = "owed"

const (
	// maxInheritedOwed limits the marks that a node sends to a new leader.
	maxInheritedOwed = 128
	// inheritOwedFor is for how many NodeTimeouts those marks count. By then they are in the leader's own view.
	inheritOwedFor = 3
)

// returnHeadroom is the part of a node's memory limit that PlanReturn leaves free, because sizes are estimates.
const returnHeadroom = 0.05

func (s *State) isOwed(i ring.Index) bool {
	id := s.Map.ID(i)
	set, _ := s.Map.Setting(owedSetting)
	return s.LastView[id].Owed || strings.Contains(set.Value, id.Short())
}

// hasReturned reports whether node i is owed its share, and can take it.
func (p *pass) hasReturned(i ring.Index) bool { return p.placeable(i) && p.isOwed(i) }

// losesSlots reports whether the node's slots go to others although no operator has asked for that.
func (f *nodeFacts) losesSlots() bool { return f.failing || f.leaving || f.degraded || f.journalFailed }

// trackOwed fills in d.owed, and adds the change that stores it.
func (p *pass) trackOwed(d *Decision) {
	if p.RebalanceReturned {
		d.owed = p.owedNodes()
	}
	was, found := p.Map.Setting(owedSetting)
	mayCreate := p.persistent() && len(p.Map.Settings)+countSettings(d.Changes) < ring.MaxSettings
	if !found && !mayCreate {
		return
	}
	var list strings.Builder
	for i, owed := range d.owed {
		if short := p.Map.Nodes[i].ID.Short(); owed && list.Len()+len(short) < ring.MaxSettingValue {
			list.WriteString(short + " ")
		}
	}
	// A new mark waits for the batch that takes the node's slots.
	if now := strings.TrimSpace(list.String()); now != was.Value && (len(d.Changes) > 0 || len(now) <= len(was.Value)) {
		d.Changes = append(d.Changes, ring.SetSetting{Setting: ring.Setting{Name: owedSetting, Value: now}})
	}
}

func countSettings(changes []ring.Change) (n int) {
	for _, c := range changes {
		if _, ok := c.(ring.SetSetting); ok {
			n++
		}
	}
	return n
}

// owedNodes returns the next marks, by node index.
func (p *pass) owedNodes() []bool {
	var short, newcomer []bool // nil unless needed, because each takes a scan of all slots
	if p.anyNode(p.hasReturned) && p.steady() && p.allReported() {
		short = p.shortOfShare()
	}
	owed := make([]bool, len(p.nodes))
	for i := range owed {
		switch at := ring.Index(i); {
		case p.Map.Nodes[i].Draining:
		case p.hasReturned(at):
			owed[i] = !p.OwedSettled && (short == nil || short[i])
		case p.isOwed(at):
			owed[i] = true
		case p.nodes[i].losesSlots():
			if newcomer == nil {
				newcomer = p.newcomers()
			}
			owed[i] = !newcomer[i]
		}
	}
	p.inheritOwed(owed)
	return owed
}

// inheritOwed adds the marks that nodes have just brought from an earlier leader.
func (p *pass) inheritOwed(owed []bool) {
	for _, l := range p.Nodes {
		if p.Now-l.FirstRequest > inheritOwedFor*p.NodeTimeout {
			continue
		}
		for _, id := range l.owed {
			if at := p.Map.IndexOf(id); at != ring.None && !p.Map.Nodes[at].Draining {
				owed[at] = true
			}
		}
	}
}

// OwedIn returns the first maxInheritedOwed nodes that a view marks as owed.
func OwedIn(nodes map[ring.NodeID]NodeView) []ring.NodeID {
	ids := slices.DeleteFunc(sortedIDs(nodes), func(id ring.NodeID) bool { return !nodes[id].Owed })
	return ids[:min(len(ids), maxInheritedOwed)]
}

// markOwed sets NodeView.Owed in the nodes of the view that follows d.
func (d *Decision) markOwed(s *State, nodes map[ring.NodeID]NodeView) {
	for i := range s.Map.Nodes {
		id := s.Map.Nodes[i].ID
		v := nodes[id]
		if v.Owed = s.RebalanceReturned && s.isOwed(ring.Index(i)); d.owed != nil {
			v.Owed = d.owed[i]
		}
		nodes[id] = v
	}
}

// holdsKeys reports for each node whether it has a role in a slot that is not known to be empty.
func (p *pass) holdsKeys() []bool {
	holds := make([]bool, len(p.nodes))
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		if slot.Primary == ring.None {
			continue
		}
		if f := &p.nodes[slot.Primary]; f.restarted || f.report.Epoch < slot.Epoch || f.report.NonEmpty.Has(uint16(i)) {
			holds[slot.Primary] = true
			for _, r := range slot.Copies() {
				holds[r] = true
			}
		}
	}
	return holds
}

// newcomers reports for each node whether it neither has nor is owed any of the cluster's keys. An empty cluster has no
// newcomers.
func (p *pass) newcomers() []bool {
	holds, newcomer := p.holdsKeys(), make([]bool, len(p.nodes))
	if slices.Contains(holds, true) {
		for i := range newcomer {
			newcomer[i] = !holds[i] && !p.isOwed(ring.Index(i))
		}
	}
	return newcomer
}

// shortOfShare reports for each node whether it has returned, and is far below its share of the non-empty slots. The
// cluster must be steady.
func (p *pass) shortOfShare() []bool {
	has, holds := p.countPrimaries().has, p.holdsKeys()
	weights, all := 0, 0.0
	for i := range p.nodes {
		if at := ring.Index(i); p.placeable(at) && (holds[i] || p.isOwed(at)) {
			weights, all = weights+p.Map.Nodes[i].Weight, all+has[i]
		}
	}
	short := make([]bool, len(p.nodes))
	for i := range short {
		switch weight := p.Map.Nodes[i].Weight; {
		case !p.hasReturned(ring.Index(i)):
		case weight == 0: // a standby's share consists of replicas
			short[i] = !holds[i] && p.Replicas > 0 && all > minImbalanceSlots
		default:
			share := all * float64(weight) / float64(weights)
			short[i] = share-has[i] > nonEmptyTolerance(share)
		}
	}
	return short
}

// owesShare reports whether a returned node needs a rebalance. It does not while a replica syncs, because
// spreadPrimaries may then return the share without copying more.
func (p *pass) owesShare() bool {
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		if slices.ContainsFunc(slot.Copies(), func(r ring.Index) bool { return !slot.IsInSync(r) && p.placeable(r) }) {
			return false
		}
	}
	return slices.Contains(p.shortOfShare(), true)
}

// PlanReturn is PlanRebalance for returned nodes. Nobody has asked for it, so it leaves newcomers alone, and makes no
// node evict keys.
func PlanReturn(s *State, costs *[ring.Slots]ring.Cost, all bool) (*ring.Map, *ring.MovePlan, error) {
	p := s.newFacts()
	newcomer := p.newcomers()
	want, err := p.balancedMap(costs, all, func(i ring.Index) bool { return newcomer[i] })
	if err != nil {
		return nil, nil, err
	}
	for i := range want.Slots {
		now := &s.Map.Slots[i]
		if now.Primary == ring.None || newcomer[now.Primary] || !p.fitGoal(now, &want.Slots[i], costs[i].Bytes) {
			want.Slots[i] = *now
		}
	}
	moves, err := ring.Plan(s.Map, want, costs)
	return want, moves, err
}

// fitGoal charges the new copies in a slot's goal to their nodes, and reports whether the goal is feasible. If a copy
// does not fit, a current holder in the same zone takes that role. Memory that the rebalance frees does not count,
// because a full cache fills it again at once.
func (p *pass) fitGoal(now, want *ring.Slot, size int64) bool {
	holds := func(slot *ring.Slot, r ring.Index) bool { return slot.Primary == r || slot.ReplicaAt(r) >= 0 }
	free, roles := p.budget().free, []*ring.Index{&want.Primary}
	for k := range want.Copies() {
		roles = append(roles, &want.Replicas[k])
	}
	for _, role := range roles {
		limit := p.nodes[*role].report.MemoryLimit
		if holds(now, *role) || limit <= 0 || free[*role]-size >= int64(returnHeadroom*float64(limit)) {
			continue
		}
		free[*role] = 0 // filling the rest with smaller slots would fragment the map
		var buf [ring.MaxReplicas + 1]ring.Index
		current := members(now, &buf)
		k := slices.IndexFunc(current, func(r ring.Index) bool {
			n := p.Map.Node(r)
			suits := n.Zone == p.Map.Nodes[*role].Zone && (n.Weight > 0 || role != &want.Primary)
			return suits && p.placeable(r) && !holds(want, r)
		})
		if k < 0 {
			return false
		}
		*role = current[k]
	}
	for _, role := range roles {
		if !holds(now, *role) {
			free[*role] -= size
		}
	}
	return true
}

// PassOwed records the marks that a node has brought from an earlier leader.
func PassOwed(l *Liveness, ids []ring.NodeID) {
	l.owed = slices.Clone(ids[:min(len(ids), maxInheritedOwed)])
}
