package controller

import (
	"cmp"
	"slices"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// maxVersionText limits a version in the view, in bytes.
const maxVersionText = 64

// DescribeNodes returns the nodes and the waiting slots of the next view. before has the nodes of the previous view,
// sameTerm says that this leader built that view, and missedLoss that it may omit lost slots.
func DescribeNodes(s *State, before map[ring.NodeID]NodeView, sameTerm, missedLoss bool) (map[ring.NodeID]NodeView, Waiting) {
	p := s.newFacts()
	counts, underloaded := p.counts, p.underloaded()
	p.planRestore()
	nodes, waiting := make(map[ring.NodeID]NodeView, len(s.Map.Nodes)), p.waiting()
	var toHandOver []int
	if slices.ContainsFunc(p.nodes, func(f nodeFacts) bool { return f.vacating }) {
		p.chooseSuccessors()
		toHandOver = p.toHandOver()
	}
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		nv := NodeView{State: p.nodes[i].state, Leaving: p.nodes[i].leaving, PrimarySlots: counts[i].Primaries, ReplicaSlots: counts[i].Replicas}
		was := before[n.ID]
		if r := s.Nodes[n.ID].Report; r != nil {
			DescribeLoad(&nv, r)
			nv.PID, nv.Disk = r.PID, r.Disk
			nv.Bus, nv.HasJoin = r.Bus.clipped(), r.HasJoin
			nv.Open, nv.OpenBus, nv.ShardPort, nv.Hostname = r.Open, r.OpenBus, r.ShardPort, r.Hostname
			nv.IgnoresPassword = r.IgnoresPassword
			nv.UserEditsPending, nv.ClockOffset, nv.SlowDisk = r.UserEditsPending, r.ClockOffset, r.SlowDisk
			nv.Version, nv.AcksPrimary = r.Version[:min(len(r.Version), maxVersionText)], r.AcksPrimary
			nv.TLSPorts, nv.Journal = r.TLSPorts, ClipJournalStatus(r.Journal.JournalStatus)
		} else {
			nv.ShardPort, nv.Hostname, nv.Version, nv.AcksPrimary = was.ShardPort, was.Hostname, was.Version, was.AcksPrimary
			nv.TLSPorts, nv.HasJoin = was.TLSPorts, was.HasJoin
		}
		if p.nodes[i].report == noReport || !nv.State.Serving() {
			nv.Outage = cmp.Or(was.Outage, Outage{Since: s.Wall - (s.Now - p.nodes[i].lastSeen).Milliseconds()})
			untracked := was.State == StateDown && was.Outage.Since == 0 // by a leader before version 0.3.0
			nv.Outage.Incomplete = nv.Outage.Incomplete || untracked || missedLoss
		}
		nv.Machine = s.machine(n.ID)
		nv.Voter, nv.Underloaded = s.Voters[n.ID], underloaded[i]
		nv.Failures, nv.Probation = s.Nodes[n.ID].Failures, s.Nodes[n.ID].Probation
		nv.Degraded, nv.Degradations = s.Nodes[n.ID].Degraded, s.Nodes[n.ID].Degradations
		if toHandOver != nil {
			nv.ToHandOver = toHandOver[i]
		}
		nodes[n.ID] = nv
	}
	p.trackReplacements(nodes, sameTerm)
	s.groupPasswords(nodes)
	return nodes, waiting
}

// DescribeLoad copies a node's load and progress, which a large cluster's View takes from only some nodes at a time.
func DescribeLoad(nv *NodeView, r *Report) {
	nv.Keys, nv.MemoryBytes, nv.OpsPerSec = r.Keys, r.MemoryBytes, r.OpsPerSec
	nv.SyncBytes, nv.Operations = r.SyncBytes, r.Operations.clipped()
}

// SoleVoter returns the only voter of a two-node cluster, or "".
func SoleVoter(s *State) ring.NodeID {
	if !s.isPair() {
		return ""
	}
	return s.onlyVoter()
}

// oneIncident is the longest gap between two losses of slots that are reported as one.
const oneIncident = time.Minute

// AddLoss counts the slots that changes give up, at Unix ms now. It runs before the changes are committed, so that no
// view shows such slots as served without showing the loss.
func AddLoss(l *Loss, changes []ring.Change, now int64) {
	for _, c := range changes {
		if set, ok := c.(ring.SetSlots); ok && set.Force {
			if now-l.At > oneIncident.Milliseconds() {
				l.Slots = 0
			}
			_, lost := RangesText(set.Slots)
			l.At, l.Slots = now, min(ring.Slots, l.Slots+lost)
		}
	}
}

// StartTime returns when the process of node n started, by that node's clock. Version 0.1.0 does not record it.
func StartTime(n *ring.Node) time.Time { return time.UnixMilli(int64(n.Incarnation >> RandomBits)) }

// RandomBits is the number of random low bits in an incarnation.
const RandomBits = 20
