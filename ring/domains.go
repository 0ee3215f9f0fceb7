package ring

import "slices"

// Nodes fail together in two ways: with their zone, and with their machine, which lies within a zone. A slot's copies
// span as many zones as possible, and then as many machines.
//
// The map does not record machines, so callers supply them. Only the equality of their names matters: a machine may
// have another name after each boot.

// Overlap is the narrowest failure domain that nodes share. A greater value is worse.
type Overlap uint8

// The values of Overlap.
const (
	Apart       Overlap = iota // in different zones
	SameZone                   // in one zone, and not known to be on one machine
	SameMachine                // on one machine
)

// Domains holds the failure domains of a map's nodes. It is immutable.
type Domains struct{ zones, machines partition }

// NewDomains returns the failure domains of nodes. machines has the name of each node's machine, or "" if it is
// unknown, and may be nil. usable reports whether a node may hold slots.
//
// No two nodes count as being on one machine unless all usable nodes name theirs, and some of the names differ.
// Otherwise the last node of a rolling upgrade would seem to be alone on its machine, and get a copy of every slot.
func NewDomains(nodes []Node, machines []string, usable func(Index) bool) *Domains {
	type machineKey struct {
		zone, name string
		node       int // set if the node counts as alone on its machine
	}
	order := make([]int, 0, len(nodes)) // usable nodes first
	var others []int
	for i := range nodes {
		if usable(Index(i)) {
			order = append(order, i)
		} else {
			others = append(others, i)
		}
	}
	named := machines != nil && !slices.ContainsFunc(order, func(i int) bool { return machines[i] == "" }) &&
		slices.ContainsFunc(order, func(i int) bool { return machines[i] != machines[order[0]] })
	return &Domains{
		zones: newPartition(order, others, func(i int) string { return nodes[i].Zone }),
		machines: newPartition(order, others, func(i int) machineKey {
			if named && machines[i] != "" {
				return machineKey{zone: nodes[i].Zone, name: machines[i]}
			}
			return machineKey{node: i}
		}),
	}
}

// Overlap returns the narrowest failure domain that node r shares with any of the others.
func (d *Domains) Overlap(r Index, others ...Index) Overlap {
	switch {
	case !d.zones.shares(r, others):
		return Apart
	case !d.machines.shares(r, others):
		return SameZone
	}
	return SameMachine
}

// Crowded returns SameMachine if the slot's primary and replicas are on fewer machines than is possible with that many
// replicas, SameZone if they are only in too few zones, and otherwise Apart. Missing replicas do not count.
func (d *Domains) Crowded(s *Slot, replicas int) Overlap {
	if s.Primary == None {
		return Apart
	}
	var buf [MaxReplicas + 1]Index
	holders := append(append(buf[:0], s.Primary), s.Copies()...)
	switch copies := min(len(holders), 1+replicas); {
	case d.machines.spanned(holders, len(d.machines.of)) < min(copies, d.machines.usable):
		return SameMachine
	case d.zones.spanned(holders, len(d.zones.of)) < min(copies, d.zones.usable):
		return SameZone
	}
	return Apart
}

// farthest reports whether no usable node overlaps less with the holders than node r.
func (d *Domains) farthest(r Index, holders []Index) bool {
	switch d.Overlap(r, holders...) {
	case Apart:
		return true
	case SameZone:
		return !d.zones.anyLeft(holders)
	}
	return !d.machines.anyLeft(holders) // a zone that is left has a machine
}

// machinesDecide reports whether machines constrain a placement further than zones do.
func (d *Domains) machinesDecide() bool {
	return d.machines.usable > d.zones.usable && slices.Max(d.machines.of) < len(d.machines.of)-1
}

// selectFrom makes d the domains of some nodes of all, indexed by their position in nodes. It reuses d's memory.
func (d *Domains) selectFrom(all *Domains, nodes []Index) {
	d.zones.selectFrom(&all.zones, nodes)
	d.machines.selectFrom(&all.machines, nodes)
}

// partition divides nodes into the failure domains of one level.
type partition struct {
	of     []int // each node's domain
	usable int   // the domains with lower numbers have a node that may hold slots
}

// newPartition puts nodes with equal keys into one domain. Each node is either usable or one of the others.
func newPartition[K comparable](usable, others []int, key func(node int) K) partition {
	number, p := map[K]int{}, partition{of: make([]int, len(usable)+len(others))}
	assign := func(nodes []int) {
		for _, i := range nodes {
			k := key(i)
			if _, known := number[k]; !known {
				number[k] = len(number)
			}
			p.of[i] = number[k]
		}
	}
	assign(usable)
	p.usable = len(number)
	assign(others)
	return p
}

func (p *partition) selectFrom(all *partition, nodes []Index) {
	p.of, p.usable = p.of[:0], all.usable
	for _, i := range nodes {
		p.of = append(p.of, all.of[i])
	}
}

// shares reports whether node r is in the domain of one of the others.
func (p *partition) shares(r Index, others []Index) bool {
	for _, o := range others {
		if p.of[o] == p.of[r] {
			return true
		}
	}
	return false
}

// spanned returns how many of the domains below limit have one of the holders.
func (p *partition) spanned(holders []Index, limit int) (n int) {
	for k, h := range holders {
		if p.of[h] < limit && !p.shares(h, holders[:k]) {
			n++
		}
	}
	return n
}

// anyLeft reports whether there is a usable domain that none of the holders is in.
func (p *partition) anyLeft(holders []Index) bool {
	return len(holders) < p.usable || p.spanned(holders, p.usable) < p.usable
}

// besides returns the number of usable domains other than node i's.
func (p *partition) besides(i Index) int {
	if p.of[i] < p.usable {
		return p.usable - 1
	}
	return p.usable
}
