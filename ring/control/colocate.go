package control

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// With --auto-colocate, slots that often share transactions move to one primary through a small, ordinary rebalance.
// Usually that node already has replicas of them, so no data is copied. A large slot that would have to be copied waits
// for a manual or automatic full rebalance.

const (
	// Related slots must span primaries for colocateDelay before they move. Moves are at least colocateInterval apart.
	colocateDelay    = 2 * time.Second
	colocateInterval = 3 * time.Second
)

// maxColocateBytes is the size of the largest slot that automatic colocation copies.
const maxColocateBytes = 16 << 20

// colocator decides when to colocate slots. Only the control loop uses its fields, except busy.
type colocator struct {
	since time.Duration // Mono time since which related slots have different primaries, or 0
	last  time.Duration // Mono time of the last attempt, or 0
	busy  atomic.Bool
}

// slotPairs returns the pairs of slots that share transactions, from all nodes' reports.
func (s *State) slotPairs() (all []ring.Meeting) {
	for _, node := range s.Nodes {
		if node.Report != nil {
			all = append(all, node.Report.Meetings...)
		}
	}
	return all
}

func spansPrimaries(m *ring.Map, group []uint16) bool {
	return slices.ContainsFunc(group, func(slot uint16) bool { return m.Slots[slot].Primary != m.Slots[group[0]].Primary })
}

func (c *colocator) due(s *State) bool {
	if !s.needsColocation() {
		c.since = 0
		return false
	}
	if c.since == 0 {
		c.since = s.Now
	}
	return s.Now-c.since >= colocateDelay && (c.last == 0 || s.Now-c.last >= colocateInterval)
}

// autoColocate starts a colocation in the background if one is due.
func (l *leadership) autoColocate(s *State, spawn func(func())) {
	if !l.plane.cfg.AutoColocate || l.colocator.busy.Load() || !l.colocator.due(s) || l.plans.busy() {
		return
	}
	l.colocator.since, l.colocator.last = 0, s.Now
	l.colocator.busy.Store(true)
	spawn(func() {
		defer l.colocator.busy.Store(false)
		ctx, cancel := context.WithTimeout(l.ctx, costsTimeout)
		defer cancel()
		if err := l.beginColocation(ctx); err != nil && ctx.Err() == nil {
			l.plane.log.Warn("could not colocate slots", "err", err)
		}
	})
}

// beginColocation proposes a rebalance that colocates slots, if any need to move.
func (l *leadership) beginColocation(ctx context.Context) error {
	s := l.currentState()
	costs, known := l.costs(ctx, &s)
	want, moves, err := s.planColocation(costs, known)
	if want == nil {
		return err
	}
	begin := ring.NewRebalance(want, moves.Moves, func(slot uint16) int64 { return costs[slot].Bytes }, 0, time.Now().UnixMilli())
	if _, err := l.plane.Propose(ctx, ring.StartRebalance{Rebalance: begin}); err != nil {
		return err
	}
	l.plane.log.Info("colocating slots that share transactions", "slots", len(moves.Moves), "bytes", moves.LoadBytes)
	return nil
}

// needsColocation reports whether related slots have different primaries, in a cluster steady enough to move them.
func (s *State) needsColocation() bool {
	met := s.slotPairs()
	if len(met) == 0 || s.Map.Rebalance.Running() {
		return false
	}
	return slices.ContainsFunc(ring.Groups(met), func(group []uint16) bool { return spansPrimaries(s.Map, group) }) && s.newFacts().steady()
}

// planColocation returns a map in which related slots share a primary, and the moves that lead to it. Both are nil if
// no slot needs to move. known says that costs covers every live primary.
func (s *State) planColocation(costs *[ring.Slots]ring.Cost, known bool) (*ring.Map, *ring.MovePlan, error) {
	if !known {
		return nil, nil, errCostsUnknown
	}
	p := s.newFacts()
	want := ring.Gather(s.Map, p.colocationInput(s, costs, maxColocateBytes))
	if want == nil {
		return nil, nil, nil
	}
	moves, err := ring.Plan(s.Map, want, costs)
	if err != nil {
		return nil, nil, err
	}
	limits, _ := p.limits()
	if i := moves.Overfull(limits); i != ring.None {
		return nil, nil, fmt.Errorf("%w at node %s", errNoCapacity, s.Map.Nodes[i].Addr)
	}
	return want, moves, nil
}

// colocationInput returns the input for ring.Gather. Slots larger than maxBytes are not copied.
func (p *pass) colocationInput(s *State, costs *[ring.Slots]ring.Cost, maxBytes int64) ring.Gathering {
	return ring.Gathering{
		Groups: ring.Groups(s.slotPairs()), Most: maxBytes,
		May:   func(i ring.Index) bool { return p.placeable(i) && p.Map.Nodes[i].Weight > 0 && !p.nodes[i].demoted },
		Bytes: func(slot uint16) int64 { return costs[slot].Bytes },
	}
}
