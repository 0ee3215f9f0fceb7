package node

import (
	"net"
	"strconv"

	"github.com/ringcache/ringcache/ring"
)

// The shard port.
//
// A plain client knows one address and wants to see one cache there. A cluster-aware client asks every primary for
// its keys and adds up. On their connections both send the same bytes, so only the address that they have
// connected to tells them apart. Cluster-aware clients get their addresses from CLUSTER SLOTS, SHARDS or NODES,
// which name this second port of each node. All commands are there, but what such clients add up covers this node
// alone: keys ([command.PerShard]), clients, subscribers, events and running scripts. See docs/design.md.
//
// These libraries take the addresses of the nodes from the map of the cluster, and count keys there: go-redis 9, rueidis 1, ioredis 5, node-redis 5,
// redis-py 7 and phpredis 5. None of them counts at the address that its user gave. What they send before they count is the same as from a plain client, so the
// shard port is the only thing that tells them apart. StackExchange.Redis also counts at the address that it was given: give it the shard ports.

// ListenShard is ListenTCP for the shard port.
func (s *Server) ListenShard(addr string) (net.Addr, error) { return s.group.ListenSide(addr) }

// ownSlots are the slots that this node is primary of.
func (s *Server) ownSlots() *ring.SlotSet {
	m, own := s.opt.Cluster.Map(), new(ring.SlotSet)
	self := m.IndexOf(s.opt.Self.ID)
	for slot := range m.Slots {
		if self != ring.None && m.Slots[slot].Primary == self {
			own.Add(uint16(slot))
		}
	}
	return own
}

// shardAddr is a node's address with its shard port, or "" if it has none.
func shardAddr(n *ring.Node, port int) string {
	host, _, err := net.SplitHostPort(n.Addr)
	if err != nil || port == 0 {
		return ""
	}
	return net.JoinHostPort(host, strconv.Itoa(port))
}
