// Package advice says what limits a cluster, when that limit is reached, and what to do about it.
//
// Each node sums up its own history ([Summarize]). The node that is asked collects these [Figures], and [Judge] applies the rules to them.
// Both are pure functions; only view.go talks to nodes. A false alarm teaches people to ignore advice. So each rule has a floor below
// which nothing matters, and compares a node with its limit or with the other nodes.
package advice

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/words"
	"github.com/ringcache/ringcache/server/internal/observe/resources"
)

// Severity says how urgent a piece of advice is.
type Severity string

// The severities.
const (
	Info     Severity = "info"     // nothing suffers yet
	Warning  Severity = "warning"  // act today
	Critical Severity = "critical" // act now
)

func (s Severity) rank() int { return slices.Index([]Severity{Critical, Warning, Info}, s) }

// Advice is one thing to do. Other tools rely on the names, and on the kinds.
type Advice struct {
	Severity Severity `json:"severity"`
	Kind     string   `json:"kind"`
	Node     string   `json:"node"`
	Title    string   `json:"title"`
	Figures  []string `json:"figures"`
	Action   string   `json:"action"`
}

// Cluster is what the rules know.
type Cluster struct {
	Nodes  []Node   // that have answered
	Down   []string // addresses
	Silent []string // addresses of nodes that have not answered, though they are not down, nor of an older version
	// Partial says that some nodes that may have slots have not answered. Shares of the whole cluster are not known then.
	Partial bool
	// Moving says that slots or copies are on their way between nodes. Memory grows then, and loads are uneven, without a fault.
	Moving bool
	// NoMajority says that the asking node has lost touch with the majority. It cannot tell then which nodes are down.
	NoMajority bool
}

// Node is one node of a [Cluster].
type Node struct {
	Figures
	Addr    string
	Zone    string
	Weight  int
	Resting bool // it is drained, or has weight 0: it is not meant to have a share

	Stalled   float64       // the share of the time in which its loops could not be reached, when it was asked
	RoundTrip time.Duration // the shortest from the asking node; 0 at that node itself
}

// Figures are what a node says of itself.
type Figures struct {
	resources.Capacity
	Evicts bool // at maxmemory it evicts keys, and refuses no writes

	Now    resources.Sample // the newest
	Recent Recent
	Growth struct{ Memory, Processor, Clients Trend }

	SlotOps   float64 // requests a second for the slots of which it is primary
	SlotBytes int64   // in these slots. A rebalance evens these out; with weights or zones, copies can be uneven on purpose.
	HotSlots  []Slot  // the most used first
	Largest   Slot    // by bytes
}

// Slot is a slot at its primary.
type Slot struct {
	Slot        int
	Keys, Bytes int64
	Ops         float64 // a second

	Key      string  // its most used key, as quoted text; "" = none stands out
	KeyOps   float64 // at least
	KeyError float64 // so many more at most, as nodes only sample the keys

	FewSamples bool // the slot is so new at its node that the samples cannot show whether one key stands out
}

// Judge applies all rules. The most urgent advice comes first. The list is never nil.
func Judge(c *Cluster) []Advice {
	all := []Advice{}
	for _, rule := range []func(*Cluster) []Advice{absent, memory, hotSpots, slowNodes, processor, clients, unevenLoad, unevenMemory, unevenClients, disk} {
		all = append(all, rule(c)...)
	}
	slices.SortStableFunc(all, func(a, b Advice) int { return cmp.Compare(a.Severity.rank(), b.Severity.rank()) })
	return all
}

// worst applies a rule to each node. Where several nodes need the same kind of advice, it keeps that for the most urgent one, and names the others.
// So a hundred nodes that fill up evenly give one piece of advice. Of nodes with the same severity, the one with the highest urgency counts.
func worst(c *Cluster, rule func(*Node) (a *Advice, urgency float64)) (list []Advice) {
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
	others := map[string][]string{} // by kind
	for _, f := range all {
		if slices.ContainsFunc(list, func(a Advice) bool { return a.Kind == f.Kind }) {
			others[f.Kind] = append(others[f.Kind], f.Node)
		} else {
			list = append(list, f.Advice)
		}
	}
	for i := range list {
		if more := others[list[i].Kind]; len(more) > 0 {
			list[i].Figures = append(list[i].Figures, "The same goes for "+words.Few(more)+".")
		}
	}
	return list
}

// others is a figure of the other nodes that work: its median, or the higher of the two in the middle. Nodes for which the figure has no
// meaning say so with a negative number. ok is false if no node is left.
func (c *Cluster) others(n *Node, figure func(*Node) float64) (typical float64, ok bool) {
	var list []float64
	for i := range c.Nodes {
		if o := &c.Nodes[i]; o != n && !o.Resting && figure(o) >= 0 {
			list = append(list, figure(o))
		}
	}
	return median(list), len(list) > 0
}

// overShare is how many times its share a node has of a figure, by the weights of the nodes that work.
func (c *Cluster) overShare(n *Node, figure func(*Node) float64) float64 {
	total, weights := 0.0, 0
	for i := range c.Nodes {
		if o := &c.Nodes[i]; o == n || !o.Resting {
			total, weights = total+figure(o), weights+max(1, o.Weight)
		}
	}
	if total <= 0 {
		return 1
	}
	return figure(n) / total * float64(weights) / float64(max(1, n.Weight))
}

// rebalanceHelps reports whether a rebalance would take some of a figure from a node: because it has far more than its share, or because
// another node has next to nothing, as a new one does.
func (c *Cluster) rebalanceHelps(n *Node, figure func(*Node) float64) bool {
	if c.Partial || c.sparesSlowNode() {
		return false
	}
	over := c.overShare(n, figure)
	return over >= unevenBy || over > 1 && slices.ContainsFunc(c.Nodes, func(o Node) bool {
		return !o.Resting && figure(&o)/float64(max(1, o.Weight)) <= muchLess*figure(n)/float64(max(1, n.Weight))/over
	})
}

// sparesSlowNode reports whether a slow node has handed its slots over. A rebalance would give them back.
func (c *Cluster) sparesSlowNode() bool {
	for i := range c.Nodes {
		if n := &c.Nodes[i]; !n.Resting && n.SlotBytes == 0 && c.slow(n) != nil {
			return true
		}
	}
	return false
}

// sharers is how many nodes run on the machine of a node, itself included.
func (c *Cluster) sharers(n *Node) (count int) {
	machine := n.MachineAt(n.Addr)
	for i := range c.Nodes {
		if o := &c.Nodes[i]; o.MachineAt(o.Addr) == machine {
			count++
		}
	}
	return count
}

// absent tells of nodes of which nothing else can be said.
func absent(c *Cluster) (list []Advice) {
	if len(c.Down) > 0 {
		list = append(list, Advice{
			Severity: Critical, Kind: "node-down", Node: c.Down[0], Title: "Down: " + words.Few(c.Down),
			Figures: []string{fmt.Sprintf("Nodes that are down: %d. Nodes that answer: %d.", len(c.Down), len(c.Nodes))},
			Action:  "Start what is down. If a node will not come back, remove it with `cachectl remove`.",
		})
	}
	if len(c.Silent) > 0 {
		a := Advice{
			Severity: Warning, Kind: "node-silent", Node: c.Silent[0], Title: "No answer from " + words.Few(c.Silent),
			Figures: []string{fmt.Sprintf("Nodes that did not answer in time: %d. Nodes that answer: %d.", len(c.Silent), len(c.Nodes))},
			Action:  "Look at `cachectl status`, and at the machine and the network of each node that is silent.",
		}
		if c.NoMajority {
			a.Severity, a.Figures = Critical, append(a.Figures, "Without a majority of the nodes, nothing is served here.")
			a.Action = "Start the missing nodes, or repair the network. If they are gone for good, see `cachectl recover`."
		}
		list = append(list, a)
	}
	return list
}
