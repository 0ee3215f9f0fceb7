package controller

import "github.com/ringcache/ringcache/ring"

// maxPasswordTag limits Report.PasswordTag, in bytes.
const maxPasswordTag = 32

// groupPasswords sets NodeView.PasswordGroup. The numbers follow the order of the map, so they reveal only which nodes
// agree. The tags stay on the leader.
func (s *State) groupPasswords(nodes map[ring.NodeID]NodeView) {
	groups := map[string]int{"none": -1}
	for i := range s.Map.Nodes {
		id := s.Map.Nodes[i].ID
		r, nv := s.Nodes[id].Report, nodes[id]
		if r == nil || r.PasswordTag == "" {
			continue
		}
		if groups[r.PasswordTag] == 0 {
			groups[r.PasswordTag] = len(groups)
		}
		nv.PasswordGroup = groups[r.PasswordTag]
		nodes[id] = nv
	}
}
