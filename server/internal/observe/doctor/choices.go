package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/internal/humanize"
)

// These checks cover the items of docs/production.md for which no setting is wrong in itself. They say what the
// operator has chosen, and never report a Problem.

// Choices are settings of a node whose right values depend on the application.
type Choices struct {
	AsyncAcks      bool // acks primary
	AtomicMultiKey bool // also if StrictOrder implies it
	StrictOrder    bool
	ServesHTTP     bool
}

// checkChoices notes the nodes whose choices match. It skips nodes that are too old to report them.
func (f *Facts) checkChoices(text, action string, match func(*Choices) bool) []Finding {
	return f.checkNodes(Note, action, func(n *Node) string { return textIf(n.Choices != nil && match(n.Choices), "%s", text) })
}

// stated is the finding of a check that only describes a choice.
func stated(text string) []Finding { return []Finding{{Result: OK, Text: text}} }

func eviction(f *Facts) []Finding {
	byPolicy := map[string][]string{}
	for i := range f.Nodes {
		byPolicy[f.Nodes[i].Policy] = append(byPolicy[f.Nodes[i].Policy], f.Nodes[i].Addr)
	}
	if len(byPolicy) > 1 {
		return []Finding{{
			Result: Note, Text: "Nodes have different eviction policies: " + listGroups(byPolicy) + ".",
			Action: "Choose one with `CONFIG SET maxmemory-policy`.",
		}}
	}
	switch limited := slices.IndexFunc(f.Nodes, func(n Node) bool { return n.MemoryLimit > 0 }); {
	case limited < 0:
		return stated("No key is evicted, because maxmemory is not set.")
	case f.Nodes[0].evictsAnyKey():
		return stated(fmt.Sprintf("A full node evicts any key (%s). Queues, locks and sessions need noeviction.", f.Nodes[0].Policy))
	case strings.HasPrefix(f.Nodes[0].Policy, "volatile-"):
		return stated(fmt.Sprintf("A full node evicts keys with a TTL (%s), which locks and sessions have too.", f.Nodes[0].Policy))
	}
	return stated("No key is evicted: a full node rejects writes.")
}

func (n *Node) evictsAnyKey() bool { return strings.HasPrefix(n.Policy, "allkeys-") }

// listGroups formats the addresses of the nodes that have each value.
func listGroups(byValue map[string][]string) string {
	var each []string
	for _, value := range slices.Sorted(maps.Keys(byValue)) {
		each = append(each, value+" on "+humanize.ShortList(byValue[value]))
	}
	return strings.Join(each, "; ")
}

// durability looks for settings and conditions under which the replicas protect less than their number suggests.
func durability(f *Facts) []Finding {
	if f.Status.Replicas == 0 || len(f.Status.Nodes) < 2 {
		return stated("No write waits for a replica, because there is none.")
	}
	list := f.checkChoices("With acks primary, a failover can lose acknowledged writes.", "Set `acks in-sync`, unless that is acceptable.",
		func(c *Choices) bool { return c.AsyncAcks })
	if f.Status.Replicas > 1 {
		return list
	}
	for _, s := range shortfalls(f) {
		list = addFinding(list, Note, s.node.Addr,
			textIf(s.node.evictsAnyKey(), "The cache is too full to rebuild a failed node's replicas at once. A second failure meanwhile loses whole slots."),
			"If misses on that scale would hurt, add memory or set `replicas 2`.")
	}
	return list
}

func atomicity(f *Facts) []Finding {
	atomic, split := f.groupByChoice(func(c *Choices) bool { return c.AtomicMultiKey })
	ordered, unordered := f.groupByChoice(func(c *Choices) bool { return c.StrictOrder })
	switch {
	case len(atomic) == 0:
		return stated("MSET, MGET and DEL are not atomic across slots, and pipelines are ordered only within a slot. " +
			"If clients rely on atomicity, set atomic-multikey yes. If they also rely on the order, set strict-order yes.")
	case len(ordered) > 0 && len(unordered) > 0:
		return []Finding{{
			Result: Note, Nodes: unordered, Text: "Pipelines are not ordered across slots through these nodes, but through the others.",
			Action: "Choose one value with `CONFIG SET strict-order`.",
		}}
	case len(split) > 0:
		return []Finding{{
			Result: Note, Nodes: split, Text: "MSET, MGET and DEL are not atomic through these nodes, but through the others.",
			Action: "Choose one value with `CONFIG SET atomic-multikey`.",
		}}
	case len(ordered) == 0:
		return stated("MSET, MGET and DEL are atomic across slots, but pipelines are ordered only within a slot. If clients need more, set strict-order yes.")
	}
	return stated("MSET, MGET and DEL are atomic, and pipelines are ordered across slots.")
}

// groupByChoice returns the addresses of the nodes whose choices match, and of the others that report any.
func (f *Facts) groupByChoice(match func(*Choices) bool) (yes, no []string) {
	for i := range f.Nodes {
		switch n := &f.Nodes[i]; {
		case n.Choices == nil:
		case match(n.Choices):
			yes = append(yes, n.Addr)
		default:
			no = append(no, n.Addr)
		}
	}
	return yes, no
}

func monitoring(f *Facts) []Finding {
	return f.checkChoices("The HTTP port is off, so there are no metrics and no health checks.", "Set `http-port`, and give load balancers the path /ready.",
		func(c *Choices) bool { return !c.ServesHTTP })
}
