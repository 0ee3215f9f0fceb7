// Package doctor checks a cluster's machines, settings and replica placement against docs/production.md.
//
// [Examine] is a pure function of [Facts]; only view.go contacts nodes. Load-related checks belong in package advice.
package doctor

import (
	"fmt"
	"slices"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/humanize"
	"github.com/ringcache/ringcache/internal/sizing"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/observe/resources"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// The results of a check.
const (
	OK      = "ok"
	Note    = "note"    // informational, or the check could not run
	Problem = "problem" // needs action
)

// Finding is one result of a check. Its JSON names are a public interface.
type Finding struct {
	Check  string   `json:"check"`
	Result string   `json:"result"`
	Nodes  []string `json:"nodes"` // affected nodes; empty if cluster-wide
	Text   string   `json:"text"`
	Action string   `json:"action,omitempty"`
}

// Facts is the input of the checks.
type Facts struct {
	Now    time.Time
	Status client.Status
	Slots  []admin.SlotRange
	Zones  []string // zone of each node index used in Slots

	Nodes  []Node   // the nodes that replied
	Older  []string // addresses of nodes too old to support the RPC
	Silent []string // addresses of nodes that are down or did not reply
}

// Node is a node's self-reported setup.
type Node struct {
	resources.Capacity
	Version       string
	OpenFiles     int64  // file descriptor limit; 0 = unlimited
	WantedClients int    // maxclients as configured, before the open file limit caps it
	Overcommit    string // vm.overcommit_memory; "" = the system has no such setting
	MemoryUsed    int64
	MemorySaved   int64 // by value-compression, which neither the journal nor a handoff has
	Policy        string
	Rejected      uint64 // connections refused by maxclients
	TLS           stats.TLS
	JournalDamage string   // what loading the journal has found, or ""
	JournalsAside []string // paths of the latest journals that were set aside
	AsideBytes    int64    // the size of all of them
	RDB           stats.RDBFile
	RedisFiles    []string // paths of Redis's files that the node has not loaded

	Choices *Choices // nil from nodes up to 0.4.0

	JournalCompressed bool

	GracePeriod time.Duration // the setting shutdown-grace-period; 0 = unknown

	Addr string `json:"-"`
}

// Examine runs all checks. Each has at least one finding.
func Examine(f *Facts) (all []Finding) {
	for _, check := range []struct {
		name   string
		run    func(*Facts) []Finding
		okText string // for when run finds nothing
	}{
		{"nodes", nodes, fmt.Sprintf("All %d nodes respond.", len(f.Nodes))},
		{"links", func(*Facts) []Finding { return nil }, "No node reports a cut or slow link."},
		{"slots", slots, "All slots are served and fully replicated."},
		{"durability", durability, "A write is acknowledged once its in-sync replicas have it."},
		{"zones", zones, "Each slot's primary and replicas are spread across zones."},
		{"machines", machines, "Replicas and voters are spread across machines."},
		{"versions", versions, "All responding nodes run the same version."},
		{"clocks", clocks, "No clock skew detected above " + humanize.Micros(float64(noticedSkew.Microseconds())) + "."},
		{"open-files", openFiles, "The open file limit is high enough for maxclients."},
		{"overcommit", overcommit, "No host has vm.overcommit_memory set to 2."},
		{"memory", memory, "maxmemory fits the hosts' memory and the data."},
		{"eviction", eviction, ""},
		{"atomicity", atomicity, ""},
		{"shutdown", gracePeriods, "No node's shutdown-grace-period is too short to hand off its data."},
		{"disk", disk, "All nodes can write to their data directories."},
		{"journal", journals, journalsText(f)},
		{"tls", certificates, tlsText(f)},
		{"passwords", passwords, "No node accepts remote connections without a password."},
		{"monitoring", monitoring, "All nodes serve metrics and health checks."},
	} {
		found := withProblems(check.run(f), f, check.name)
		if len(found) == 0 {
			found = []Finding{{Result: OK, Text: check.okText}}
		}
		for _, one := range found {
			one.Check, one.Nodes = check.name, append([]string{}, one.Nodes...)
			all = append(all, one)
		}
	}
	return all
}

// checkNodes returns findings for the nodes where problem returns a text. Equal texts share one finding.
func (f *Facts) checkNodes(result, action string, problem func(*Node) string) (list []Finding) {
	for i := range f.Nodes {
		list = addFinding(list, result, f.Nodes[i].Addr, problem(&f.Nodes[i]), action)
	}
	return list
}

func addFinding(list []Finding, result, node, text, action string) []Finding {
	switch i := slices.IndexFunc(list, func(f Finding) bool { return f.Text == text }); {
	case text == "":
	case i >= 0:
		list[i].Nodes = append(list[i].Nodes, node)
	default:
		list = append(list, Finding{Result: result, Nodes: []string{node}, Text: text, Action: action})
	}
	return list
}

func textIf(holds bool, format string, args ...any) string {
	if !holds {
		return ""
	}
	return fmt.Sprintf(format, args...)
}

func nodes(f *Facts) (list []Finding) {
	if f.Status.UnknownSince != 0 {
		list = append(list, Finding{Result: Problem, Text: "The queried node has no quorum.", Action: "Restart the missing nodes. If they are lost, run `cachectl recover`."})
	}
	for _, addr := range f.Silent {
		list = addFinding(list, Problem, addr, "Not checked: down or not responding.", "Restart the node. If it is permanently lost, run `cachectl remove NODE`.")
	}
	for _, addr := range f.Older {
		list = addFinding(list, Note, addr, "Not checked: the node's version is too old.", "")
	}
	if n := len(f.Status.Nodes); n < 3 {
		list = append(list, Finding{Result: Note, Text: "With fewer than three nodes, one failure can cost the quorum.", Action: "Run three nodes or more."})
	}
	return list
}

func slots(f *Facts) []Finding {
	switch s := f.Status.Slots; {
	case f.Status.Waiting.Slots > 0:
		return []Finding{{Result: Problem, Text: f.Status.WaitingText() + ".", Action: "See `cachectl status`."}}
	case s.Unserved > 0:
		return []Finding{{Result: Problem, Text: fmt.Sprintf("%d slots are not served.", s.Unserved), Action: "Restart the nodes that are not up in `cachectl status`."}}
	case s.UnderReplicated > 0:
		return []Finding{{
			Result: Problem, Text: fmt.Sprintf("%d slots are under-replicated.", s.UnderReplicated), Action: "Do not stop a node until `cachectl wait` succeeds.",
		}}
	case (f.Status.Replicas == 0 || len(f.Status.Nodes) < 2) && f.Status.Persistence.AppendOnly:
		return []Finding{{Result: Note, Text: "There are no replicas, so a node's keys are unavailable while it is down, and lost with its disk."}}
	case f.Status.Replicas == 0 || len(f.Status.Nodes) < 2:
		return []Finding{{Result: Note, Text: "There are no replicas, so a node failure loses that node's keys."}}
	}
	return nil
}

// zones looks for slots that are in fewer zones than they could be. Nodes without a zone count as one zone, as they do
// for the placement.
func zones(f *Facts) []Finding {
	all := map[string]bool{}
	for _, n := range f.Status.Nodes {
		if n.State != client.StateDraining && n.State != client.StateDown {
			all[n.Zone] = true
		}
	}
	switch {
	case len(all) == 1 && all[""]:
		return []Finding{{Result: OK, Text: "No zones are configured, so replicas can be on any node."}}
	case len(all) <= 1 && f.Status.Persistence.AppendOnly:
		return []Finding{{Result: Note, Text: "All active nodes are in one zone, so a zone failure stops the cluster.", Action: "Start nodes in another zone."}}
	case len(all) <= 1:
		return []Finding{{Result: Note, Text: "All active nodes are in one zone, so a zone failure loses all data.", Action: "Start nodes in another zone."}}
	}
	crowded, alone := 0, 0
	for _, r := range f.Slots {
		holders, in := slices.Concat([]int{r.Primary}, r.Replicas, r.Lagging), map[string]bool{}
		for _, n := range holders {
			in[f.Zones[n]] = true
		}
		if len(in) < min(len(all), len(holders)) {
			if crowded += int(r.End-r.Start) + 1; len(in) == 1 {
				alone += int(r.End-r.Start) + 1
			}
		}
	}
	const action = "Run `cachectl rebalance`."
	switch {
	case alone > 0:
		return []Finding{{Result: Problem, Text: fmt.Sprintf("%d slots have no replica outside their primary's zone.", alone), Action: action}}
	case crowded > 0:
		return []Finding{{Result: Note, Text: fmt.Sprintf("%d slots are in fewer zones than they could be.", crowded), Action: action}}
	}
	return nil
}

// machines says why there is nothing to check. The status reports the problems.
func machines(f *Facts) []Finding {
	names := map[string]bool{}
	for _, n := range f.members() {
		names[n.machine] = true
	}
	switch {
	case names[""]:
		return []Finding{{Result: OK, Text: "Some nodes name no machine, so replicas can be on any machine."}}
	case len(names) == 1:
		return []Finding{{Result: OK, Text: "All nodes are on one machine, so they fail together."}}
	}
	return nil
}

// noticedSkew is the least clock skew that gets a note. Keys expire by their primary's clock.
const noticedSkew = 100 * time.Millisecond

// clocks notes skew that is too small to be a problem of the status.
func clocks(f *Facts) []Finding {
	skew, ahead, behind := f.Status.ClockSkew()
	if skew < noticedSkew || f.Status.HasProblem(client.ProblemClockSkew) {
		return nil
	}
	return []Finding{{
		Result: Note, Nodes: []string{ahead, behind}, Action: "Run NTP on all hosts.",
		Text: fmt.Sprintf("The clock of %s is %s ahead of %s. A failover shifts expiry times by that much.", ahead, skew, behind),
	}}
}

func openFiles(f *Facts) []Finding {
	return slices.Concat(
		f.checkNodes(Problem, "Raise the limit with `ulimit -n` or `LimitNOFILE`, or lower `maxclients`.", func(n *Node) string {
			return textIf(n.MaxClients < n.WantedClients, "The limit of %d open files allows %d clients, but maxclients is %d.", n.OpenFiles, n.MaxClients, n.WantedClients)
		}),
		f.checkNodes(Note, "If this continues, raise `maxclients`.", func(n *Node) string {
			return textIf(n.Rejected > 0, "Connections were rejected at the connection limit.")
		}),
	)
}

// overcommit checks vm.overcommit_memory. Unlike Redis it accepts 0, because a node never forks.
func overcommit(f *Facts) []Finding {
	return f.checkNodes(Problem, "Run `sysctl vm.overcommit_memory=1`, and add the setting to /etc/sysctl.conf.", func(n *Node) string {
		return textIf(n.Overcommit == "2", "vm.overcommit_memory is 2, so allocations can fail even though memory is free.")
	})
}

func memory(f *Facts) []Finding {
	type machine struct{ nodes, limits int64 }
	machines := map[string]machine{}
	for i := range f.Nodes {
		n := &f.Nodes[i]
		m := machines[n.MachineAt(n.Addr)]
		machines[n.MachineAt(n.Addr)] = machine{m.nodes + 1, m.limits + min(n.MemoryLimit, n.MemoryMachine)}
	}
	return slices.Concat(
		f.checkNodes(Note, "Set `maxmemory`.", func(n *Node) string {
			return textIf(n.MemoryLimit == 0, "maxmemory is not set, so data can use all system memory.")
		}),
		f.checkNodes(Problem, "Set `maxmemory` to `75%`, which also leaves enough of a small container.", func(n *Node) string {
			return textIf(sizing.TooHigh(n.MemoryLimit, n.MemoryMachine),
				"maxmemory is %s of %s system memory, which leaves too little for buffers.", humanize.Bytes(n.MemoryLimit), humanize.Bytes(n.MemoryMachine))
		}),
		f.checkNodes(Note, "Lower `maxmemory`, unless each node has a container with that much memory.", func(n *Node) string {
			m := machines[n.MachineAt(n.Addr)]
			return textIf(m.nodes > 1 && m.limits > n.MemoryMachine/5*4,
				"The %d nodes on this host have a combined maxmemory of %s, and the host has %s.", m.nodes, humanize.Bytes(m.limits), humanize.Bytes(n.MemoryMachine))
		}),
		headroom(f),
	)
}

func disk(f *Facts) (list []Finding) {
	for _, n := range f.Status.Nodes {
		list = addFinding(list, Problem, n.Addr, textIf(n.Disk != "", "Disk error: %q.", n.Disk), "Free up space on the disk, or repair it.")
	}
	return list
}

func passwords(f *Facts) (list []Finding) {
	for _, n := range f.Status.Nodes {
		list = addFinding(list, Problem, n.Addr, textIf(n.Open, "Remote clients can read and write all keys without a password."), "Set `requirepass`. If ACL defines the default user, give it a password or turn it off.")
		list = addFinding(list, Problem, n.Addr, textIf(n.OpenBus, "The password does not protect the cluster bus."), "Upgrade all nodes and give them the same `requirepass`. ACL users need a cluster secret.")
		list = addFinding(list, Problem, n.Addr,
			textIf(n.UserEditsPending, "The cluster has not applied this node's users or `requirepass`."),
			"Restart all nodes with the current files. The node's log names the users.")
	}
	return list
}
