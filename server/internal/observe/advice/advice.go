// Package advice finds a cluster's bottlenecks, predicts when limits will be reached, and recommends actions.
//
// Each node summarizes its history as [NodeStats]. The queried node collects them, and [Evaluate] applies the rules.
// Both steps are pure; only view.go contacts nodes. False alarms teach people to ignore advice, so every rule has a
// minimum threshold, and compares a node with its own limit or with the other nodes.
package advice

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/humanize"
	"github.com/ringcache/ringcache/server/internal/observe/resources"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Severity says how urgent a piece of advice is.
type Severity string

// The severities.
const (
	Info     Severity = "info"     // no impact yet
	Warning  Severity = "warning"  // act today
	Critical Severity = "critical" // act now
)

func (s Severity) rank() int { return slices.Index([]Severity{Critical, Warning, Info}, s) }

// Advice is one recommendation. Its JSON names and the values of Kind are a public interface.
type Advice struct {
	Severity Severity `json:"severity"`
	Kind     string   `json:"kind"`
	Node     string   `json:"node"`
	Title    string   `json:"title"`
	Figures  []string `json:"figures"`
	Action   string   `json:"action"`
}

// Cluster is the input of the rules.
type Cluster struct {
	Nodes  []Node   // the nodes that replied
	Down   []string // addresses of the nodes that are down
	Silent []string // addresses of nodes that did not reply, but are neither down nor too old
	// Partial is set if a node that may own slots did not reply, so cluster-wide shares are unknown.
	Partial bool
	// Moving is set during a rebalance or full sync, when memory growth and uneven load are expected.
	Moving bool
	// NoQuorum is set if the queried node cannot reach a quorum, and so cannot tell which nodes are down.
	NoQuorum bool
	// Slots counts the cluster's slots by state.
	Slots client.SlotCounts
	// AppendOnly is set if the nodes keep journals.
	AppendOnly bool
}

// Node is one node of a [Cluster].
type Node struct {
	NodeStats
	ID, Addr string
	Zone     string
	Weight   int
	Inactive bool // drained or of weight 0, so not expected to carry load

	PrimarySlots, ReplicaSlots int
	Underloaded                bool // it has far fewer slots than its share

	Stalled   float64       // fraction of the probe time that its event loops were unresponsive
	RoundTrip time.Duration // shortest round trip from the queried node; 0 for that node itself
}

// NodeStats is what a node reports about itself. It is sent as JSON, so its field names must not change.
type NodeStats struct {
	resources.Capacity
	Evicts   bool // at maxmemory the node evicts keys instead of rejecting writes
	Volatile bool // its policy evicts only keys with a TTL

	Forecast    *store.Forecast            // nil from older nodes
	Compression *store.CompressionEstimate // nil from those too, and while value-compression is on

	Scripts stats.ScriptCosts

	Now    resources.Sample // latest sample
	Recent Recent
	Growth struct{ Memory, Processor, Clients Trend }

	SlotOps   float64 // ops/s on the node's primary slots
	SlotBytes int64   // bytes in its primary slots; replicas are left out, as weights and zones skew them by design
	HotSlots  []Slot  // hottest first
	Largest   Slot    // the primary slot with the most bytes
}

// Slot is the size and load of a slot on its primary.
type Slot struct {
	Slot        int
	Keys, Bytes int64
	Ops         float64 // ops/s

	Key      string  // hottest key, quoted; "" if none stands out
	KeyOps   float64 // lower bound on the ops/s of Key
	KeyError float64 // sampling error: the true rate may exceed KeyOps by this much

	FewSamples bool // the slot arrived too recently to tell whether one key dominates
}

// Evaluate applies all rules and returns the advice, most urgent first. The result is never nil.
func Evaluate(c *Cluster) []Advice {
	all := []Advice{}
	for _, rule := range []func(*Cluster) []Advice{
		unreachableNodes, memory, hitRate, compression, hotSpots, blockingScripts, untaggedScripts, slowNodes, processor, clients,
		unevenSlots, unevenLoad, unevenMemory, unevenClients, disk,
	} {
		all = append(all, rule(c)...)
	}
	slices.SortStableFunc(all, func(a, b Advice) int { return cmp.Compare(a.Severity.rank(), b.Severity.rank()) })
	return all
}

// worstPerKind applies rule to every node. For each kind of advice it keeps the worst node's, by severity and then
// urgency, and only lists the other nodes. So a hundred nodes that fill up evenly produce a single item.
func worstPerKind(c *Cluster, rule func(*Node) (a *Advice, urgency float64)) (list []Advice) {
	type found struct {
		Advice
		urgency float64
	}
	var all []found
	for i := range c.Nodes {
		if a, urgency := rule(&c.Nodes[i]); a != nil {
			a.Node = c.Nodes[i].Addr
			all = append(all, found{*a, urgency})
		}
	}
	slices.SortStableFunc(all, func(a, b found) int {
		return cmp.Or(cmp.Compare(a.Severity.rank(), b.Severity.rank()), cmp.Compare(b.urgency, a.urgency))
	})
	others := map[string][]string{} // addresses of the less affected nodes, by Advice.Kind
	for _, f := range all {
		if slices.ContainsFunc(list, func(a Advice) bool { return a.Kind == f.Kind }) {
			others[f.Kind] = append(others[f.Kind], f.Node)
		} else {
			list = append(list, f.Advice)
		}
	}
	for i := range list {
		if more := others[list[i].Kind]; len(more) > 0 {
			list[i].Figures = append(list[i].Figures, "Also affected: "+humanize.ShortList(more)+".")
		}
	}
	return list
}

// medianOfOthers returns the upper median of metric over the active nodes other than n. It skips negative values, which
// mean "not applicable". ok is false if no value remains.
func (c *Cluster) medianOfOthers(n *Node, metric func(*Node) float64) (typical float64, ok bool) {
	var list []float64
	for i := range c.Nodes {
		if o := &c.Nodes[i]; o != n && !o.Inactive && metric(o) >= 0 {
			list = append(list, metric(o))
		}
	}
	return median(list), len(list) > 0
}

// shareRatio returns n's metric divided by its fair share, given the weights of the active nodes.
func (c *Cluster) shareRatio(n *Node, metric func(*Node) float64) float64 {
	total, weights := 0.0, 0
	for i := range c.Nodes {
		if o := &c.Nodes[i]; o == n || !o.Inactive {
			total, weights = total+metric(o), weights+max(1, o.Weight)
		}
	}
	if total <= 0 {
		return 1
	}
	return metric(n) / total * float64(weights) / float64(max(1, n.Weight))
}

// rebalanceHelps reports whether a rebalance would lower metric on n: either n has far more than its share, or another
// node, such as a new one, has very little.
func (c *Cluster) rebalanceHelps(n *Node, metric func(*Node) float64) bool {
	if c.Partial || c.hasEvacuatedSlowNode() {
		return false
	}
	over := c.shareRatio(n, metric)
	return over >= overloadRatio || over > 1 && slices.ContainsFunc(c.Nodes, func(o Node) bool {
		return !o.Inactive && metric(&o)/float64(max(1, o.Weight)) <= underloadRatio*metric(n)/float64(max(1, n.Weight))/over
	})
}

// hasEvacuatedSlowNode reports whether a slow node has handed off its slots. A rebalance would give them back.
func (c *Cluster) hasEvacuatedSlowNode() bool {
	for i := range c.Nodes {
		if n := &c.Nodes[i]; !n.Inactive && n.SlotBytes == 0 && c.slow(n) != nil {
			return true
		}
	}
	return false
}

// nodesOnMachine returns the number of nodes on n's machine, including n.
func (c *Cluster) nodesOnMachine(n *Node) (count int) {
	machine := n.MachineAt(n.Addr)
	for i := range c.Nodes {
		if o := &c.Nodes[i]; o.MachineAt(o.Addr) == machine {
			count++
		}
	}
	return count
}

// subject starts a sentence about nodes: "a is" or "a, b are".
func subject(addrs []string) string {
	if len(addrs) == 1 {
		return addrs[0] + " is"
	}
	return humanize.ShortList(addrs) + " are"
}

// unreachableNodes reports nodes that are down or unresponsive. That is critical only if slots are unserved.
func unreachableNodes(c *Cluster) (list []Advice) {
	if len(c.Down) > 0 {
		a := Advice{
			Severity: Warning, Kind: "node-down", Node: c.Down[0], Title: subject(c.Down) + " down",
			Figures: []string{"All slots are served."},
			Action:  "Restart each node that is down. If one is permanently lost, run `cachectl remove NODE`.",
		}
		if c.Slots.Unserved > 0 {
			a.Severity, a.Figures = Critical, []string{fmt.Sprintf("Unserved slots: %d. Requests for their keys fail.", c.Slots.Unserved)}
		}
		if c.Slots.UnderReplicated > 0 {
			a.Figures = append(a.Figures, fmt.Sprintf("Under-replicated slots: %d. Another failure can lose data.", c.Slots.UnderReplicated))
		}
		list = append(list, a)
	}
	if len(c.Silent) > 0 {
		a := Advice{
			Severity: Warning, Kind: "node-silent", Node: c.Silent[0], Title: subject(c.Silent) + " not responding",
			Figures: []string{fmt.Sprintf("%d of %d queried nodes did not respond.", len(c.Silent), len(c.Silent)+len(c.Nodes))},
			Action:  "Run `cachectl status`, and check the host and network of each unresponsive node.",
		}
		if c.NoQuorum {
			a.Severity, a.Figures = Critical, append(a.Figures, "The queried node has no quorum, so it serves no keys.")
			a.Action = "Restart the missing nodes, or repair the network or the disks. If they are permanently lost, run `cachectl recover`."
		}
		list = append(list, a)
	}
	return list
}
