package boot

import (
	"log/slog"
	"sync/atomic"

	"github.com/ringcache/ringcache/ring"
)

// names replaces node IDs in log lines with addresses, which operators recognize. The code uses IDs, which are stable.
type names struct {
	current atomic.Pointer[func() *ring.Map] // nil until this node has a control plane
}

// follow sets the function that supplies the current cluster map.
func (n *names) follow(current func() *ring.Map) { n.current.Store(&current) }

// replace substitutes a node's address for an attribute value that is its ID.
func (n *names) replace(_ []string, a slog.Attr) slog.Attr {
	var id ring.NodeID
	switch a.Value.Kind() {
	case slog.KindString:
		id = ring.NodeID(a.Value.String())
	case slog.KindAny:
		id, _ = a.Value.Any().(ring.NodeID)
	}
	if current := n.current.Load(); current != nil && id.Valid() {
		a.Value = slog.StringValue(nameIn((*current)(), id))
	}
	return a
}

// nameIn returns a node's address, or its ID if it is not in m. A node that lost its data directory rejoins with a new
// ID at the same address. While m has both, the short ID is appended to tell them apart.
func nameIn(m *ring.Map, id ring.NodeID) string {
	if m == nil || m.IndexOf(id) < 0 {
		return string(id)
	}
	name := m.Node(m.IndexOf(id)).Addr
	for i := range m.Nodes {
		if other := &m.Nodes[i]; other.Addr == name && other.ID != id {
			return name + " (" + id.Short() + ")"
		}
	}
	return name
}
