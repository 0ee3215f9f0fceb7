package ring

import (
	"cmp"
	"slices"
)

// nodeWeights holds each node's effective weights.
type nodeWeights struct {
	primary []int     // 0 means no primary slots
	replica []float64 // 0 means no replicas
}

// newNodeWeights builds the weights of n nodes; node maps a member to its node index. Non-members get no weight.
//
// A standby (weight 0) gets no primaries unless all members are standbys. For replicas it counts as the smallest
// member, because its size is unknown and it may have to serve what it holds.
func newNodeWeights(n int, members []Member, node func(int) int) *nodeWeights {
	f := &nodeWeights{primary: make([]int, n), replica: make([]float64, n)}
	smallest := 0
	for _, m := range members {
		if m.Weight > 0 && (smallest == 0 || m.Weight < smallest) {
			smallest = m.Weight
		}
	}
	standbys := smallest > 0
	smallest = max(smallest, 1)
	for i, m := range members {
		at := node(i)
		f.primary[at] = m.Weight
		if !standbys {
			f.primary[at] = 1
		}
		f.replica[at] = float64(max(m.Weight, smallest))
	}
	return f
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

// replicaShares returns each node's fair number of replicas of node 0's slots, given their number and the replicas per
// slot. Shares follow the weights, with each replica in its own domain of the widest level that has one left.
func replicaShares(weight []float64, levels []*partition, slots float64, copies int) []float64 {
	share, placed := make([]float64, len(weight)), 0
	for _, level := range levels {
		if apart := min(copies, level.besides(0)); apart > placed {
			fillDomains(share, slots*float64(apart-placed), weight, level, slots)
			placed = apart
		}
	}
	if copies > placed {
		limit := make([]float64, len(weight))
		for i, w := range weight {
			if w > 0 {
				limit[i] = slots
			}
		}
		fill(share, slots*float64(copies-placed), weight, limit)
	}
	return share
}

// fillDomains is like fill, but limits the sum of each domain to most, and gives nothing to the domain of node 0.
func fillDomains(share []float64, amount float64, weight []float64, level *partition, most float64) {
	sum, domainWeight, limit := make([]float64, level.usable), make([]float64, level.usable), make([]float64, level.usable)
	for i, w := range weight {
		if d := level.of[i]; w > 0 && d != level.of[0] {
			sum[d], domainWeight[d], limit[d] = sum[d]+share[i], domainWeight[d]+w, most
		}
	}
	fill(sum, amount, domainWeight, limit)
	for i, w := range weight {
		if d := level.of[i]; w > 0 && d != level.of[0] {
			share[i] = sum[d] * w / domainWeight[d]
		}
	}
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
