package ring

import (
	"errors"
	"fmt"
	"slices"
)

// A Change is one of [Form], [AddNode], [UpdateNode], [RemoveNode], [SetDraining], [SetSlots], [SetAgreed],
// [SetSetting], [UpdateSection], [StartRebalance] and [EndRebalance]. Changes name nodes by ID, because an Index is
// valid for one map only. They are deltas, so that unrelated decisions do not undo each other.
type Change interface {
	// apply modifies m, an unpublished map that already has its new epoch. After an error m must be discarded.
	apply(m *Map) error
	// encode appends the change without its tag.
	encode(e *encoder)
	tag() tag
}

// Errors returned by Map.Apply, along with [ErrNode] and [ErrRebalance].
var (
	ErrStale  = errors.New("the cluster map changed concurrently")  // compare-and-set failed
	ErrInUse  = errors.New("the node still holds slots")            // from RemoveNode
	ErrUnsafe = errors.New("the new primary may be missing writes") // from SetSlots without Force
	ErrChange = errors.New("invalid cluster map change")            // bad node or slots, or over a limit
	ErrForm   = errors.New("the cluster has already been formed")   // from a second Form
)

// Form sets a new cluster's ID and hash key. It can be applied only once.
type Form struct {
	ClusterID string
	HashKey   HashKey // chosen by the bootstrapping node; zero in entries from older versions
}

// AddNode adds a node without slots. Its ID must be new.
type AddNode struct{ Node Node }

// UpdateNode replaces all of a node's fields except ID and Draining. Incarnation 0 keeps the current one, and a lower
// one fails with ErrStale. A batch that raises the incarnation must also reassign the node's slots and take its
// replicas out of sync, because the node has lost its data.
type UpdateNode struct {
	ID     NodeID
	Addr   string
	Bus    string
	Weight int
	Zone   string

	Incarnation uint64
}

// RemoveNode removes a node from the map. It is refused while a slot names the node as primary, replica or target of a
// handoff.
type RemoveNode struct{ ID NodeID }

// SetDraining sets or clears [Node].Draining.
type SetDraining struct {
	ID       NodeID
	Draining bool
}

// SlotRange is the slots Start to End, both included.
type SlotRange struct{ Start, End uint16 }

// Ranges converts a set to the sorted, merged ranges that [SetSlots] takes.
func Ranges(set *SlotSet) (ranges []SlotRange) {
	for slot := range set.All() {
		if n := len(ranges); n > 0 && ranges[n-1].End+1 == slot {
			ranges[n-1].End = slot
		} else {
			ranges = append(ranges, SlotRange{slot, slot})
		}
	}
	return ranges
}

// SetSlots applies the same change to the replica sets of several slots.
//
// From and Term form a compare-and-set: unless every slot matches, the batch fails with ErrStale. So a decision based
// on an outdated map is harmless. The other fields apply in declaration order. Add and Drop are idempotent.
type SetSlots struct {
	Slots []SlotRange // ascending, not overlapping
	From  NodeID      // expected primary; "" for unassigned slots
	Term  uint64      // expected [Slot].Epoch; 0 matches any

	Drop []NodeID // replicas to remove

	// Primary, if set, is promoted. That starts a new term, even if it equals From, and ends any handoff. The old
	// primary becomes a replica only if Add lists it. Unless Force is set or the slot is unassigned, a new primary must
	// be in sync or the handoff target; otherwise the error is ErrUnsafe.
	Primary NodeID
	// Force allows a promotion that loses data. With Force, or a new primary that was not in sync and may have partial
	// data, the term starts empty ([Slot].Fresh). So only empty slots may be handed off to such a node.
	Force bool

	Next      NodeID // if set, starts a handoff to this node
	ClearNext bool   // cancels the handoff

	Add       []NodeID // new replicas, initially out of sync
	OutOfSync []NodeID // replicas to remove from the in-sync set
	InSync    []NodeID // replicas to add to the in-sync set
}

// Apply returns a new map, one epoch later, with the changes applied atomically and in order. It is deterministic and
// never modifies m.
func (m *Map) Apply(changes ...Change) (*Map, error) {
	if len(changes) == 0 {
		return nil, fmt.Errorf("%w: empty batch", ErrChange)
	}
	next := m.clone()
	next.Epoch++
	next.history = m.nextHistory()
	for _, c := range changes {
		if err := c.apply(next); err != nil {
			return nil, err
		}
	}
	if next.history.counts == nil {
		next.history.counts = next.Counts()
	}
	return next, nil
}

func (c Form) apply(m *Map) error {
	if m.ClusterID != "" {
		return fmt.Errorf("%w: %s", ErrForm, m.ClusterID)
	}
	if c.ClusterID == "" || !printable(c.ClusterID, MaxClusterID) {
		return fmt.Errorf("%w: cluster id %.100q", ErrChange, c.ClusterID)
	}
	m.ClusterID, m.HashKey = c.ClusterID, c.HashKey
	m.history.invalidate()
	return nil
}

func (c AddNode) apply(m *Map) error {
	if err := c.Node.Validate(); err != nil {
		return err
	}
	at, found := m.find(c.Node.ID)
	if found {
		return fmt.Errorf("%w: node %s is already a member", ErrChange, c.Node.ID.Short())
	}
	if len(m.Nodes) == MaxNodes {
		return fmt.Errorf("%w: the limit of %d nodes is reached", ErrChange, MaxNodes)
	}
	m.Nodes = slices.Insert(m.Nodes, at, c.Node)
	m.renumber(func(i Index) Index {
		if i >= Index(at) {
			return i + 1
		}
		return i
	})
	return nil
}

func (c UpdateNode) apply(m *Map) error {
	n := m.Node(m.IndexOf(c.ID))
	if n == nil {
		return unknown(c.ID)
	}
	m.history.invalidate()
	if c.Incarnation != 0 {
		if c.Incarnation < n.Incarnation {
			return fmt.Errorf("%w: node %s has incarnation %d, not %d", ErrStale, c.ID.Short(), n.Incarnation, c.Incarnation)
		}
		n.Incarnation = c.Incarnation
	}
	n.Addr, n.Bus, n.Weight, n.Zone = c.Addr, c.Bus, c.Weight, c.Zone
	return n.Validate()
}

func (c RemoveNode) apply(m *Map) error {
	at := m.IndexOf(c.ID)
	if at == None {
		return unknown(c.ID)
	}
	for i := range m.Slots {
		if s := &m.Slots[i]; s.Primary == at || s.Next == at || s.ReplicaAt(at) >= 0 {
			return fmt.Errorf("%w: %s, slot %d", ErrInUse, c.ID.Short(), i)
		}
	}
	m.Nodes = slices.Delete(m.Nodes, int(at), int(at)+1)
	m.renumber(func(i Index) Index {
		if i > at {
			return i - 1
		}
		return i
	})
	return nil
}

func (c SetDraining) apply(m *Map) error {
	n := m.Node(m.IndexOf(c.ID))
	if n == nil {
		return unknown(c.ID)
	}
	n.Draining = c.Draining
	m.history.invalidate()
	return nil
}

// renumber rewrites every Index after m.Nodes has shifted. to must map None to None.
func (m *Map) renumber(to func(Index) Index) {
	m.history.counts = nil
	m.history.invalidate()
	for i := range m.Slots {
		s := &m.Slots[i]
		s.Primary, s.Next = to(s.Primary), to(s.Next)
		for k := range s.Copies() {
			s.Replicas[k] = to(s.Replicas[k])
		}
	}
}

func unknown(id NodeID) error { return fmt.Errorf("%w: unknown node %.60q", ErrChange, string(id)) }
