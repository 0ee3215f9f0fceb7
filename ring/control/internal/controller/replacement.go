package controller

import (
	"net"
	"slices"

	"github.com/ringcache/ringcache/ring"
)

// A node that loses its data directory returns under a new ID, and the old ID remains a member. The leader recognizes
// a replacement in two ways:
//   - A live node has the dead node's endpoint. This suffices for an automatic removal.
//   - A new node has joined since the dead node's last contact. The dead node may still return, so it only yields its
//     vote early, and no longer blocks readiness.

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

// trackReplacements fills in Joined and ReplacedBy of the next view's nodes. sameTerm means that this leader built
// LastView; an inherited view may lack nodes that are not new.
func (s *State) trackReplacements(nodes map[ring.NodeID]NodeView, sameTerm bool) {
	for id, v := range nodes {
		was, known := s.LastView[id]
		if v.Joined = was.Joined; !known && sameTerm {
			v.Joined = s.Wall
		}
		if v.Outage.Since != 0 {
			v.ReplacedBy = was.ReplacedBy
		}
		nodes[id] = v
	}
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		dead := nodes[n.ID]
		if dead.State != StateDown || dead.ReplacedBy != "" {
			continue
		}
		if dead.ReplacedBy = s.endpointTakenBy(n); dead.ReplacedBy == "" {
			dead.ReplacedBy = s.joinedInPlaceOf(n, nodes)
		}
		if by, ok := nodes[dead.ReplacedBy]; ok {
			by.Joined = 0
			nodes[n.ID], nodes[dead.ReplacedBy] = dead, by
		}
	}
}

// joinedInPlaceOf returns a live node that has joined during the outage of dead and replaces no other node, or "".
func (s *State) joinedInPlaceOf(dead *ring.Node, nodes map[ring.NodeID]NodeView) ring.NodeID {
	for i := range s.Map.Nodes {
		n := &s.Map.Nodes[i]
		if v := nodes[n.ID]; v.Outage.Since != 0 || v.Joined < nodes[dead.ID].Outage.Since || s.hostname(n.ID) != s.hostname(dead.ID) {
			continue
		}
		if !slices.ContainsFunc(s.Map.Nodes, func(o ring.Node) bool { return o.ID != n.ID && s.endpoint(&o) == s.endpoint(n) }) {
			return n.ID
		}
	}
	return ""
}
