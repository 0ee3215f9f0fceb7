package node

import (
	"net"
	"strconv"

	"github.com/ringcache/ringcache/ring"
)

// The shard port.
//
// A plain client knows one address, and expects the whole cache there. A cluster-aware client queries every primary and
// sums the results. Both send the same bytes, so only the port tells them apart: CLUSTER SLOTS, SHARDS and NODES
// advertise each node's second port. It serves all commands, but whatever such clients sum covers this node only: keys
// ([command.PerShard]), clients, subscribers, events and running scripts. See docs/internals/design.md.
//
// go-redis 9, rueidis 1, ioredis 5, node-redis 5, redis-py 7 and phpredis 5 count keys only at the advertised
// addresses. StackExchange.Redis also counts at its seed address, so it must be configured with shard ports.

// ListenShard is ListenTCP for the shard port.
func (s *Server) ListenShard(addr string) (net.Addr, error) { return s.group.ListenSecondary(addr) }

func (s *Server) primarySlots() *ring.SlotSet {
	m, own := s.opt.Cluster.Map(), new(ring.SlotSet)
	self := m.IndexOf(s.opt.Self.ID)
	for slot := range m.Slots {
		if self != ring.None && m.Slots[slot].Primary == self {
			own.Add(uint16(slot))
		}
	}
	return own
}

// addrAt returns the address of another port of n, or "" if port is 0.
func addrAt(n *ring.Node, port int) string {
	host, _, err := net.SplitHostPort(n.Addr)
	if err != nil || port == 0 {
		return ""
	}
	return net.JoinHostPort(host, strconv.Itoa(port))
}
