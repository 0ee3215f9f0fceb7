package ring

import (
	"cmp"
	"math"
	"slices"
)

// Each pair of a primary and a node that replicates its slots costs a replication stream, and splits the primary's
// batches once more. So in a large cluster, each primary keeps its replicas on a few nodes, its partners.
//
// Partners are not stored. They are the nodes that already hold most of the primary's replicas, and one is replaced
// only to even out the load. Deriving them from node IDs was rejected: a new node's ID would decide what is copied, and
// unequal weights and zones would not balance.

const (
	// partnersPerReplica is the number of partners of a primary of average size, for each replica of a slot. Fewer
	// partners make larger batches, but each inherits more load in a failover: a quarter, with one replica.
	partnersPerReplica = 4

	// smallCluster is the most nodes that are all partners of each other. That minimizes copying when one joins or
	// leaves, because a slot that moves to another primary keeps its replicas.
	smallCluster = 21
)

// bounded reports whether primaries use only some of the nodes as partners.
func (rp *replicaPlacer) bounded() bool {
	return rp.replicaCount > 0 && len(rp.all) > max(smallCluster, 1+partnersPerReplica*rp.replicaCount)
}

// pairSize returns the usual number of slots that a primary replicates to one partner.
func (rp *replicaPlacer) pairSize() float64 { return Slots / float64(partnersPerReplica*len(rp.all)) }

// width returns primary p's number of partners per replica. A large primary has more, or it would overload them.
func (rp *replicaPlacer) width(p Index) int {
	slots := rp.slotsOf[p]
	return min(slots, max(partnersPerReplica, int(math.Round(float64(slots)/rp.pairSize()))))
}

// pairsOf returns how many of primary p's slots each node replicates. The result aliases rp.pair.
func (rp *replicaPlacer) pairsOf(p Index) []int {
	return rp.pair[int(p)*len(rp.total):][:len(rp.total)]
}

// partnerChooser picks partners so that each node's expected replica count is close to its fair share, wantAll.
type partnerChooser struct {
	*replicaPlacer
	size []float64 // per primary: expected replicas on each partner
	load []float64 // per node: expected replicas in total
}

// choosePartners narrows rp.partners from all nodes to a few for each primary.
func (rp *replicaPlacer) choosePartners() {
	c := partnerChooser{rp, make([]float64, len(rp.total)), make([]float64, len(rp.total))}
	for p := range rp.partners {
		c.keepCurrent(Index(p))
	}
	for p := range rp.partners {
		c.fillVacancies(Index(p))
	}
	c.evenOut()
	for _, list := range rp.partners {
		slices.Sort(list)
	}
}

// keepCurrent starts p's partners with the nodes that hold most of its replicas.
func (c *partnerChooser) keepCurrent(p Index) {
	pairs := c.pairsOf(p)
	nodes := slices.Clone(c.all)
	slices.SortStableFunc(nodes, func(a, b Index) int { return cmp.Compare(pairs[b], pairs[a]) })
	var list []Index // includes nodes without replicas, to learn how many partners the domains allow
	for _, r := range nodes {
		if c.admits(p, list, r) {
			list = append(list, r)
		}
	}
	c.size[p] = float64(c.slotsOf[p]*c.replicaCount) / float64(max(1, len(list)))
	c.partners[p] = slices.DeleteFunc(list, func(r Index) bool { return pairs[r] == 0 })
	for _, r := range c.partners[p] {
		c.load[r] += c.size[p]
	}
}

func (c *partnerChooser) fillVacancies(p Index) {
	for r := c.leastLoaded(p, c.partners[p]); r != None; r = c.leastLoaded(p, c.partners[p]) {
		c.partners[p] = append(c.partners[p], r)
		c.load[r] += c.size[p]
	}
}

// admits reports whether r may join list as a partner of p.
func (c *partnerChooser) admits(p Index, list []Index, r Index) bool {
	if r == p || len(list) >= c.width(p)*c.replicaCount || slices.Contains(list, r) {
		return false
	}
	return c.levelAdmits(&c.domains.zones, p, list, r) && c.levelAdmits(&c.domains.machines, p, list, r)
}

// levelAdmits is the part of admits for one level of failure domains. Each domain other than p's may supply the
// partners for one replica. Only replicas that cannot have their own domain get partners beyond that.
func (c *partnerChooser) levelAdmits(level *partition, p Index, list []Index, r Index) bool {
	width, domain := c.width(p), level.of
	crowds := func(i Index, earlier []Index) bool {
		n := 0
		for _, e := range earlier {
			if domain[e] == domain[i] {
				n++
			}
		}
		return domain[i] == domain[p] || n >= width
	}
	otherDomains := level.besides(p)
	if otherDomains == 0 || !crowds(r, list) {
		return true
	}
	spare := width * (c.replicaCount - otherDomains)
	for k := 0; k < len(list) && spare > 0; k++ {
		if crowds(list[k], list[:k]) {
			spare--
		}
	}
	return spare > 0
}

// relativeLoad returns r's expected replica count plus extra, as a fraction of its fair share.
func (c *partnerChooser) relativeLoad(r Index, extra float64) float64 {
	return (c.load[r] + extra) / max(1, c.wantAll[r])
}

// leastLoaded returns the best node to join list as a partner of p, or None. The scan starts at a pseudo-random node:
// otherwise ties would form closed groups of nodes, between which no load can shift.
func (c *partnerChooser) leastLoaded(p Index, list []Index) Index {
	best, least := None, math.Inf(1)
	start := int(Hash([]byte{byte(p), byte(p >> 8), byte(len(list))}) % uint64(len(c.all)))
	for _, nodes := range [2][]Index{c.all[start:], c.all[:start]} {
		for _, r := range nodes {
			if load := c.relativeLoad(r, c.size[p]/2); load < least && c.admits(p, list, r) {
				best, least = r, load
			}
		}
	}
	return best
}

// evenOut replaces partners by less loaded nodes, starting with those that have the fewest replicas to copy. Each
// replacement lowers the sum of load²/wantAll, so the search ends.
func (c *partnerChooser) evenOut() {
	// A replacement breaks even at a margin of half a pair's size. The rest keeps small differences from copying data.
	const margin = 0.6
	type partnership struct {
		primary Index
		at      int // position in partners[primary]
		held    int
	}
	var order []partnership
	for p, list := range c.partners {
		for at, r := range list {
			order = append(order, partnership{Index(p), at, c.pairsOf(Index(p))[r]})
		}
	}
	slices.SortStableFunc(order, func(a, b partnership) int { return cmp.Compare(a.held, b.held) })
	// Relieve overloaded nodes first, or a node at its share would lose one primary only to gain another.
	for _, floor := range [2]float64{1, 0} {
		for changed := true; changed; {
			changed = false
			for _, o := range order {
				list, size := c.partners[o.primary], c.size[o.primary]
				from := list[o.at]
				load := c.relativeLoad(from, -margin*size)
				if load <= floor {
					continue
				}
				to := c.leastLoaded(o.primary, slices.Concat(list[:o.at], list[o.at+1:]))
				if to != None && c.relativeLoad(to, margin*size) < load {
					c.load[from] -= size
					c.load[to] += size
					list[o.at], changed = to, true
				}
			}
		}
	}
}

// repair adds the missing replicas of fixed slots. No replica can move to make up for them, so even load counts for
// more than the choice of partners: each goes to the node with the fewest slots in any role, with a penalty for a new
// stream. A restarted node thus gets its former slots, and can become their primary again.
func (rp *replicaPlacer) repair() {
	weight := 0
	for _, w := range rp.weights.primary {
		weight += w
	}
	share, streams := make([]float64, len(rp.total)), make([]int, len(rp.total))
	for i := range share {
		share[i] = max(1, rp.wantAll[i]+Slots*float64(rp.weights.primary[i])/float64(weight))
		for _, n := range rp.pairsOf(Index(i)) {
			streams[i] += min(n, 1)
		}
	}
	for slot, p := range rp.primary {
		for rp.fixed(slot) && len(rp.holders[slot]) < rp.replicaCount {
			r := rp.repairNode(slot, share, streams[p])
			if rp.pairsOf(p)[r] == 0 {
				streams[p]++
			}
			rp.holders[slot] = append(rp.holders[slot], r)
			rp.count(slot, r, 1)
		}
	}
}

// repairNode returns the node for a slot's next replica, given each node's fair number of slots in any role, and the
// primary's number of streams. A bounded cluster always has such a node.
func (rp *replicaPlacer) repairNode(slot int, share []float64, streams int) Index {
	// Penalties, as multiples of pairSize.
	const (
		newStream    = 0.5
		excessStream = 2 // the primary already has twice its number of partners
		largePair    = 1 // the node would inherit too much in a failover
	)
	p, size := rp.primary[slot], rp.pairSize()
	opening := newStream * size
	if streams >= 2*rp.width(p)*rp.replicaCount {
		opening = excessStream * size
	}
	pairs, others := rp.pairsOf(p), rp.others(slot, -1)
	best, least := None, math.Inf(1)
	for _, r := range rp.all {
		held := float64(rp.slotsOf[r] + rp.total[r])
		if pairs[r] == 0 {
			held += opening
		} else if float64(pairs[r]) >= (1+pairTolerance)*size {
			held += largePair * size
		}
		if load := held / share[r]; load < least && rp.canHold(r, others) {
			best, least = r, load
		}
	}
	return best
}
