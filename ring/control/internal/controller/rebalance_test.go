package controller

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/ring"
)

// startRebalance starts a rebalance. to lists each slot's target nodes, primary first.
func (s *sim) startRebalance(to map[int][]ring.Index) error {
	r := ring.Rebalance{Began: s.Wall}
	for i := range s.Map.Nodes {
		r.Nodes = append(r.Nodes, s.Map.Nodes[i].ID)
	}
	for slot := range ring.Slots {
		holders := to[slot]
		if len(holders) == 0 {
			continue
		}
		g := ring.SlotGoal{Slot: uint16(slot), Primary: holders[0], Bytes: 1, ReplicaCount: uint8(len(holders) - 1)}
		for k := range g.Replicas {
			g.Replicas[k] = ring.None
		}
		copy(g.Replicas[:], holders[1:])
		r.Goals = append(r.Goals, g)
	}
	return s.apply(ring.StartRebalance{Rebalance: r})
}

// shuffle starts a rebalance of random slots to random nodes, regardless of their health.
func (s *sim) shuffle() error {
	rnd := rand.New(rand.NewPCG(uint64(s.writes), s.Map.Epoch))
	copies := min(s.Replicas, len(s.nodes)-1)
	to := map[int][]ring.Index{}
	for _, slot := range simSlots {
		if rnd.IntN(4) == 0 {
			continue
		}
		holders := make([]ring.Index, 0, len(s.nodes))
		for _, i := range rnd.Perm(len(s.nodes))[:copies+1] {
			holders = append(holders, ring.Index(i))
		}
		to[int(slot)] = holders
	}
	if len(to) == 0 || s.Map.Rebalance.Running() {
		return nil
	}
	return s.startRebalance(to)
}

// cancel ends the rebalance, if one runs.
func (s *sim) cancel() error {
	if !s.Map.Rebalance.Running() {
		return nil
	}
	return s.apply(ring.EndRebalance{ID: s.Map.Rebalance.ID, Cancelled: true, At: s.Wall})
}

// rebalance starts a rebalance from goals such as 0-9=b:ac.
func (s *sim) rebalance(args []string) error {
	to := map[int][]ring.Index{}
	for _, a := range args {
		slots, where, _ := strings.Cut(a, "=")
		n, copies, _ := strings.Cut(where, ":")
		ranges, err := parseRanges(slots)
		if err != nil {
			return err
		}
		for slot := int(ranges[0].Start); slot <= int(ranges[0].End); slot++ {
			to[slot] = []ring.Index{s.node(n)}
			for _, c := range copies {
				to[slot] = append(to[slot], s.node(string(c)))
			}
		}
	}
	return s.startRebalance(to)
}

// checkReplicas checks that a proposed drop leaves min(Replicas, MaxReplicas-1) in-sync replicas or, when dropping from
// a draining node, as many as other nodes can hold. A replica marked behind in the same step may always go.
func (s *sim) checkReplicas(set *ring.SetSlots) error {
	for _, r := range set.Slots {
		for i := int(r.Start); i <= int(r.End); i++ {
			e, dropped, complete, needed := &s.Map.Slots[i], 0, 0, min(s.Replicas, ring.MaxReplicas-1)
			for _, c := range e.Copies() {
				if e.IsInSync(c) {
					complete++
				}
			}
			for _, id := range set.Drop {
				if c := s.Map.IndexOf(id); e.IsInSync(c) && set.Primary == "" && !slices.Contains(set.OutOfSync, id) {
					dropped++
					if s.Map.Nodes[c].Draining {
						needed = min(needed, s.eligibleNodes(e.Primary))
					}
				}
			}
			if dropped > 0 && complete-dropped < needed {
				return fmt.Errorf("%v: slot %d has %d in-sync replicas, and %d of them are dropped: %s", s.Now, i, complete, dropped, showSlot(s.Map, i))
			}
		}
	}
	return nil
}

// eligibleNodes counts the nodes other than primary that are not draining, leaving or absent.
func (s *sim) eligibleNodes(primary ring.Index) (n int) {
	for i := range s.Map.Nodes {
		l := s.Nodes[s.Map.Nodes[i].ID]
		heard, leaves := max(l.LastRequest, s.LeaderSince), s.nodes[s.Map.Nodes[i].ID].leaving || l.Report != nil && l.Report.Leaving
		if ring.Index(i) != primary && !s.Map.Nodes[i].Draining && !leaves && s.Now-heard <= briefSilence*s.NodeTimeout {
			n++
		}
	}
	return n
}
