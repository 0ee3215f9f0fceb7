package ring

import (
	"errors"
	"fmt"
	"slices"
)

// RebalanceState is the status of a rebalance.
type RebalanceState uint8

// The states of a rebalance.
const (
	RebalanceRunning RebalanceState = iota
	RebalanceDone
	RebalanceCancelled
)

// String returns the state's name.
func (s RebalanceState) String() string {
	switch s {
	case RebalanceRunning:
		return "running"
	case RebalanceDone:
		return "done"
	case RebalanceCancelled:
		return "cancelled"
	}
	return "unknown"
}

// MaxRate bounds the rate of a rebalance in bytes per second: 1 TB, more than any network has.
const MaxRate = 1 << 40

// Rebalance is a committed rebalance plan. It is stored in the map, so that a new leader can resume it and every node
// can compute its progress. It is immutable and shared between maps.
type Rebalance struct {
	ID    uint64 // the epoch in which it began
	State RebalanceState
	Rate  int64 // bytes per second that each node may send; 0 means no limit
	Began int64 // unix ms, by the clock of the leader
	Ended int64 // unix ms; 0 while it runs

	// The planned totals and, once the rebalance has ended, the completed part.
	Slots, SlotsDone int
	Bytes, BytesDone int64 // bytes to copy between nodes

	Nodes []NodeID   // the nodes that Goals refers to, sorted
	Goals []SlotGoal // sorted by slot; nil once the rebalance has ended
}

// SlotGoal is one slot's target placement, as indexes into [Rebalance].Nodes.
type SlotGoal struct {
	Slot         uint16
	ReplicaCount uint8
	Primary      Index
	Replicas     [MaxReplicas]Index // unordered; None beyond ReplicaCount
	Bytes        int64              // bytes to copy to reach the goal
}

// Copies returns the goal's replicas. The slice aliases g.Replicas.
func (g *SlotGoal) Copies() []Index { return g.Replicas[:g.ReplicaCount] }

// Running reports whether r is in progress. r may be nil.
func (r *Rebalance) Running() bool { return r != nil && r.State == RebalanceRunning }

// StartRebalance starts a rebalance, or fails with ErrRebalance if one is running. Apply sets ID, State and the totals.
type StartRebalance struct{ Rebalance }

// EndRebalance marks the running rebalance as done or canceled. It moves no slots back.
type EndRebalance struct {
	ID        uint64
	Cancelled bool
	At        int64 // unix ms
}

// ErrRebalance means that another rebalance is running, or that the one to end is not.
var ErrRebalance = errors.New("rebalance")

func (c StartRebalance) apply(m *Map) error {
	if m.Rebalance.Running() {
		return fmt.Errorf("%w: one is already running", ErrRebalance)
	}
	r := c.Rebalance
	r.ID, r.State, r.Ended = m.Epoch, RebalanceRunning, 0
	r.Slots, r.SlotsDone, r.Bytes, r.BytesDone = len(r.Goals), 0, 0, 0
	for i := range r.Goals {
		r.Bytes += r.Goals[i].Bytes
	}
	if err := r.validate(m.Epoch); err != nil {
		return fmt.Errorf("%w: %w", ErrChange, err)
	}
	if len(r.Goals) == 0 {
		return fmt.Errorf("%w: a rebalance that moves nothing", ErrChange)
	}
	for _, id := range r.Nodes {
		if m.IndexOf(id) == None {
			return unknown(id)
		}
	}
	m.Rebalance = &r
	return nil
}

func (c EndRebalance) apply(m *Map) error {
	if !m.Rebalance.Running() || m.Rebalance.ID != c.ID {
		return fmt.Errorf("%w: none with that ID is running", ErrRebalance)
	}
	r := *m.Rebalance
	p := m.Progress()
	r.SlotsDone, r.BytesDone = p.Slots, p.Bytes
	r.State, r.Ended, r.Nodes, r.Goals = RebalanceDone, max(c.At, r.Began), nil, nil
	if c.Cancelled {
		r.State = RebalanceCancelled
	}
	m.Rebalance = &r
	return r.validate(m.Epoch)
}

func (r *Rebalance) validate(epoch uint64) error {
	switch {
	case r.ID == 0 || r.ID > epoch:
		return fmt.Errorf("rebalance %d in epoch %d", r.ID, epoch)
	case r.State > RebalanceCancelled:
		return fmt.Errorf("rebalance in state %d", r.State)
	case r.Rate < 0 || r.Rate > MaxRate:
		return fmt.Errorf("rebalance at a rate of %d bytes per second, at most %d", r.Rate, int64(MaxRate))
	case r.Began < 0 || r.Ended < 0 || r.Running() && r.Ended != 0 || !r.Running() && r.Ended < r.Began:
		return fmt.Errorf("rebalance from %d to %d", r.Began, r.Ended)
	case r.Slots < 0 || r.Slots > Slots || r.SlotsDone < 0 || r.SlotsDone > r.Slots:
		return fmt.Errorf("rebalance of %d slots, %d of them done", r.Slots, r.SlotsDone)
	case r.Bytes < 0 || r.BytesDone < 0 || r.BytesDone > r.Bytes:
		return fmt.Errorf("rebalance of %d bytes, %d of them done", r.Bytes, r.BytesDone)
	case r.Running() && len(r.Goals) != r.Slots, !r.Running() && len(r.Goals)+len(r.Nodes) > 0:
		return fmt.Errorf("rebalance of %d slots with %d goals, %v", r.Slots, len(r.Goals), r.State)
	case len(r.Nodes) > MaxNodes:
		return fmt.Errorf("rebalance among %d nodes, at most %d", len(r.Nodes), MaxNodes)
	}
	for i, id := range r.Nodes {
		if !id.Valid() || i > 0 && id <= r.Nodes[i-1] {
			return fmt.Errorf("rebalance has an invalid or unsorted node ID %.60q", string(id))
		}
	}
	bytes := int64(0)
	for i := range r.Goals {
		g := &r.Goals[i]
		if i > 0 && g.Slot <= r.Goals[i-1].Slot || g.Slot >= Slots {
			return fmt.Errorf("goal of slot %d is out of order", g.Slot)
		}
		if g.Bytes < 0 || g.Bytes > maxCost {
			return fmt.Errorf("goal of slot %d of %d bytes", g.Slot, g.Bytes)
		}
		bytes += g.Bytes
		if err := g.validate(len(r.Nodes)); err != nil {
			return fmt.Errorf("goal of slot %d: %w", g.Slot, err)
		}
	}
	if r.Running() && bytes != r.Bytes {
		return fmt.Errorf("rebalance of %d bytes, but its goals total %d", r.Bytes, bytes)
	}
	return nil
}

// maxCost limits the bytes of one goal, so that the total of 16384 goals (2^62) cannot overflow.
const maxCost = 1 << 48

func (g *SlotGoal) validate(nodes int) error {
	known := func(i Index) bool { return i >= 0 && int(i) < nodes }
	if !known(g.Primary) {
		return fmt.Errorf("primary %d is not a known node", g.Primary)
	}
	if g.ReplicaCount > MaxReplicas {
		return fmt.Errorf("%d replicas, at most %d", g.ReplicaCount, MaxReplicas)
	}
	for k, i := range g.Replicas {
		switch {
		case k >= int(g.ReplicaCount) && i != None:
			return fmt.Errorf("replica %d beyond the count %d", i, g.ReplicaCount)
		case k < int(g.ReplicaCount) && (!known(i) || i == g.Primary || slices.Contains(g.Replicas[:k], i)):
			return fmt.Errorf("replica %d is unknown, a duplicate, or the primary", i)
		}
	}
	return nil
}

// NewRebalance builds the goals for [StartRebalance] from the moves that lead to want. bytes returns a slot's size.
func NewRebalance(want *Map, moves []Move, bytes func(slot uint16) int64, rate, began int64) Rebalance {
	r := Rebalance{Rate: rate, Began: began}
	for i := range want.Nodes {
		r.Nodes = append(r.Nodes, want.Nodes[i].ID)
	}
	for i := range moves {
		m := &moves[i]
		s := &want.Slots[m.Slot]
		r.Goals = append(r.Goals, SlotGoal{
			Slot: m.Slot, Primary: s.Primary, Replicas: s.Replicas, ReplicaCount: s.ReplicaCount,
			Bytes: min(max(bytes(m.Slot), 0), maxCost/(MaxReplicas+1)) * int64(len(m.Load)),
		})
	}
	slices.SortFunc(r.Goals, func(a, b SlotGoal) int { return int(a.Slot) - int(b.Slot) })
	return r
}

// Places returns the index in m.Nodes of each of r.Nodes, or None for a removed node.
func (r *Rebalance) Places(m *Map) []Index {
	place := make([]Index, len(r.Nodes))
	for i, id := range r.Nodes {
		place[i] = m.IndexOf(id)
	}
	return place
}

// Met reports whether a slot has reached the goal, with replicas in sync and no handoff open. place comes from
// [Rebalance.Places]. The replica count or node count may have changed since planning, so the slot may have a subset of
// the goal's replicas, or extra ones, to match replicas.
func (g *SlotGoal) Met(s *Slot, place []Index, replicas int) bool {
	if s.Primary != place[g.Primary] || s.Next != None {
		return false
	}
	copies := int(g.ReplicaCount)
	complete, others := 0, int(s.ReplicaCount)
	for _, r := range g.Copies() {
		if s.ReplicaAt(place[r]) >= 0 {
			others--
		}
		if s.IsInSync(place[r]) {
			complete++
		}
	}
	return complete >= min(copies, replicas) && others <= max(0, replicas-copies)
}

// Progress is the completed part of a rebalance.
type Progress struct {
	Slots int   // slots that have reached their goal
	Bytes int64 // planned bytes to copy for the finished slots
}

// Progress returns the progress of the running or most recent rebalance, or zero if there is none.
func (m *Map) Progress() (p Progress) {
	r := m.Rebalance
	switch {
	case r == nil:
		return p
	case !r.Running():
		return Progress{r.SlotsDone, r.BytesDone}
	}
	place, replicas := r.Places(m), MaxReplicas // without a stored replica count, allow any extra replicas
	if m.Agreed != nil {
		replicas = m.Agreed.Replicas
	}
	for i := range r.Goals {
		if g := &r.Goals[i]; g.Met(&m.Slots[g.Slot], place, replicas) {
			p.Slots++
			p.Bytes += g.Bytes
		}
	}
	return p
}
