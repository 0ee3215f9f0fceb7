package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/preflight"
)

const (
	// A cache may get up to 1/overflowDivisor more than its maxmemory, and evicts the excess. That admits a full
	// cache's own backup: a busy node runs up to 5% over its limit, and a new cluster divides the slots differently.
	overflowDivisor = 10
	// A node counts as full within 1/fullDivisor of its limit, which allows for the error of the measurement.
	fullDivisor = 100
	// Up to 1/errorDivisor over a limit, an import may still succeed: a node's use is a sample, keys expire meanwhile,
	// and replicas accept writes beyond their maxmemory.
	errorDivisor = 10
	// The size of a value that was not measured may be 1/estimateDivisor too high.
	estimateDivisor = 4
)

// checkSpace fails if a node lacks the memory for its primary and replica slots.
func (c *importChecks) checkSpace(counts *transfer.Counts, usage *preflight.Usage) (err error) {
	if c.target == nil {
		return nil
	}
	if c.report.Nodes, err = c.target.Memory(c.ctx); err != nil || counts.Keys == 0 {
		return err
	}
	nodes := c.report.Nodes
	slices.SortFunc(nodes, func(a, b transfer.NodeMemory) int { return compareAddrs(a.Addr, b.Addr) })
	needed, err := c.target.ByNode(c.ctx, usage.BySlot())
	if err != nil {
		return err
	}
	alone := !c.keepsKeys
	for i := range nodes {
		n := &nodes[i]
		if n.Needed = needed[n.ID]; alone {
			n.Used = 0
		}
		n.Tolerance = min(counts.Memory/counts.Keys, n.MaxMemory/overflowDivisor) // the last write may cross the limit
		if alone && c.evictsAny(n, counts) {
			n.Tolerance = n.MaxMemory / overflowDivisor
		}
	}
	if c.flags.skips(skipMemory) {
		return nil
	}
	overwrites := !alone && c.targetKeys > 0
	if overwrites && !c.unspooled && checkFit(nodes) != nil {
		if err := c.subtractReplaced(nodes); err != nil {
			return err
		}
	}
	if finding := checkFit(nodes); finding != nil {
		const remedy = "raise maxmemory or add nodes, or try anyway with --skip-check memory"
		if overwrites && c.unspooled || c.mayFit(nodes, counts, usage) {
			return c.doubt(fmt.Errorf("by an estimate, %w", finding), remedy)
		}
		return fmt.Errorf("%w; %s", finding, remedy)
	}
	c.noteFullNodes(nodes, counts, alone)
	return nil
}

// evictsAny reports whether a full node would evict imported keys. With --follow, only the source may do that.
func (c *importChecks) evictsAny(n *transfer.NodeMemory, counts *transfer.Counts) bool {
	policy := cmp.Or(n.Policy, c.settings.Policy)
	enoughTTLs := counts.WithTTL > counts.Keys/2
	hasVictims := strings.HasPrefix(policy, "allkeys-") || strings.HasPrefix(policy, "volatile-") && enoughTTLs
	return hasVictims && n.MaxMemory > 0 && !c.flags.Follow
}

func checkFit(nodes []transfer.NodeMemory) error {
	for _, n := range nodes {
		if !n.Fits() {
			return fmt.Errorf("the data does not fit: %s would need about %s, which is %s over its limit",
				n.Addr, bytesText(n.Used+n.Needed), bytesText(n.Used+n.Needed-n.Limit()))
		}
	}
	return nil
}

// mayFit reports whether no node exceeds its limit by more than the estimate may be wrong.
func (c *importChecks) mayFit(nodes []transfer.NodeMemory, counts *transfer.Counts, usage *preflight.Usage) bool {
	least := counts.Memory - usage.Estimated/estimateDivisor
	if c.settings.CompactsMore { // the estimate has assumed the default thresholds
		for _, name := range []string{"hash", "set", "zset"} {
			least -= max(0, counts.Types[name].Memory-counts.Types[name].Bytes)
		}
	}
	return !slices.ContainsFunc(nodes, func(n transfer.NodeMemory) bool {
		n.Needed = int64(float64(n.Needed) * float64(least) / float64(counts.Memory))
		n.Tolerance = n.Limit() / errorDivisor
		return !n.Fits()
	})
}

// subtractReplaced takes the keys that the import deletes or overwrites off the nodes' use. That costs a request for
// each key.
func (c *importChecks) subtractReplaced(nodes []transfer.NodeMemory) (err error) {
	replaced := new(preflight.Usage)
	add := func(ctx context.Context, db int, keys []string) error {
		return replaced.AddStored(ctx, c.conn, db, keys)
	}
	var merged transfer.Counts
	switch {
	case c.flags.Merge:
		merged, _, err = c.survey(add)
	case c.flags.Replace:
		dbs := slices.Compact(slices.Sorted(slices.Values(c.filter.Databases)))
		err = c.conn.EachPage(c.ctx, dbs, func(db int, keys []string) error { return add(c.ctx, db, keys) })
	}
	if err != nil {
		return err
	}
	// An old value stays until all pieces of the new one have arrived. Such values are sent one at a time.
	old, overlap := replaced.BySlot(), new(transfer.SlotBytes)
	for slot, bytes := range merged.LargestSplit {
		overlap[slot] = min(bytes, old[slot])
	}
	freed, err := c.target.ByNode(c.ctx, old)
	held, heldErr := c.target.ByNode(c.ctx, overlap)
	largest := slices.Max(overlap[:])
	for i, n := range nodes {
		nodes[i].Used = max(0, n.Used-freed[n.ID]) + min(held[n.ID], largest)
	}
	return cmp.Or(err, heldErr)
}

// noteFullNodes warns of what only just fits. alone means that the target will have only imported keys.
func (c *importChecks) noteFullNodes(nodes []transfer.NodeMemory, counts *transfer.Counts, alone bool) {
	for _, n := range nodes {
		switch {
		case n.Limit() == 0 || n.Used+n.Needed < n.Limit()-n.Limit()/fullDivisor:
		case alone && c.evictsAny(&n, counts):
			c.fillsCache = true
			c.warn("the data fills %s (%s of %s), so some keys may be evicted, which --verify reports as missing; "+
				"raise maxmemory to keep all", n.Addr, bytesText(n.Needed), bytesText(n.Limit()))
		case c.evictsAny(&n, counts):
			c.warn("the data fills %s (%s of %s), so some keys may be evicted", n.Addr, bytesText(n.Used+n.Needed), bytesText(n.Limit()))
		default:
			c.warn("the data fills %s (%s of %s), so the last keys may be refused", n.Addr, bytesText(n.Used+n.Needed), bytesText(n.Limit()))
		}
		if n.JournalFree > 0 && n.Needed > n.JournalFree { // a compaction may free enough, and a journal's size varies
			c.warn("%s has only %s of free disk space for the journal of about %s", n.Addr, bytesText(n.JournalFree), bytesText(n.Needed))
		}
	}
}
