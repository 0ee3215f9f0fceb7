package controller

import (
	"math"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// A node that returns catches up from its primaries' backlogs, at the cost of what it has missed. Replacing its copies
// costs all of its data, and as much again for the rebalance after its return. So repair waits about as long as the
// copying would take, which at most doubles the time that slots spend with one copy fewer.

const (
	// briefSilence is how many NodeTimeouts a node may be silent before it is absent.
	briefSilence = 3
	// repairRate is the assumed speed of a repair, in bytes per second.
	repairRate = 100 << 20
	// cheapRepair is the size in bytes below which a repair follows a brief silence.
	cheapRepair = 16 << 20
	// minRepairWait outlasts pauses and most restarts of a process. maxRepairWait outlasts the reboot of a machine.
	minRepairWait, maxRepairWait = 15 * time.Second, 5 * time.Minute
)

// repairWait returns how long node i must be silent before its replicas are rebuilt elsewhere.
func (p *pass) repairWait(i ring.Index) time.Duration {
	brief := briefSilence * p.NodeTimeout
	switch {
	case p.LastView[p.Map.ID(i)].ReplacedBy != "":
		return brief
	case p.RepairAfter < 0:
		return math.MaxInt64
	case p.RepairAfter > 0:
		return max(brief, p.RepairAfter)
	}
	bytes := float64(p.counts[i].Primaries+p.counts[i].Replicas) * p.meanCopySize()
	if bytes < cheapRepair {
		return brief
	}
	seconds := min(bytes/repairRate, maxRepairWait.Seconds())
	return max(brief, minRepairWait, time.Duration(seconds*float64(time.Second)))
}

// meanCopySize returns the mean size in bytes of the complete copies on healthy nodes. It stands in for a silent node's
// reports, which are lost with the leader that had them.
func (p *pass) meanCopySize() float64 {
	bytes, copies := 0.0, 0
	for i := range p.nodes {
		if f := &p.nodes[i]; f.healthy {
			bytes, copies = bytes+float64(f.report.MemoryBytes), copies+p.counts[i].Primaries
		}
	}
	for i := range p.Map.Slots {
		slot := &p.Map.Slots[i]
		for k, r := range slot.Copies() {
			if slot.InSync>>k&1 == 0 || !p.nodes[r].healthy {
				continue
			}
			// The replica's report may predate its sync.
			if p.nodes[r].report.NonEmpty.Has(uint16(i)) || !p.nodes[slot.Primary].report.NonEmpty.Has(uint16(i)) {
				copies++
			}
		}
	}
	return bytes / float64(max(1, copies))
}

// markAwaited marks the absent nodes whose replicas are not rebuilt yet. It needs the facts of all nodes. Nothing waits
// while a node vacates its slots, which takes replicas.
func (p *pass) markAwaited() {
	if p.anyVacating() {
		return
	}
	for i := range p.nodes {
		if f := &p.nodes[i]; f.absent && !f.present && !f.draining {
			f.awaited = p.Now-f.lastSeen <= p.repairWait(ring.Index(i))
		}
	}
}

func (p *pass) anyVacating() bool {
	return p.anyNode(func(i ring.Index) bool {
		hasSlots := p.counts[i] != ring.Count{}
		return hasSlots && p.nodes[i].vacating && !p.nodes[i].restarted
	})
}

// holdForBacklogs lets a restarted node finish loading its journal while a primary keeps a backlog for it. Its new
// incarnation would end the loading. Its replicas are not rebuilt meanwhile, so the time is limited. It counts from the
// node's last lease, because the node may crash whenever it loads.
func (p *pass) holdForBacklogs() {
	if p.anyVacating() {
		return
	}
	for i := range p.nodes {
		f, id := &p.nodes[i], p.Map.Nodes[i].ID
		if !f.restoring || f.report.Journal.State != JournalLoading {
			continue
		}
		away := p.Now - max(p.Nodes[id].GrantedUntil, p.LeaderSince)
		inTime := away <= maxRepairWait && away/2 <= p.repairWait(ring.Index(i))
		if inTime && p.anyNode(func(k ring.Index) bool { return p.nodes[k].healthy && p.nodes[k].report.Backlogs[id] }) {
			p.restore.held[i] = true
		}
	}
}
