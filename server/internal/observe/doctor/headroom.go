package doctor

import (
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/humanize"
)

// repairPercent is how much of maxmemory new replicas may fill while a member is missing; see ring/control.
const repairPercent = 90

// member is a node that is not being drained.
type member struct {
	addr, machine string
	zone          string // or the machine, in a cluster with one zone
	weight, used  int64
}

// shortfall is a node that lacks the memory to rebuild its part of the replicas after a failure.
type shortfall struct {
	node    *Node
	failure string // what fails, such as "another zone"
	after   int64  // the bytes that the node would then hold
}

// headroom reports the shortfalls of nodes that cannot make up for them by eviction.
func headroom(f *Facts) (list []Finding) {
	for _, s := range shortfalls(f) {
		if s.node.evictsAnyKey() {
			continue
		}
		result := Problem
		if s.node.Policy != "noeviction" {
			result = Note // such a cache may be full by design
		}
		text := fmt.Sprintf("If %s fails, this node needs %s, which is over %d%% of its maxmemory of %s. Slots could stay under-replicated.",
			s.failure, humanize.Bytes(s.after), repairPercent, humanize.Bytes(s.node.MemoryLimit))
		list = addFinding(list, result, s.node.Addr, text, "Raise `maxmemory` above "+humanize.Bytes(s.after*100/repairPercent)+", or add nodes.")
	}
	return list
}

// shortfalls considers the failure of each node, machine and zone.
func shortfalls(f *Facts) (list []shortfall) {
	if len(f.Nodes) != len(f.Status.Nodes) || f.Status.Replicas == 0 {
		return nil
	}
	members, copies := f.members(), f.Status.Replicas+1
	domain := "another zone"
	if len(usedByZone(members)) == 1 && !slices.ContainsFunc(members, func(n member) bool { return n.machine == "" }) {
		domain = "another machine"
		for i := range members {
			members[i].zone = members[i].machine
		}
	}
	byNode, byZone := growthAfterNodeLoss(members, copies), growthAfterZoneLoss(members, copies)
	for i := range f.Nodes {
		n := &f.Nodes[i]
		failure, gain := "another node", byNode[n.Addr]
		if byZone[n.Addr] > gain {
			failure, gain = domain, byZone[n.Addr]
		}
		after := n.MemoryUsed + gain
		if fits := gain == 0 || n.MemoryLimit == 0 || after*100/repairPercent <= n.MemoryLimit; !fits {
			list = append(list, shortfall{n, failure, after})
		}
	}
	return list
}

func (f *Facts) members() (list []member) {
	used := map[string]int64{}
	for i := range f.Nodes {
		used[f.Nodes[i].Addr] = f.Nodes[i].MemoryUsed
	}
	for i := range f.Status.Nodes {
		if n := &f.Status.Nodes[i]; n.State != client.StateDraining {
			list = append(list, member{n.Addr, n.Machine, n.Zone, int64(max(1, n.Weight)), used[n.Addr]})
		}
	}
	return list
}

// growth holds, by address, the most bytes that a node takes over in any one failure.
type growth map[string]int64

// spread records a failure whose survivors split its bytes by weight.
func (g growth) spread(bytes int64, survivors []member) {
	var weights int64
	for _, n := range survivors {
		weights += n.weight
	}
	for _, n := range survivors {
		g[n.addr] = max(g[n.addr], bytes*n.weight/weights)
	}
}

// growthAfterNodeLoss keeps the data in its zone if each zone holds one copy of each slot.
func growthAfterNodeLoss(members []member, copies int) growth {
	if len(members) <= copies { // every survivor has every slot already
		return nil
	}
	g, zones := growth{}, len(usedByZone(members))
	for _, lost := range members {
		survivors := without(members, func(n member) bool { return n == lost })
		if local := without(survivors, func(n member) bool { return n.zone != lost.zone }); len(local) > 0 && zones == copies {
			survivors = local
		}
		g.spread(lost.used, survivors)
	}
	return g
}

// growthAfterZoneLoss is empty with fewer than three zones, which cannot keep a quorum in every case.
func growthAfterZoneLoss(members []member, copies int) growth {
	g, zones := growth{}, usedByZone(members)
	for zone, used := range zones {
		if survivors := without(members, func(n member) bool { return n.zone == zone }); len(zones) >= 3 && len(survivors) >= copies {
			g.spread(used, survivors)
		}
	}
	return g
}

func usedByZone(members []member) map[string]int64 {
	used := map[string]int64{}
	for _, n := range members {
		used[n.zone] += n.used
	}
	return used
}

func without(members []member, drop func(member) bool) []member {
	return slices.DeleteFunc(slices.Clone(members), drop)
}
