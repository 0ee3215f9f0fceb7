package doctor

import (
	"fmt"
	"slices"
	"strings"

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

// headroom checks that the survivors of a node, machine or zone failure have the memory to rebuild all replicas. With
// an allkeys policy they eventually evict for that.
func headroom(f *Facts) (list []Finding) {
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
		needed := after * 100 / repairPercent
		if fits := gain == 0 || n.MemoryLimit == 0 || needed <= n.MemoryLimit; fits || strings.HasPrefix(n.Policy, "allkeys-") {
			continue
		}
		result := Problem
		if n.Policy != "noeviction" {
			result = Note // such a cache may be full by design
		}
		text := fmt.Sprintf("If %s fails, this node needs %s, which is over %d%% of its maxmemory of %s. Slots could stay under-replicated.",
			failure, humanize.Bytes(after), repairPercent, humanize.Bytes(n.MemoryLimit))
		list = addFinding(list, result, n.Addr, text, "Raise `maxmemory` above "+humanize.Bytes(needed)+", or add nodes.")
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
