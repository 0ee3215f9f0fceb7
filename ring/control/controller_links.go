package control

import "github.com/ringcache/ringcache/ring"

// cut reports whether the link between two nodes is cut, in either direction.
func (p *pass) cut(_, _ ring.Index) bool { return false }

// answers reports whether the node answers the probes of any fresh node, even if only by rejecting its certificate.
func (s *State) answers(ring.NodeID) bool { return false }
