package advice

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/humanize"
	"github.com/ringcache/ringcache/internal/sizing"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

const (
	nearlyFull  = 0.9            // fraction of the memory or client limit that triggers a warning
	saturated   = 0.85           // CPU utilization above which requests queue up
	soon        = 24 * time.Hour // growth that reaches a limit within this time is a warning
	verySoon    = 10 * time.Minute
	minDiskFree = 64 << 20 // bytes that should be free: the data directory takes a few megabytes
)

// Limit describes how close a node is to exhausting one resource. Its JSON names are a public interface.
type Limit struct {
	Resource string  `json:"resource"` // memory, processor or clients
	Node     string  `json:"node"`
	Used     float64 `json:"used"` // bytes, CPU cores or connections
	Limit    float64 `json:"limit"`
	Share    float64 `json:"share"`                  // Used / Limit
	Reached  int64   `json:"reached_in_s,omitempty"` // forecast seconds until Limit; omitted without steady growth
	Text     string  `json:"text"`                   // Used and Limit in human-readable form
}

func (n *Node) limit(resource string, used, limit float64, growth Trend, text string) Limit {
	l := Limit{Resource: resource, Node: n.Addr, Used: used, Limit: limit, Text: text}
	if limit > 0 {
		l.Share = used / limit
	}
	if in, ok := growth.timeToExhaust(limit - used); ok {
		l.Reached = int64(math.Ceil(in.Seconds()))
	}
	return l
}

func (l *Limit) timeLeft() time.Duration { return time.Duration(l.Reached) * time.Second }

// within reports whether the limit is forecast to be reached within d.
func (l *Limit) within(d time.Duration) bool { return l.Reached > 0 && l.timeLeft() <= d }

// urgency is higher the sooner the limit is reached. Without growth it equals Share.
func (l *Limit) urgency() float64 {
	if l.within(soon) {
		return 1 + 1/float64(l.Reached)
	}
	return l.Share
}

// Limits returns, for each resource, the node closest to exhausting it, most urgent first. It never returns nil.
func Limits(c *Cluster) []Limit {
	list := []Limit{}
	nearer := func(a, b Limit) int { return cmp.Compare(b.urgency(), a.urgency()) }
	for _, of := range []func(*Node) Limit{c.memoryLimit, processorLimit, clientLimit} {
		var all []Limit
		for i := range c.Nodes {
			if l := of(&c.Nodes[i]); l.Limit > 0 {
				all = append(all, l)
			}
		}
		if len(all) > 0 {
			list = append(list, slices.MinFunc(all, nearer))
		}
	}
	slices.SortStableFunc(list, nearer)
	return list
}

// capped reports whether maxmemory is reached before the machine is full.
func (n *Node) capped() bool {
	overhead := max(0, n.Now.MemoryResident-n.Now.MemoryUsed)
	return n.MemoryLimit > 0 && (n.MemoryMachine == 0 || n.MemoryLimit+overhead < n.MemoryMachine)
}

func (c *Cluster) memoryLimit(n *Node) Limit {
	growth := n.Growth.Memory
	if c.Moving {
		growth = Trend{}
	}
	used, limit, name := n.Now.MemoryUsed, n.MemoryLimit, "maxmemory"
	if !n.capped() {
		used, limit, name = n.Now.MemoryResident, n.MemoryMachine, "system memory"
	}
	return n.limit("memory", float64(used), float64(limit), growth, fmt.Sprintf("%s of %s (%s)", humanize.Bytes(used), humanize.Bytes(limit), name))
}

// processorLimit returns n's CPU use against its CPU count or, if that is lower, its number of event loops.
func processorLimit(n *Node) Limit {
	limit := min(n.Processors, float64(n.Loops))
	used := min(n.Recent.CPU, limit)
	return n.limit("processor", used, limit, n.Growth.Processor, humanize.Percent(used)+" of "+humanize.Percent(limit)+" CPU")
}

func clientLimit(n *Node) Limit {
	text := fmt.Sprintf("%d of %d connections", n.Now.Clients, n.MaxClients)
	return n.limit("clients", float64(n.Now.Clients), float64(n.MaxClients), n.Growth.Clients, text)
}

// canEvict reports whether eviction keeps n within its memory limit. A node counts TTLs only in its primary slots, so
// under a volatile policy one that holds only replicas is judged by the other nodes' keys.
func (c *Cluster) canEvict(n *Node) bool {
	if n.Volatile && n.Now.Keys == 0 && slices.ContainsFunc(c.Nodes, func(o Node) bool { return o.Evicts }) {
		return n.capped()
	}
	return n.capped() && n.Evicts
}

// atMemoryLimit says what happens when n is full.
func (n *Node) atMemoryLimit() string {
	switch {
	case !n.capped():
		return "At the limit, the operating system kills the process."
	case n.Volatile:
		return "At the limit, the node evicts only keys with a TTL, and rejects writes when none are left."
	case n.Evicts:
		return "At the limit, the node evicts keys."
	}
	return "At the limit, the node rejects writes."
}

// memory reports nodes that are full or soon will be. A node that evicts is expected to be full.
func memory(c *Cluster) []Advice {
	return worstPerKind(c, func(n *Node) (*Advice, float64) {
		l := c.memoryLimit(n)
		a := &Advice{Severity: Warning, Kind: "memory-full", Figures: []string{fmt.Sprintf("Used: %s, or %s.", l.Text, humanize.Percent(l.Share))}}
		then := n.atMemoryLimit()
		switch evicts := c.canEvict(n); {
		case n.MemoryLimit > 0 && n.Now.MemoryUsed > n.MemoryLimit/2 && max(n.Recent.Refused, float64(n.Now.Refused)) > 0:
			a.Severity, a.Title = Critical, n.Addr+" is out of memory and rejects writes"
			a.Figures = append(a.Figures, fmt.Sprintf("OOM errors: %.1f per second.", max(n.Recent.Refused, float64(n.Now.Refused))))
			cause, remedy := n.policyAdvice()
			if cause != "" {
				a.Figures = append(a.Figures, cause)
			}
			a.Action = remedy
		case evicts && l.Share >= nearlyFull:
			return nil, 0
		case l.within(soon):
			if l.within(verySoon) {
				a.Severity = Critical
			}
			if evicts {
				a.Severity = Info
			}
			g := n.Growth.Memory
			a.Kind, a.Title = "memory-growing", fmt.Sprintf("%s will reach its memory limit in about %s", n.Addr, humanize.Duration(l.timeLeft()))
			a.Figures = append(a.Figures, fmt.Sprintf("Growth: %s per minute over the last %s.", humanize.Bytes(int64(60*g.PerSecond)), humanize.Duration(g.Over)), then)
		case l.Share >= nearlyFull:
			a.Title = n.Addr + " is close to its memory limit"
			a.Figures = append(a.Figures, fmt.Sprintf("Free: %s. %s", humanize.Bytes(int64(max(0, l.Limit-l.Used))), then))
		default:
			return nil, 0
		}
		a.Action += c.memoryAction(n)
		if a.Severity == Info {
			a.Action = "Act only if you want to avoid evictions. " + a.Action
		}
		return a, l.urgency()
	})
}

// policyAdvice explains the part of the eviction policy in n's OOM errors. remedy is empty, or ends with a space.
func (n *Node) policyAdvice() (cause, remedy string) {
	const evictAny = "run `CONFIG SET maxmemory-policy allkeys-density` (or `allkeys-lru`)"
	const orElse = ". To keep all keys, add memory instead. "
	policy := "The eviction policy is " + n.MemoryPolicy
	switch {
	case n.MemoryPolicy == "": // an older node
		return "", ""
	case n.MemoryPolicy == store.NoEviction.String():
		return policy + ", so no key is evicted.", "If this is a cache, " + evictAny + orElse
	case n.Volatile:
		return policy + ", which evicts only keys with a TTL.", "If this is a cache, give more keys a TTL, or " + evictAny + orElse
	}
	return policy + ", but eviction does not free enough memory.", ""
}

// memoryBudget returns the highest maxmemory that n's machine allows.
func (c *Cluster) memoryBudget(n *Node) int64 {
	return sizing.Advised(n.MemoryMachine / int64(c.nodesOnMachine(n)))
}

const addNode = "add a node and run `cachectl rebalance`"

// memoryAction recommends the cheapest way to relieve n's memory.
func (c *Cluster) memoryAction(n *Node) string {
	const worthRaising = 1.2 // suggest a higher maxmemory only if the machine allows this multiple of it
	sharers, shared := c.nodesOnMachine(n), ""
	if sharers > 1 {
		shared = fmt.Sprintf(", shared by %d nodes", sharers)
	}
	machine := "The host has " + humanize.Bytes(n.MemoryMachine) + shared + "."
	budget := c.memoryBudget(n)
	switch {
	case !c.Partial && c.shareRatio(n, slotBytes) >= overloadRatio && n.hasLargeSlot():
		return splitSlot(n)
	case c.rebalanceHelps(n, slotBytes):
		return "Run `cachectl rebalance`: other nodes hold less data."
	case !n.capped():
		return fmt.Sprintf("%s Set `maxmemory` to `%s` or less, so that the node evicts keys or rejects writes instead of being killed. For more capacity, %s.",
			machine, megabytes(budget), addNode)
	case float64(budget) >= worthRaising*float64(n.MemoryLimit):
		return fmt.Sprintf("Raise `maxmemory` to `%s` on this node, or %s. %s",
			megabytes(min(budget, 2*n.MemoryLimit)), addNode, machine)
	}
	return machine + " That is too little for a higher `maxmemory`, so " + addNode + "."
}

// megabytes formats n bytes as a setting value.
func megabytes(n int64) string { return fmt.Sprintf("%dmb", max(1, n>>20)) }

// processor reports nodes that are CPU-bound or soon will be.
func processor(c *Cluster) []Advice {
	return worstPerKind(c, func(n *Node) (*Advice, float64) {
		l := processorLimit(n)
		a := &Advice{Severity: Warning, Kind: "processor", Figures: []string{
			fmt.Sprintf("Usage: %s (100%% = one core) over the last %s, at %.0f ops/s.", l.Text, humanize.Duration(n.Recent.Over), n.Recent.Ops),
		}}
		switch g := n.Growth.Processor; {
		case l.Share >= saturated:
			a.Title = n.Addr + " is CPU-bound"
		case l.Share >= saturated/2 && l.within(soon):
			a.Severity, a.Title = Info, fmt.Sprintf("%s will reach its CPU limit in about %s", n.Addr, humanize.Duration(l.timeLeft()))
			a.Figures = append(a.Figures, fmt.Sprintf("Growth: %s CPU per hour over the last %s.", humanize.Percent(3600*g.PerSecond), humanize.Duration(g.Over)))
		default:
			return nil, 0
		}
		switch {
		case len(c.hot(n)) > 0:
			a.Action = "Fix the node's hot key or slot first: adding nodes does not spread that load."
		case n.SlotOps >= minLoadOps && c.rebalanceHelps(n, slotOps):
			a.Action = "Run `cachectl rebalance`: other nodes have less load."
		case n.Processors/float64(c.nodesOnMachine(n)) >= float64(n.Loops+1):
			a.Action = fmt.Sprintf("Restart the node with more `--threads` (now %d, on %.3g cores), or %s.", n.Loops, n.Processors, addNode)
		default:
			a.Action = "Give the node more CPU cores, or " + addNode + "."
		}
		return a, l.urgency()
	})
}

// clients reports nodes that are close to their connection limit.
func clients(c *Cluster) []Advice {
	return worstPerKind(c, func(n *Node) (*Advice, float64) {
		l := clientLimit(n)
		a := &Advice{
			Severity: Warning, Kind: "clients", Figures: []string{"In use: " + l.Text + "."},
			Action: "Check `CLIENT LIST` for leaked connections. If there are none, raise `maxclients` and the open file limit.",
		}
		switch g := n.Growth.Clients; {
		case l.Share >= nearlyFull:
			a.Title = n.Addr + " is close to its connection limit"
		case l.Share >= nearlyFull/4 && l.within(soon):
			a.Title = fmt.Sprintf("%s will reach its connection limit in about %s", n.Addr, humanize.Duration(l.timeLeft()))
			a.Figures = append(a.Figures, fmt.Sprintf("Growth: %.0f connections per hour over the last %s.", 3600*g.PerSecond, humanize.Duration(g.Over)))
		default:
			return nil, 0
		}
		return a, l.urgency()
	})
}

// disk reports nodes that may soon be unable to persist the cluster map, or to compact their journal.
func disk(c *Cluster) []Advice {
	return worstPerKind(c, func(n *Node) (*Advice, float64) {
		need, what := min(minDiskFree, n.DiskTotal/10), "the cluster map."
		if c.AppendOnly {
			need, what = max(need, n.Now.PlainMemory()), "its journal. A compaction writes all its keys once more."
		}
		if n.DiskTotal == 0 || n.Now.TimeMilli == 0 || n.Now.DiskFree >= need {
			return nil, 0
		}
		return &Advice{
			Severity: Warning, Kind: "disk", Title: n.Addr + " is low on disk space",
			Figures: []string{fmt.Sprintf("Free: %s of %s.", humanize.Bytes(n.Now.DiskFree), humanize.Bytes(n.DiskTotal))},
			Action:  "Free up space for the data directory, where the node stores " + what,
		}, -float64(n.Now.DiskFree)
	})
}
