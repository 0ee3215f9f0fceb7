package ring

import (
	"cmp"
	"slices"
)

// A transaction across several primaries costs several round trips, and a local one costs none. So slots that often
// share transactions are colocated on one primary.

// Meeting is the rate at which two slots occur in the same transaction, script or multi-key command.
type Meeting struct {
	A      uint16  `json:"a"`
	B      uint16  `json:"b"`
	PerSec float64 `json:"per_sec"`
}

const (
	// minPairRate is the lowest rate per second that is worth moving a slot for.
	minPairRate = 10
	// minPairFraction is the part of a slot's cross-slot traffic that a pair must account for. Random transfers between
	// a thousand accounts gain nothing from colocating a few.
	minPairFraction = 0.1
	// maxGroupSize keeps one node from attracting all the load.
	maxGroupSize = 64
)

// Groups returns the groups of slots to colocate, merging the most frequent pairs first. Each group is sorted, and the
// groups are ordered by their first slot.
func Groups(meetings []Meeting) [][]uint16 {
	all := map[uint16]float64{} // total rate per slot
	sums := map[[2]uint16]float64{}
	for _, m := range meetings {
		if m.A == m.B || m.A >= Slots || m.B >= Slots || !(m.PerSec > 0) {
			continue
		}
		sums[[2]uint16{min(m.A, m.B), max(m.A, m.B)}] += m.PerSec
		all[m.A] += m.PerSec
		all[m.B] += m.PerSec
	}
	var pairs []Meeting
	for pair, often := range sums {
		if often >= minPairRate && often >= minPairFraction*min(all[pair[0]], all[pair[1]]) {
			pairs = append(pairs, Meeting{pair[0], pair[1], often})
		}
	}
	slices.SortFunc(pairs, func(x, y Meeting) int {
		return cmp.Or(cmp.Compare(y.PerSec, x.PerSec), cmp.Compare(x.A, y.A), cmp.Compare(x.B, y.B))
	})
	of := map[uint16][]uint16{} // the group of each slot
	for _, p := range pairs {
		for _, slot := range [2]uint16{p.A, p.B} {
			if of[slot] == nil {
				of[slot] = []uint16{slot}
			}
		}
		a, b := of[p.A], of[p.B]
		if slices.Contains(a, p.B) || len(a)+len(b) > maxGroupSize {
			continue
		}
		joined := slices.Concat(a, b)
		slices.Sort(joined)
		for _, slot := range joined {
			of[slot] = joined
		}
	}
	var groups [][]uint16
	for slot, group := range of {
		if len(group) > 1 && group[0] == slot {
			groups = append(groups, group)
		}
	}
	slices.SortFunc(groups, func(x, y []uint16) int { return cmp.Compare(x[0], y[0]) })
	return groups
}

// Gathering is the input for colocating slots with [Gather].
type Gathering struct {
	Groups [][]uint16
	May    func(Index) bool        // the node may get slots
	Bytes  func(slot uint16) int64 // the slot's size
	// Most is the size in bytes of the largest slot that may move to a node without an in-sync replica.
	Most int64
	// Domains is optional. Without it, only zones count.
	Domains *Domains
}

func (g *Gathering) defaultDomains(m *Map) {
	if g.Domains == nil {
		g.Domains = NewDomains(m.Nodes, nil, func(i Index) bool { return !m.Nodes[i].Draining })
	}
}

// Gather returns a map in which each group shares one primary as far as possible, or nil if nothing needs to move. It
// picks the primary that needs the least data copied, and preserves each slot's replica count.
func Gather(cur *Map, g Gathering) *Map {
	g.defaultDomains(cur)
	var want *Map
	for _, group := range g.Groups {
		to := g.bestPrimary(cur, group)
		if to == None {
			continue
		}
		for _, slot := range group {
			if s := &cur.Slots[slot]; s.Primary == to || !g.fits(s, slot, to) {
				continue
			}
			if want == nil {
				want = cur.clone()
			}
			want.setPrimary(slot, to, g.Domains)
		}
	}
	return want
}

// fits reports whether node to can become the slot's primary.
func (g *Gathering) fits(s *Slot, slot uint16, to Index) bool {
	return s.Primary == to || s.Primary != None && s.Next == None && (s.IsInSync(to) || g.Bytes(slot) <= g.Most)
}

// bestPrimary returns the node that can take the most slots of a group, or None. Ties go to the fewest bytes copied,
// and then to the most slots already served.
func (g *Gathering) bestPrimary(m *Map, group []uint16) Index {
	type score struct {
		fits, has int
		sent      int64
	}
	primary, best := None, score{}
	for i := range m.Nodes {
		to := Index(i)
		if !g.May(to) {
			continue
		}
		w := score{}
		for _, slot := range group {
			s := &m.Slots[slot]
			if !g.fits(s, slot, to) {
				continue
			}
			w.fits++
			switch {
			case s.Primary == to:
				w.has++
			case !s.IsInSync(to):
				w.sent += g.Bytes(slot) + 1 // even an empty slot has a cost
			}
		}
		if cmp.Or(cmp.Compare(w.fits, best.fits), cmp.Compare(best.sent, w.sent), cmp.Compare(w.has, best.has)) > 0 {
			primary, best = to, w
		}
	}
	return primary
}

// setPrimary makes to the slot's primary. If it was no replica, it displaces a holder: preferably one on its machine,
// and then one in its zone.
func (m *Map) setPrimary(slot uint16, to Index, d *Domains) {
	s := &m.Slots[slot]
	holders := append([]Index{s.Primary}, s.Copies()...)
	at := slices.Index(holders, to)
	if at < 0 {
		at = len(holders) - 1
		if nearest := d.Overlap(to, holders...); nearest == SameMachine || nearest == SameZone && m.Nodes[to].Zone != "" {
			at = slices.IndexFunc(holders, func(i Index) bool { return d.Overlap(to, i) == nearest })
		}
	}
	s.Primary, s.Replicas, s.ReplicaCount, s.InSync = to, unassigned.Replicas, 0, 0
	for _, i := range slices.Delete(holders, at, at+1) {
		s.addReplica(i)
	}
}

// Keep modifies want so that groups that are already colocated in cur do not move, except for slots whose copies
// want moves apart.
func Keep(cur, want *Map, g Gathering) {
	g.defaultDomains(cur)
	for _, group := range g.Groups {
		at := cur.Slots[group[0]].Primary
		if at == None || slices.ContainsFunc(group, func(slot uint16) bool { return cur.Slots[slot].Primary != at }) {
			continue
		}
		for _, slot := range group {
			is, to := &cur.Slots[slot], &want.Slots[slot]
			if g.Domains.Crowded(is, MaxReplicas) > g.Domains.Crowded(to, MaxReplicas) {
				continue
			}
			if g.May(at) && is.ReplicaCount == to.ReplicaCount && !slices.ContainsFunc(is.Copies(), func(i Index) bool { return !g.May(i) }) {
				to.Primary, to.Replicas, to.InSync = at, is.Replicas, is.InSync
			}
		}
	}
}
