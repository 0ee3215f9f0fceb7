package ring

import (
	"cmp"
	"math"
	"slices"
)

// nodeWeights holds each node's effective weights and zone.
type nodeWeights struct {
	primary []int     // 0 means no primary slots
	replica []float64 // 0 means no replicas
	zone    []int     // zone number; >= zones if no node in that zone may hold slots
	zones   int       // number of zones with a node that may hold slots
}

// newNodeWeights builds the weights of n nodes; node maps a member to its node index. Non-members get no weight and no
// zone.
//
// A standby (weight 0) gets no primaries unless all members are standbys. For replicas it counts as the smallest
// member, because its size is unknown and it may have to serve what it holds.
func newNodeWeights(n int, members []Member, node func(int) int) *nodeWeights {
	f := &nodeWeights{primary: make([]int, n), replica: make([]float64, n), zone: make([]int, n)}
	smallest := 0
	for _, m := range members {
		if m.Weight > 0 && (smallest == 0 || m.Weight < smallest) {
			smallest = m.Weight
		}
	}
	standbys := smallest > 0
	smallest = max(smallest, 1)
	number := make(map[string]int)
	for i := range f.zone {
		f.zone[i] = math.MaxInt
	}
	for i, m := range members {
		at := node(i)
		f.primary[at] = m.Weight
		if !standbys {
			f.primary[at] = 1
		}
		f.replica[at] = float64(max(m.Weight, smallest))
		z, known := number[m.Zone]
		if !known {
			z = len(number)
			number[m.Zone] = z
		}
		f.zone[at] = z
	}
	f.zones = len(number)
	return f
}

// otherZones returns the number of usable zones other than node p's.
func (nw *nodeWeights) otherZones(p int) int {
	if nw.zone[p] < nw.zones {
		return nw.zones - 1
	}
	return nw.zones
}

// quotas apportions the slots by weight. Rounding favours nodes that already hold the extra slot, to avoid moves. If
// pinned is set, a node above its share keeps all its slots, and the others share the rest.
func (nw *nodeWeights) quotas(held []int, pinned bool) []int {
	weight := slices.Clone(nw.primary)
	quota := make([]int, len(weight))
	slots := Slots
	for full := pinned; full; {
		total := 0
		for _, w := range weight {
			total += w
		}
		full = false
		for i, n := range held {
			if quota[i] == 0 && n > 0 && n*total >= slots*weight[i] {
				quota[i], weight[i], full = n, 0, true
			}
		}
		slots = Slots
		for i, w := range weight {
			if w == 0 {
				slots -= quota[i]
			}
		}
	}
	divide(quota, slots, weight, held)
	return quota
}

// divide sets the quotas of weighted nodes by the largest remainder method, favouring current holders.
func divide(quota []int, slots int, weight, held []int) {
	total := 0
	for _, w := range weight {
		total += w
	}
	if total == 0 {
		return
	}
	type remainder struct{ node, keeps, rest int }
	var remainders []remainder
	left := slots
	for i, w := range weight {
		if w == 0 {
			continue
		}
		quota[i] = slots * w / total
		left -= quota[i]
		if rest := slots * w % total; rest > 0 {
			keeps := 0
			if held[i] > quota[i] {
				keeps = 1
			}
			remainders = append(remainders, remainder{i, keeps, rest})
		}
	}
	slices.SortStableFunc(remainders, func(a, b remainder) int {
		return cmp.Or(cmp.Compare(b.keeps, a.keeps), cmp.Compare(b.rest, a.rest))
	})
	for _, o := range remainders[:left] {
		quota[o.node]++
	}
}

// replicaShares returns each node's fair number of replicas of primary p's slots, given their number and the replicas
// per slot. Shares follow the weights, with each replica in its own zone where possible.
func (nw *nodeWeights) replicaShares(p int, slots float64, copies int) []float64 {
	n := len(nw.replica)
	share, limit := make([]float64, n), make([]float64, n)
	outside := min(copies, nw.otherZones(p)) // replicas that can have their own zone
	if outside > 0 {
		weight, zoneLimit := make([]float64, nw.zones), make([]float64, nw.zones)
		for i, w := range nw.replica {
			if z := nw.zone[i]; w > 0 && z != nw.zone[p] {
				weight[z] += w
				zoneLimit[z] = slots
			}
		}
		ofZone := make([]float64, nw.zones)
		fill(ofZone, slots*float64(outside), weight, zoneLimit)
		for i, w := range nw.replica {
			if z := nw.zone[i]; w > 0 && z != nw.zone[p] {
				share[i] = ofZone[z] * w / weight[z] // at most slots, like the zone's share
			}
		}
	}
	if copies > outside {
		for i, w := range nw.replica {
			if w > 0 && i != p {
				limit[i] = slots
			}
		}
		fill(share, slots*float64(copies-outside), nw.replica, limit)
	}
	return share
}

// fill adds amount to share by weighted water-filling: what exceeds one cell's limit goes to the other cells, and what
// exceeds all limits is dropped.
func fill(share []float64, amount float64, weight, limit []float64) {
	const drop = 1e-6 // smaller amounts are rounding noise
	for amount > drop {
		open := 0.0
		for i, w := range weight {
			if share[i] < limit[i] {
				open += w
			}
		}
		if open == 0 {
			return
		}
		poured := 0.0
		for i, w := range weight {
			if capacity := limit[i] - share[i]; capacity > 0 {
				part := min(amount*w/open, capacity)
				share[i] += part
				poured += part
			}
		}
		if poured <= drop {
			return
		}
		amount -= poured
	}
}

func (nw *nodeWeights) inUnusedZone(i int, holders []Index) bool {
	for _, h := range holders {
		if nw.zone[h] == nw.zone[i] {
			return false
		}
	}
	return true
}

// zoneLeft reports whether there is a zone that none of the holders is in.
func (nw *nodeWeights) zoneLeft(holders []Index) bool {
	n := 0
	for k, h := range holders {
		if nw.zone[h] < nw.zones && nw.inUnusedZone(int(h), holders[:k]) {
			n++
		}
	}
	return n < nw.zones
}
