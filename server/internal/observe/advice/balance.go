package advice

import (
	"fmt"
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
				return fmt.Sprintf("It gets %.0f ops/s: %s of the %.0f of the whole cluster.", ops, humanize.Percent(ops/total), total)
			}
			if s.KeyOps+s.KeyError/2 >= keyShare*s.Ops {
				a.Kind, a.Title = "hot-key", "The key "+s.Key+" is hot"
				a.Figures = []string{gets(s.KeyOps), fmt.Sprintf("It is in slot %d, at %s.", s.Slot, n.Addr)}
				a.Action = "Split this key into several with different names, or let clients keep its value for a moment. " +
					"One node serves a key, so more nodes do not help."
			} else {
				a.Kind, a.Title = "hot-slot", fmt.Sprintf("Slot %d is hot", s.Slot)
				a.Figures = []string{gets(s.Ops), fmt.Sprintf("It is at %s, and holds %d keys. No single key gets most of the requests.", n.Addr, s.Keys)}
				if s.Key != "" {
					a.Figures = append(a.Figures, fmt.Sprintf("Its most used key is %s, with %.0f ops/s.", s.Key, s.KeyOps))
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

// unevenLoad reports nodes with more than their share of requests, spread over many slots.
func unevenLoad(c *Cluster) []Advice {
	if c.Moving || c.Partial || c.hasEvacuatedSlowNode() {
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
			Figures: []string{fmt.Sprintf("It gets %.0f of the cluster's %.0f ops/s, which is %.1f times its share.", n.SlotOps, total, over)},
			Action:  "Run `cachectl rebalance`. With `--dry-run` it shows what would move.",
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
	if c.Moving || c.Partial || c.hasEvacuatedSlowNode() {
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
			Severity: Info, Kind: "uneven-memory", Action: "Run `cachectl rebalance`. With `--dry-run` it shows what would move.",
			Figures: []string{fmt.Sprintf("It is primary of %s, which is %.1f times its share. A typical other node: %s.",
				humanize.Bytes(n.SlotBytes), over, humanize.Bytes(int64(typical)))},
		}
		switch {
		case !ok || n.Inactive || max(typical, slotBytes(n)) < minMemory:
			return nil, 0
		case over >= overloadRatio && n.hasLargeSlot():
			a.Kind, a.Title, a.Action = "large-slot", fmt.Sprintf("Slot %d fills %s", n.Largest.Slot, n.Addr), splitSlot(n)
			return a, over
		case large: // a large slot elsewhere skews the shares, and no rebalance fixes that
			return nil, 0
		case over >= overloadRatio:
			a.Title = n.Addr + " holds more than its share"
			return a, over
		case over <= underloadRatio:
			a.Title = n.Addr + " holds much less than its share"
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
			Figures: []string{fmt.Sprintf("It has %.0f connections. A typical other node has %.0f.", has, typical)},
			Action: "Give clients the addresses of all nodes, put a load balancer in front, or use clients in cluster mode. " +
				"A rebalance moves no connections.",
		}
		if l := processorLimit(n); l.Share >= busyShare {
			a.Severity, a.Figures = Warning, append(a.Figures, "It uses "+l.Text+".")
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
		a.Figures = append(a.Figures, fmt.Sprintf("It could not take requests for %s of the time, just now. A typical other node: %s.",
			humanize.Percent(n.Stalled), humanize.Percent(typical)))
		a.Action = "Look at its machine: other processes, the processor limit of its container, swap. `SLOWLOG GET` shows whether commands are the cause."
	}
	trip := func(o *Node) float64 {
		if o.RoundTrip == 0 || o.Zone != n.Zone { // latency to other zones is expected
			return -1
		}
		return float64(o.RoundTrip.Microseconds())
	}
	if typical, ok := c.medianOfOthers(n, trip); ok && n.RoundTrip >= minRoundTrip && trip(n) >= slowFactor*typical {
		a.Figures = append(a.Figures, fmt.Sprintf("A round trip to it takes %s. To a typical other node it takes %s.", humanize.Micros(trip(n)), humanize.Micros(typical)))
		a.Action = "Look at its network and at its machine."
	}
	p50, ok := c.medianOfOthers(n, func(o *Node) float64 { return o.Recent.P50 })
	p99, _ := c.medianOfOthers(n, func(o *Node) float64 { return o.Recent.P99 })
	if r := &n.Recent; ok && r.Ops >= 1 && (r.P99 >= max(minP99, slowFactor*p99) || r.P50 >= max(minP50, slowFactor*p50)) {
		elsewhere := fmt.Sprintf("At a typical other node: %s and %s.", humanize.Micros(p50), humanize.Micros(p99))
		if p99 == 0 {
			elsewhere = "Most other nodes ran none."
		}
		a.Figures = append(a.Figures, fmt.Sprintf("Over the last %s its commands took %s (p50) and %s (p99). %s",
			humanize.Duration(r.Over), humanize.Micros(r.P50), humanize.Micros(r.P99), elsewhere))
		a.Action = "`SLOWLOG GET` shows its slow commands: split the keys that they work on. If other nodes run the same commands faster, look at its machine."
	}
	if a.Action == "" {
		return nil
	}
	if n.SlotOps > 0 {
		a.Action += " If the machine is the cause, `cachectl failover " + n.Addr + "` hands its slots to other nodes."
	}
	return a
}
