package controller

import (
	"cmp"
	"maps"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// simStream is what a primary knows about a peer that may be its replica.
type simStream struct {
	heard    time.Duration // the last contact
	current  time.Duration // when the peer last had the primary's map
	attached uint64        // the peer has verified the slots whose terms began up to this epoch
	missed   bool          // the peer has not acknowledged a write
}

func (x *simNode) streamTo(o *simNode) *simStream {
	if x.streams[o] == nil {
		x.streams[o] = new(simStream)
	}
	return x.streams[o]
}

// responds reports whether o acknowledges n's stream.
func (s *sim) responds(o, n *simNode) bool { return o.writable() && s.dials(n, o) }

// follows reports whether x's own map makes it a replica of n's slot, in n's term.
func (x *simNode) follows(n *simNode, slot uint16) bool {
	if x.m == n.m {
		return true
	}
	e := &x.m.Slots[slot]
	return x.m.ID(e.Primary) == n.id && e.Epoch == n.m.Slots[slot].Epoch && simLists(e, x.m.IndexOf(x.id))
}

// replicates reports whether x is an up-to-date replica of n's slot.
func (x *simNode) replicates(n *simNode, slot uint16) bool {
	return x.data[slot] == n.data[slot] && x.follows(n, slot)
}

// awaited returns the replicas for which n's replies wait.
func (s *sim) awaited(n *simNode, slot uint16) (replicas []*simNode) {
	e := &n.m.Slots[slot]
	for _, r := range e.Copies() {
		if id := n.m.ID(r); e.IsInSync(r) || n.claims[id].Has(slot) {
			replicas = append(replicas, s.nodes[id])
		}
	}
	return replicas
}

// work makes n contact its peers, and execute one write on each slot that it serves.
func (s *sim) work(n *simNode) {
	for _, o := range s.nodes {
		if o == n || !s.dials(n, o) {
			continue
		}
		stream := n.streamTo(o)
		stream.heard, n.links[o.id] = s.Now, o.inc
		if o.writable() {
			stream.attached, stream.missed = min(n.m.Epoch, o.m.Epoch), false
		}
		if o.m.Epoch >= n.m.Epoch {
			stream.current = s.Now
		}
	}
	if !n.writable() {
		clear(n.waits)
		return
	}
	n.applyMap()
	self := n.m.IndexOf(n.id)
	for _, slot := range s.slots {
		if e := &n.m.Slots[slot]; e.Primary != self || n.lease <= s.Now || e.Next != ring.None {
			delete(n.waits, slot)
		} else if !s.idle || n.waits[slot] > 0 {
			s.write(n, slot)
		}
	}
}

// write executes and replicates a write. While the clients are idle, it only releases the reply to an earlier one.
func (s *sim) write(n *simNode, slot uint16) {
	all, attaching, copies := true, false, []*simNode{n}
	for _, o := range s.awaited(n, slot) {
		responds, current := s.responds(o, n), o.replicates(n, slot)
		if current && o.writable() && s.sends(n, o) {
			copies = append(copies, o) // even if the acknowledgement is lost
		}
		all, attaching = all && responds && current, attaching || responds && !o.follows(n, slot)
		if !responds && !s.idle {
			n.streamTo(o).missed = true
		}
	}
	if !s.idle && !attaching {
		s.writes++
		s.terms = append(s.terms, n.m.Slots[slot].Epoch)
		for _, o := range copies {
			o.put(slot, s.writes)
		}
	}
	if all {
		s.acked[slot] = n.data[slot]
		delete(n.waits, slot)
	} else if n.waits[slot] == 0 {
		n.waits[slot] = s.Now
	}
}

// simReplica is a peer's part of a report that is being built.
type simReplica struct {
	node *simNode
	simStream
	responds       bool
	admitted       bool // the map has its process; tracked only under memory limits, where early syncs matter
	lagging        bool // silent for too long, or refusing the stream
	lacksMap       bool // has had an outdated map for too long
	unconfirmed    bool
	synced, behind SlotSet
}

// reportReplicas fills in what n reports about its replicas and handoffs.
func (s *sim) reportReplicas(n *simNode, r *Report) {
	peers, timeout := make([]simReplica, len(n.m.Nodes)), cmp.Or(s.replicaTimeout, s.NodeTimeout)
	for i := range peers {
		p, o := &peers[i], s.nodes[n.m.Nodes[i].ID]
		p.node, p.simStream, p.responds = o, *n.streamTo(o), s.responds(o, n)
		p.admitted = o.inc == n.m.Nodes[i].Incarnation || n.limit == 0
		p.lagging = !p.responds && (s.Now-p.heard > timeout || s.dials(n, o))
		p.lacksMap = s.Now-p.current > timeout
	}
	for _, slot := range n.primarySlots() {
		e, written := &n.m.Slots[slot], n.data[slot] > 0
		if written {
			r.Keys++
		}
		switch {
		case e.Next == ring.None:
		case !written, e.IsInSync(e.Next) && peers[e.Next].node.replicates(n, slot):
			r.Released.Add(slot)
		default:
			r.Refused.Add(slot)
		}
		for k, c := range e.Copies() {
			switch p := &peers[c]; {
			case e.InSync>>k&1 == 1:
				p.judge(n, slot)
			case p.responds && p.admitted && p.node.follows(n, slot) && (!written || s.Now >= s.syncBlockedUntil):
				p.node.put(slot, n.data[slot])
				p.synced.Add(slot)
			}
		}
	}
	n.claims, r.Unconfirmed, r.Backlogs = maps.Clone(n.claims), map[ring.NodeID]bool{}, map[ring.NodeID]bool{}
	for i := range peers {
		p, id := &peers[i], peers[i].node.id
		if len(p.synced) > 0 {
			r.Synced[id], n.claims[id] = p.synced, union(n.claims[id], p.synced)
		}
		if len(p.behind) > 0 {
			r.Behind[id] = p.behind
		}
		if p.node.offer != nil && n.level >= feature.PartialFailures {
			r.Backlogs[id] = true
		}
		if p.unconfirmed && max(n.level, n.view.Level) >= feature.PartialFailures {
			r.Unconfirmed[id] = true
		}
	}
}

// judge decides whether an in-sync replica of n's slot is behind or unconfirmed.
func (p *simReplica) judge(n *simNode, slot uint16) {
	behind, unverified := false, n.m.Slots[slot].Epoch > p.attached
	switch {
	case p.lagging:
		behind = p.missed || unverified || n.view.Level < feature.PartialFailures
	case !p.responds:
	case p.node.follows(n, slot):
		behind = p.node.data[slot] != n.data[slot]
	default:
		behind, unverified = p.lacksMap, true
	}
	if behind {
		p.behind.Add(slot)
	}
	p.unconfirmed = p.unconfirmed || p.lagging || behind || unverified
}
