package controller

import (
	"net"
	"slices"

	"github.com/ringcache/ringcache/ring"
)

// A node that loses its data directory returns under a new ID, and the old ID remains a member. The leader recognizes
// a replacement in two ways:
//   - A live node has the dead node's endpoint. This suffices for an automatic removal.
//   - A new node stands idle, whether it has joined before or after the other died. The dead node may still return, so
//     it only stops counting as missing memory and for the number of voters, and no longer blocks readiness.
//
// A node is new until it replaces another, fails, or has its share of the keys. That is all that the leader remembers
// of how the nodes came about. If the mark is lost, the node merely gets its share without being asked.
//
// Rejected: counting a new node that has its share. After a scale-out, a full cache would evict for any crash at once.

// hostname returns the last hostname that a node is known to have announced, or "".
func (s *State) hostname(id ring.NodeID) string {
	if r := s.Nodes[id].Report; r != nil {
		return r.Hostname
	}
	return s.LastView[id].Hostname
}

// endpoint identifies a node across the loss of its ID. It prefers the hostname, because pods reuse IP addresses.
func (s *State) endpoint(n *ring.Node) string {
	if name := s.hostname(n.ID); name != "" {
		_, port, _ := net.SplitHostPort(n.Addr)
		return net.JoinHostPort(name, port)
	}
	return n.Addr
}

// endpointTakenBy returns the live node that has the endpoint of dead, or "". An endpoint that several live nodes
// or all members share, such as a load balancer's, identifies none of them.
func (s *State) endpointTakenBy(dead *ring.Node) (by ring.NodeID) {
	endpoint := s.endpoint(dead)
	if !slices.ContainsFunc(s.Map.Nodes, func(n ring.Node) bool { return s.endpoint(&n) != endpoint }) {
		return ""
	}
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		if s.Nodes[n.ID].Report == nil || s.StateOf(n) == StateDown || s.endpoint(n) != endpoint {
			continue
		}
		if by != "" {
			return ""
		}
		by = n.ID
	}
	return by
}

// trackReplacements fills in New, Joined and ReplacedBy of the next view's nodes. sameTerm means that this leader built
// LastView; an inherited view may lack nodes that are not new.
func (p *pass) trackReplacements(nodes map[ring.NodeID]NodeView, sameTerm bool) {
	for id, v := range nodes {
		was, known := p.LastView[id]
		if v.Joined, v.New = was.Joined, was.New && v.State != StateDown; !known && sameTerm {
			v.Joined, v.New = p.Wall, true
		}
		if v.Outage.Since != 0 {
			v.ReplacedBy = was.ReplacedBy
		}
		nodes[id] = v
	}
	for i := range p.Map.Nodes {
		n := &p.Map.Nodes[i]
		dead := nodes[n.ID]
		if dead.State != StateDown || dead.ReplacedBy != "" {
			continue
		}
		if dead.ReplacedBy = p.endpointTakenBy(n); dead.ReplacedBy == "" {
			dead.ReplacedBy = p.newInPlaceOf(n, nodes)
		}
		if by, ok := nodes[dead.ReplacedBy]; ok {
			by.Joined, by.New = 0, false
			nodes[n.ID], nodes[dead.ReplacedBy] = dead, by
		}
	}
	p.ageNewNodes(nodes)
}

// newInPlaceOf returns a live node that is new, or has joined during the outage of dead, or "".
func (s *State) newInPlaceOf(dead *ring.Node, nodes map[ring.NodeID]NodeView) ring.NodeID {
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		v := nodes[n.ID]
		if isNew := v.New || v.Joined >= nodes[dead.ID].Outage.Since; !isNew || v.Outage.Since != 0 || s.hostname(n.ID) != s.hostname(dead.ID) {
			continue
		}
		if !slices.ContainsFunc(s.Map.Nodes, func(o ring.Node) bool { return o.ID != n.ID && s.endpoint(&o) == s.endpoint(n) }) {
			return n.ID
		}
	}
	return ""
}

// ageNewNodes unmarks the new nodes that have their share. It waits while a node that they may replace is leaving or
// falling silent.
func (p *pass) ageNewNodes(nodes map[ring.NodeID]NodeView) {
	isNew := func(i ring.Index) bool { return nodes[p.Map.ID(i)].New }
	inDoubt := func(i ring.Index) bool {
		f := &p.nodes[i]
		return !isNew(i) && (f.leaving || !f.healthy && f.state != StateDown)
	}
	if !p.anyNode(isNew) || p.anyNode(inDoubt) || !p.allReported() {
		return
	}
	for i, lacks := range p.lackKeys() {
		if id := p.Map.Nodes[i].ID; !lacks && p.placeable(ring.Index(i)) {
			v := nodes[id]
			v.New = false
			nodes[id] = v
		}
	}
}
