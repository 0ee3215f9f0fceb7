package advice

import (
	"fmt"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/humanize"
)

const (
	overloadRatio  = 1.3 // a node with this multiple of its fair share is overloaded
	underloadRatio = 0.5 // a node with at most this fraction of its fair share is underloaded

	minHotOps    = 200  // ops/s below which no slot is hot
	minLoadOps   = 1000 // ops/s below which a node's load is negligible
	hotShare     = 0.5  // a slot with this fraction of a node's fair load cannot be balanced out
	cooledFactor = 4    // a slot has cooled if its average is this many times its node's current rate
	keyShare     = 0.6  // a key with this fraction of a hot slot's requests is reported as a hot key

	minMemory       = 64 << 20 // bytes, below which uneven memory does not matter
	minExtraClients = 60       // fewest connections above the median to report; more than one client's pool
	busyShare       = 0.5      // CPU utilization below which extra connections are harmless
	clientsFactor   = 3        // report a node only with this multiple of the others' median connections

	minStalled   = 0.25 // a node stalled for less than this fraction of the time is not reported
	minRoundTrip = 20 * time.Millisecond
	minP99       = 2000 // p99 latency in µs below which a node is not reported as slow
	minP50       = 200  // p50 latency in µs below which a node is not reported as slow
	slowFactor   = 8    // a slow node has at least this multiple of the others' median latency
)

func slotOps(n *Node) float64   { return n.SlotOps }
func slotBytes(n *Node) float64 { return float64(n.SlotBytes) }

// load returns the cluster's ops/s and the number of active nodes.
func (c *Cluster) load() (ops float64, nodes int) {
	for i := range c.Nodes {
		if ops += c.Nodes[i].SlotOps; !c.Nodes[i].Inactive {
			nodes++
		}
	}
	return ops, max(1, nodes)
}

// hot returns n's hot slots. Slot rates decay slowly, so the latest sample must confirm that the load persists.
func (c *Cluster) hot(n *Node) (list []Slot) {
	total, nodes := c.load()
	for _, s := range n.HotSlots {
		if !c.Partial && s.Ops >= max(minHotOps, hotShare*total/float64(nodes)) && float64(n.Now.Ops) >= s.Ops/cooledFactor {
			list = append(list, s)
		}
	}
	return list
}

// hotSpots reports single keys and slots whose load is too high for a rebalance to spread.
func hotSpots(c *Cluster) (list []Advice) {
	total, nodes := c.load()
	for i := range c.Nodes {
		n := &c.Nodes[i]
		for _, s := range c.hot(n) {
			if s.FewSamples { // cannot tell a hot key from a hot slot, and the remedies differ
				continue
			}
			a := Advice{Severity: Warning, Node: n.Addr}
			if s.Ops < minLoadOps || nodes == 1 {
				a.Severity = Info
			}
			gets := func(ops float64) string {
				return fmt.Sprintf("Load: %.0f ops/s, %s of the cluster's %.0f ops/s.", ops, humanize.Percent(ops/total), total)
			}
			if s.KeyOps+s.KeyError/2 >= keyShare*s.Ops {
				a.Kind, a.Title = "hot-key", "Key "+s.Key+" is hot"
				a.Figures = []string{gets(s.KeyOps), fmt.Sprintf("The key is in slot %d on %s.", s.Slot, n.Addr)}
				a.Action = "Split this key into several keys, or use client-side caching. " +
					"Adding nodes does not help, because a key has one primary."
			} else {
				a.Kind, a.Title = "hot-slot", fmt.Sprintf("Slot %d is hot", s.Slot)
				a.Figures = []string{gets(s.Ops), fmt.Sprintf("The slot is on %s and holds %d keys. No single key dominates.", n.Addr, s.Keys)}
				if s.Key != "" {
					a.Figures = append(a.Figures, fmt.Sprintf("Hottest key: %s, with %.0f ops/s.", s.Key, s.KeyOps))
				}
				a.Action = "Keys with the same hash tag, the part in {braces}, share a slot: give them different tags."
				if nodes > 1 {
					a.Action += " Until then, `cachectl rebalance` moves other slots away from this node."
				}
			}
			list = append(list, a)
		}
	}
	return list
}

const runRebalance = "Run `cachectl rebalance`. Add `--dry-run` to preview the plan."

// balanceIsMeaningful reports whether the nodes' shares are known, stable and not skewed on purpose.
func (c *Cluster) balanceIsMeaningful() bool {
	return !c.Moving && !c.Partial && !c.hasEvacuatedSlowNode()
}

// hasUnderloadedNode reports whether uneven slot counts already explain uneven load and memory.
func (c *Cluster) hasUnderloadedNode() bool {
	return slices.ContainsFunc(c.Nodes, func(n Node) bool { return n.Underloaded })
}

// unevenSlots reports nodes with far fewer slots than their share, even in an idle cluster.
func unevenSlots(c *Cluster) []Advice {
	if !c.balanceIsMeaningful() {
		return nil
	}
	return worstPerKind(c, func(n *Node) (*Advice, float64) {
		if !n.Underloaded {
			return nil, 0
		}
		return &Advice{
			Severity: Warning, Kind: "uneven-slots", Title: n.Addr + " has far fewer slots than its share", Action: runRebalance,
			Figures: []string{
				fmt.Sprintf("Slots: %d as primary, %d as replica.", n.PrimarySlots, n.ReplicaSlots),
				"This is typical of a new node, or of one that is back after a failover.",
			},
		}, -float64(n.PrimarySlots)
	})
}

// unevenLoad reports nodes with more than their share of requests, spread over many slots.
func unevenLoad(c *Cluster) []Advice {
	if !c.balanceIsMeaningful() || c.hasUnderloadedNode() {
		return nil
	}
	total, _ := c.load()
	return worstPerKind(c, func(n *Node) (*Advice, float64) {
		over := c.shareRatio(n, slotOps)
		if min(n.Recent.Ops, float64(n.Now.Ops), n.SlotOps) < minLoadOps || over < overloadRatio || len(c.hot(n)) > 0 {
			return nil, 0
		}
		return &Advice{
			Severity: Info, Kind: "uneven-load", Title: n.Addr + " gets more requests than its share",
			Figures: []string{fmt.Sprintf("Load: %.0f of the cluster's %.0f ops/s, %.1f times the node's share.", n.SlotOps, total, over)},
			Action:  runRebalance,
		}, over
	})
}

// hasLargeSlot reports whether one slot is the reason why a node holds more than others.
func (n *Node) hasLargeSlot() bool { return n.Largest.Bytes > n.SlotBytes/2 }

func splitSlot(n *Node) string {
	return fmt.Sprintf("Slot %d holds %s in %d keys, and a rebalance moves only whole slots. Split its largest keys, or give its keys different hash tags.",
		n.Largest.Slot, humanize.Bytes(n.Largest.Bytes), n.Largest.Keys)
}

// unevenMemory reports nodes that hold more than their share of data, or much less, as a new node does.
func unevenMemory(c *Cluster) []Advice {
	if !c.balanceIsMeaningful() {
		return nil
	}
	large := false
	for i := range c.Nodes {
		large = large || c.Nodes[i].hasLargeSlot() && c.Nodes[i].SlotBytes >= minMemory
	}
	return worstPerKind(c, func(n *Node) (*Advice, float64) {
		typical, ok := c.medianOfOthers(n, slotBytes)
		over := c.shareRatio(n, slotBytes)
		a := &Advice{
			Severity: Info, Kind: "uneven-memory", Action: runRebalance,
			Figures: []string{fmt.Sprintf("Primary data: %s, %.1f times the node's share (median of other nodes: %s).",
				humanize.Bytes(n.SlotBytes), over, humanize.Bytes(int64(typical)))},
		}
		switch {
		case !ok || n.Inactive || max(typical, slotBytes(n)) < minMemory:
			return nil, 0
		case over >= overloadRatio && n.hasLargeSlot():
			a.Kind, a.Title, a.Action = "large-slot", fmt.Sprintf("Slot %d holds most of the data on %s", n.Largest.Slot, n.Addr), splitSlot(n)
			return a, over
		case large: // a large slot elsewhere skews the shares, and no rebalance fixes that
			return nil, 0
		case c.hasUnderloadedNode():
			return nil, 0
		case over >= overloadRatio:
			a.Title = n.Addr + " holds more data than its share"
			return a, over
		case over <= underloadRatio:
			a.Title = n.Addr + " holds much less data than its share"
			return a, 1 / max(over, 0.01)
		}
		return nil, 0
	})
}

// unevenClients reports a node that most clients connect to, and that must forward their requests.
func unevenClients(c *Cluster) []Advice {
	return worstPerKind(c, func(n *Node) (*Advice, float64) {
		has := float64(n.Now.Clients)
		typical, ok := c.medianOfOthers(n, func(o *Node) float64 { return float64(o.Now.Clients) })
		perWeight := func(o *Node) float64 { return float64(o.Now.Clients) / float64(max(1, o.Weight)) }
		usual, _ := c.medianOfOthers(n, perWeight)
		if !ok || has < typical+minExtraClients || has < clientsFactor*typical || perWeight(n) < clientsFactor*usual {
			return nil, 0
		}
		a := &Advice{
			Severity: Info, Kind: "uneven-connections", Title: n.Addr + " has far more connections than other nodes",
			Figures: []string{fmt.Sprintf("%.0f connections (median of other nodes: %.0f).", has, typical)},
			Action: "Give clients the addresses of all nodes, add a load balancer, or use cluster-aware clients. " +
				"A rebalance does not move connections.",
		}
		if l := processorLimit(n); l.Share >= busyShare {
			a.Severity, a.Figures = Warning, append(a.Figures, "Usage: "+l.Text+" (100% = one core).")
		}
		return a, has
	})
}

// slowNodes reports nodes that are much slower than the rest because of stalls, network latency or slow commands.
func slowNodes(c *Cluster) []Advice {
	return worstPerKind(c, func(n *Node) (*Advice, float64) { return c.slow(n), n.Stalled })
}

// slow returns the advice for n if it is slow, and nil otherwise.
func (c *Cluster) slow(n *Node) *Advice {
	a := &Advice{Severity: Warning, Kind: "slow-node", Title: n.Addr + " is slower than the other nodes"}
	if typical, ok := c.medianOfOthers(n, func(o *Node) float64 { return o.Stalled }); ok && n.Stalled >= max(minStalled, 3*typical) {
		a.Figures = append(a.Figures, fmt.Sprintf("Event loops stalled %s of the time during this check (median of other nodes: %s).",
			humanize.Percent(n.Stalled), humanize.Percent(typical)))
		a.Action = "Check the host for competing processes, CPU throttling and swapping. Run `SLOWLOG GET` to rule out slow commands."
	}
	trip := func(o *Node) float64 {
		if o.RoundTrip == 0 || o.Zone != n.Zone { // latency to other zones is expected
			return -1
		}
		return float64(o.RoundTrip.Microseconds())
	}
	if typical, ok := c.medianOfOthers(n, trip); ok && n.RoundTrip >= minRoundTrip && trip(n) >= slowFactor*typical {
		a.Figures = append(a.Figures, fmt.Sprintf("Round-trip time: %s (median of other nodes: %s).", humanize.Micros(trip(n)), humanize.Micros(typical)))
		a.Action = "Check the node's network and host."
	}
	p50, ok := c.medianOfOthers(n, func(o *Node) float64 { return o.Recent.P50 })
	p99, _ := c.medianOfOthers(n, func(o *Node) float64 { return o.Recent.P99 })
	if r := &n.Recent; ok && r.Ops >= 1 && (r.P99 >= max(minP99, slowFactor*p99) || r.P50 >= max(minP50, slowFactor*p50)) {
		elsewhere := fmt.Sprintf("Median of other nodes: %s and %s.", humanize.Micros(p50), humanize.Micros(p99))
		if p99 == 0 {
			elsewhere = "Most other nodes were idle."
		}
		a.Figures = append(a.Figures, fmt.Sprintf("Command latency over the last %s: %s (p50) and %s (p99). %s",
			humanize.Duration(r.Over), humanize.Micros(r.P50), humanize.Micros(r.P99), elsewhere))
		a.Action = "Find the slow commands with `SLOWLOG GET`, and split the large keys that they use. If other nodes run the same commands faster, check the host."
	}
	if a.Action == "" {
		return nil
	}
	if n.SlotOps > 0 {
		a.Action += " If the host is the cause, `cachectl failover " + n.Addr + "` moves the node's primary slots to their replicas."
	}
	return a
}
