package boot

import (
	"log/slog"
	"sync/atomic"

	"github.com/ringcache/ringcache/ring"
)

// names replaces the ids of nodes in log lines by their addresses, which people know. The source names nodes by their ids
// everywhere, because addresses change.
type names struct {
	current atomic.Pointer[func() *ring.Map] // nil until this node has a control plane
}

// follow takes the names from the map that current returns at the time of each line.
func (n *names) follow(current func() *ring.Map) { n.current.Store(&current) }

// replace has the form of slog.HandlerOptions.ReplaceAttr.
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

// nameIn is the address of a node in m, or the id if m does not have the node. A node that has lost its directory comes
// back as a new one at the same address. While m has both, the beginning of the id tells them apart.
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
