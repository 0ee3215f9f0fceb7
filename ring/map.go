package ring

import (
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"strings"
)

// Map is the cluster map, which assigns slots to nodes. A published Map is immutable; [Map.Apply] returns the next one.
// Use [NewMap] instead of the zero value.
type Map struct {
	Epoch     uint64     // incremented by each batch of changes; 0 before the first
	ClusterID string     // set by Form
	HashKey   HashKey    // set by Form; zero in clusters from older versions
	Nodes     []Node     // sorted by ID
	Rebalance *Rebalance // the running or most recent rebalance, or nil
	Agreed    *Agreed    // the replica count; if nil, the nodes' flags apply
	Settings  []Setting  // cluster-wide settings, sorted by name
	Catalog   Catalog    // users and function libraries
	history   changeHistory
	Slots     [Slots]Slot // the last field, so that the garbage collector does not scan it
}

// Slot is one slot's replica set, as indexes into [Map.Nodes].
type Slot struct {
	Primary      Index              // executes the slot's commands; None only before its first assignment
	Next         Index              // target of the handoff in progress, or None
	Replicas     [MaxReplicas]Index // unordered; None beyond ReplicaCount
	ReplicaCount uint8              // 0..MaxReplicas
	InSync       uint8              // bit i: Replicas[i] has every acknowledged write
	Fresh        bool               // the term began empty: data from before Epoch must not be served
	Epoch        uint64             // the primary's term: the map epoch at which it was assigned
}

var unassigned = Slot{Primary: None, Next: None, Replicas: [MaxReplicas]Index{None, None, None, None}}

// NewMap returns an empty map with epoch 0, no nodes and no assigned slots.
func NewMap() *Map {
	m := new(Map)
	for i := range m.Slots {
		m.Slots[i] = unassigned
	}
	return m
}

// IndexOf returns the index of node id in m.Nodes, or None.
func (m *Map) IndexOf(id NodeID) Index {
	i, found := m.find(id)
	if !found {
		return None
	}
	return Index(i)
}

// find returns the index of id in m.Nodes, or its insertion point.
func (m *Map) find(id NodeID) (int, bool) {
	return slices.BinarySearchFunc(m.Nodes, id, func(n Node, id NodeID) int { return strings.Compare(string(n.ID), string(id)) })
}

// Node returns the node at i, or nil if i is None or out of range.
func (m *Map) Node(i Index) *Node {
	if i < 0 || int(i) >= len(m.Nodes) {
		return nil
	}
	return &m.Nodes[i]
}

// ID returns the ID of the node at i, or "" if i is None or out of range.
func (m *Map) ID(i Index) NodeID {
	if n := m.Node(i); n != nil {
		return n.ID
	}
	return ""
}

// PrimaryOf returns the slot's primary, or nil if the slot is unassigned.
func (m *Map) PrimaryOf(slot uint16) *Node { return m.Node(m.Slots[slot].Primary) }

// MinInSync returns the lowest number of in-sync replicas of any slot.
func (m *Map) MinInSync() int {
	least := MaxReplicas
	for slot := range m.Slots {
		least = min(least, bits.OnesCount8(m.Slots[slot].InSync))
	}
	return least
}

// Members returns the nodes that are not draining, or all nodes if all are draining.
func (m *Map) Members() []Member {
	members := make([]Member, 0, len(m.Nodes))
	for _, all := range []bool{false, true} {
		for i := range m.Nodes {
			if n := &m.Nodes[i]; all || !n.Draining {
				members = append(members, Member{n.ID, n.Weight, n.Zone})
			}
		}
		if len(members) > 0 {
			break
		}
	}
	return members
}

// Count is the number of slots that a node holds in each role.
type Count struct{ Primaries, Replicas, InSync int }

// Counts returns the slot counts by node index. The caller may modify the result.
func (m *Map) Counts() []Count {
	if m.history.epoch == m.Epoch && m.history.counts != nil {
		return slices.Clone(m.history.counts)
	}
	counts := make([]Count, len(m.Nodes))
	for i := range m.Slots {
		m.Slots[i].count(counts, 1)
	}
	return counts
}

// count adds by to the counts of the slot's nodes.
func (s *Slot) count(counts []Count, by int) {
	if s.Primary != None {
		counts[s.Primary].Primaries += by
	}
	for k, r := range s.Copies() {
		counts[r].Replicas += by
		counts[r].InSync += by * int(s.InSync>>k&1)
	}
}

// Copies returns the slot's replicas. The slice aliases s.Replicas.
func (s *Slot) Copies() []Index { return s.Replicas[:s.ReplicaCount] }

// ReplicaAt returns the position of node i in s.Replicas, or -1.
func (s *Slot) ReplicaAt(i Index) int { return slices.Index(s.Copies(), i) }

// IsInSync reports whether node i is a replica of s that has every acknowledged write.
func (s *Slot) IsInSync(i Index) bool {
	at := s.ReplicaAt(i)
	return at >= 0 && s.InSync>>at&1 == 1
}

// addReplica appends an out-of-sync replica. The set must not be full or already contain i.
func (s *Slot) addReplica(i Index) {
	s.Replicas[s.ReplicaCount] = i
	s.ReplicaCount++
}

// dropReplica removes the replica at that position; the others keep their order.
func (s *Slot) dropReplica(at int) {
	copy(s.Replicas[at:], s.Replicas[at+1:])
	s.ReplicaCount--
	s.Replicas[s.ReplicaCount] = None
	below := s.InSync & (1<<at - 1)
	s.InSync = below | s.InSync>>(at+1)<<at
}

// clone returns a copy of m that may be modified until it is published.
func (m *Map) clone() *Map {
	c := new(Map)
	*c = *m
	c.Nodes = slices.Clone(m.Nodes)
	c.history = changeHistory{}
	return c
}

// ErrMap is wrapped by all errors from Map.Validate.
var ErrMap = errors.New("invalid cluster map")

// Validate checks the map's invariants. Apply and UnmarshalMap return only valid maps.
func (m *Map) Validate() error {
	if !printable(m.ClusterID, MaxClusterID) {
		return fmt.Errorf("%w: cluster id %.100q", ErrMap, m.ClusterID)
	}
	if len(m.Nodes) > MaxNodes {
		return fmt.Errorf("%w: %d nodes, at most %d", ErrMap, len(m.Nodes), MaxNodes)
	}
	for i := range m.Nodes {
		if err := m.Nodes[i].Validate(); err != nil {
			return fmt.Errorf("%w: %w", ErrMap, err)
		}
		if i > 0 && m.Nodes[i-1].ID >= m.Nodes[i].ID {
			return fmt.Errorf("%w: node %s is not sorted by ID", ErrMap, m.Nodes[i].ID.Short())
		}
	}
	for i := range m.Slots {
		if err := m.Slots[i].validate(len(m.Nodes), m.Epoch); err != nil {
			return fmt.Errorf("%w: slot %d: %w", ErrMap, i, err)
		}
	}
	if m.Rebalance != nil {
		if err := m.Rebalance.validate(m.Epoch); err != nil {
			return fmt.Errorf("%w: %w", ErrMap, err)
		}
	}
	if err := errors.Join(validateSettings(m.Settings), m.Catalog.validate(m.Epoch)); err != nil {
		return fmt.Errorf("%w: %w", ErrMap, err)
	}
	if m.Agreed != nil {
		if err := m.Agreed.validate(); err != nil {
			return fmt.Errorf("%w: %w", ErrMap, err)
		}
	}
	return nil
}

func (s *Slot) validate(nodes int, epoch uint64) error {
	known := func(i Index) bool { return i >= 0 && int(i) < nodes }
	if s.Primary == None {
		if *s != unassigned {
			return errors.New("has state but no primary")
		}
		return nil
	}
	switch {
	case !known(s.Primary):
		return fmt.Errorf("primary %d is not a known node", s.Primary)
	case s.Next != None && (!known(s.Next) || s.Next == s.Primary):
		return fmt.Errorf("handoff to %d from %d", s.Next, s.Primary)
	case s.ReplicaCount > MaxReplicas:
		return fmt.Errorf("%d replicas, at most %d", s.ReplicaCount, MaxReplicas)
	case s.InSync>>s.ReplicaCount != 0:
		return fmt.Errorf("in-sync set %#b of %d replicas", s.InSync, s.ReplicaCount)
	case s.Epoch == 0 || s.Epoch > epoch:
		return fmt.Errorf("term %d in epoch %d", s.Epoch, epoch)
	}
	for k, r := range s.Replicas {
		switch {
		case k >= int(s.ReplicaCount) && r != None:
			return fmt.Errorf("replica %d beyond the count %d", r, s.ReplicaCount)
		case k < int(s.ReplicaCount) && (!known(r) || r == s.Primary || slices.Contains(s.Replicas[:k], r)):
			return fmt.Errorf("replica %d is unknown, a duplicate, or the primary", r)
		}
	}
	return nil
}
