package ring

import "fmt"

// slotStep is a SetSlots with its node IDs resolved to indexes, once for all slots.
type slotStep struct {
	*SetSlots
	from, primary, next          Index
	drop, add, outOfSync, inSync []Index
}

func (c SetSlots) apply(m *Map) error {
	step, err := c.resolve(m)
	if err != nil {
		return err
	}
	if len(c.Slots) == 0 {
		return fmt.Errorf("%w: no slots", ErrChange)
	}
	if err := checkRanges(c.Slots); err != nil {
		return err
	}
	for _, r := range c.Slots {
		for slot := int(r.Start); slot <= int(r.End); slot++ {
			s := &m.Slots[slot]
			m.history.count(s, -1)
			if err := step.run(s, m.Epoch); err != nil {
				return fmt.Errorf("%w (slot %d)", err, slot)
			}
			m.history.count(s, 1)
			m.history.markChanged(uint16(slot))
		}
	}
	return nil
}

// checkRanges returns an error if ranges are unsorted, overlapping or out of bounds.
func checkRanges(ranges []SlotRange) error {
	after := 0
	for _, r := range ranges {
		if int(r.Start) < after || r.End < r.Start || r.End >= Slots {
			return fmt.Errorf("%w: slots %d-%d are out of range or order", ErrChange, r.Start, r.End)
		}
		after = int(r.End) + 1
	}
	return nil
}

func (c *SetSlots) resolve(m *Map) (*slotStep, error) {
	var bad error
	one := func(id NodeID) Index {
		if id == "" {
			return None
		}
		i := m.IndexOf(id)
		if i == None && bad == nil {
			bad = unknown(id)
		}
		return i
	}
	many := func(ids []NodeID) []Index {
		if len(ids) == 0 {
			return nil
		}
		list := make([]Index, len(ids))
		for k, id := range ids {
			if id == "" && bad == nil {
				bad = unknown(id)
			}
			list[k] = one(id)
		}
		return list
	}
	step := &slotStep{
		SetSlots: c, from: one(c.From), primary: one(c.Primary), next: one(c.Next),
		drop: many(c.Drop), add: many(c.Add), outOfSync: many(c.OutOfSync), inSync: many(c.InSync),
	}
	return step, bad
}

// run applies the step to one slot. epoch is that of the new map.
func (c *slotStep) run(s *Slot, epoch uint64) error {
	if s.Primary != c.from || c.Term != 0 && s.Epoch != c.Term {
		return fmt.Errorf("%w: the primary is node %d in term %d", ErrStale, s.Primary, s.Epoch)
	}
	for _, i := range c.drop {
		if at := s.ReplicaAt(i); at >= 0 {
			// Promoting what is dropped in the same step is a contradiction that the check below would miss.
			if i == c.primary {
				return fmt.Errorf("%w: the same node is dropped and promoted", ErrChange)
			}
			s.dropReplica(at)
		}
	}
	if c.primary != None {
		if err := c.promote(s, epoch); err != nil {
			return err
		}
	}
	if s.Primary == None {
		return fmt.Errorf("%w: the slot has no primary", ErrChange)
	}
	if c.ClearNext {
		s.Next = None
	}
	if c.next != None {
		if c.next == s.Primary {
			return fmt.Errorf("%w: handoff from a node to itself", ErrChange)
		}
		s.Next = c.next
	}
	return c.updateReplicas(s)
}

func (c *slotStep) promote(s *Slot, epoch uint64) error {
	knows := s.Primary == None || s.Primary == c.primary || s.IsInSync(c.primary) // the new primary has all the data
	safe := knows || s.Next == c.primary
	if !safe && !c.Force {
		return fmt.Errorf("%w: it is neither in sync nor the target of a handoff", ErrUnsafe)
	}
	if at := s.ReplicaAt(c.primary); at >= 0 {
		s.dropReplica(at)
	}
	s.Primary, s.Next, s.Epoch, s.Fresh = c.primary, None, epoch, c.Force || !knows
	if s.Fresh {
		s.InSync = 0 // the replicas hold data that is now discarded
	}
	return nil
}

func (c *slotStep) updateReplicas(s *Slot) error {
	for _, i := range c.add {
		switch {
		case i == s.Primary:
			return fmt.Errorf("%w: a primary cannot be its own replica", ErrChange)
		case s.ReplicaAt(i) >= 0:
		case s.ReplicaCount == MaxReplicas:
			return fmt.Errorf("%w: the limit of %d replicas is reached", ErrChange, MaxReplicas)
		default:
			s.addReplica(i)
		}
	}
	for _, i := range c.outOfSync {
		if at := s.ReplicaAt(i); at >= 0 {
			s.InSync &^= 1 << at
		}
	}
	for _, i := range c.inSync {
		at := s.ReplicaAt(i)
		if at < 0 {
			return fmt.Errorf("%w: node %d is marked in sync but is not a replica", ErrChange, i)
		}
		s.InSync |= 1 << at
	}
	return nil
}
