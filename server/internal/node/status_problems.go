package node

import (
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/humanize"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

// problems returns Status.Problems, which the verdict, cachectl, the doctor, the dashboard and the metrics all show.
// Each check returns the zero Problem if it finds nothing. No text begins with an address, which scripts would take for
// a row of cachectl's table.
func (c *clusterState) problems(st *client.Status) []client.Problem {
	if st.UnknownSince != 0 {
		return nil // the view is stale
	}
	domains := c.domains()
	return slices.DeleteFunc([]client.Problem{
		c.cutLinks(st), c.slowLinks(st), degradedNodes(st), c.stalledReplicas(st), c.shortOfMemory(st),
		pendingPersistence(st), importModeOn(st), c.unevenSlots(st), zoneProblem(st),
		slowDisks(st), clockSkew(st), c.passwordProblem(st), c.timeoutMismatch(),
		c.sharedMachines(st, domains), c.machineQuorum(st, domains),
	}, func(p client.Problem) bool { return p.Kind == "" })
}

// aboutNodes returns a problem if any node is affected. format gets their addresses.
func aboutNodes(st *client.Status, kind, format, action string, affected func(*client.NodeStatus) bool) client.Problem {
	nodes := addrsOf(st, affected)
	if len(nodes) == 0 {
		return client.Problem{}
	}
	return client.Problem{Kind: kind, Nodes: nodes, Text: fmt.Sprintf(format, humanize.ShortList(nodes)), Action: action}
}

func addrsOf(st *client.Status, match func(*client.NodeStatus) bool) (addrs []string) {
	for i := range st.Nodes {
		if n := &st.Nodes[i]; match(n) {
			addrs = append(addrs, n.Addr)
		}
	}
	return addrs
}

func (c *clusterState) cutLinks(st *client.Status) client.Problem {
	action := "Check the routes and firewalls between these nodes' bus ports."
	if slices.ContainsFunc(c.view.BadLinks, func(l control.BadLink) bool { return l.State == control.LinkRejected }) {
		action = "A handshake fails: give these nodes the same CAs and cluster secret. `cachectl logs` shows the error."
	}
	return c.aboutLinks(st, client.ProblemLinkCut, "cut", action, control.LinkCut, control.LinkRejected)
}

func (c *clusterState) slowLinks(st *client.Status) client.Problem {
	const action = "Check the network and the load of these nodes. If the distance is intended, raise `node-timeout` above ten round trips."
	return c.aboutLinks(st, client.ProblemLinkSlow, "slow", action, control.LinkSlow)
}

// aboutLinks returns a problem if any link is in one of the states.
func (c *clusterState) aboutLinks(st *client.Status, kind, adjective, action string, states ...control.LinkState) client.Problem {
	var links []string
	ends := map[ring.NodeID]bool{}
	for _, l := range c.view.BadLinks {
		if a, b := c.m.Node(c.m.IndexOf(l.A)), c.m.Node(c.m.IndexOf(l.B)); a != nil && b != nil && slices.Contains(states, l.State) {
			if compareAddrs(a.Addr, b.Addr) > 0 {
				a, b = b, a
			}
			links, ends[l.A], ends[l.B] = append(links, a.Addr+" <-> "+b.Addr), true, true
		}
	}
	if len(links) == 0 {
		return client.Problem{}
	}
	text := "the link " + links[0] + " is " + adjective
	if len(links) > 1 {
		text = "the links " + humanize.ShortList(links) + " are " + adjective
	}
	if c.view.BadLinkCount > len(c.view.BadLinks) {
		text += fmt.Sprintf(" (%d bad links in all)", c.view.BadLinkCount)
	}
	nodes := addrsOf(st, func(n *client.NodeStatus) bool { return ends[ring.NodeID(n.ID)] })
	return client.Problem{Kind: kind, Nodes: nodes, Text: text, Action: action}
}

func degradedNodes(st *client.Status) client.Problem {
	return aboutNodes(st, client.ProblemNodeDegraded, "the cluster drains %s because of bad links",
		"Send clients to other nodes. The drain ends once the links have been good for at least ten times `node-timeout`.",
		func(n *client.NodeStatus) bool { return n.Degraded && n.State != client.StateDown })
}

// slowDisks omits the disks that fail, which nodeProblems reports.
func slowDisks(st *client.Status) client.Problem {
	return aboutNodes(st, client.ProblemDiskSlow, "slow disk writes on %s delay elections and failovers",
		"Move the data directory to a faster disk, or reduce the disk's load. `cachectl logs` shows how long a write takes.",
		func(n *client.NodeStatus) bool { return n.SlowDisk && n.Disk == "" && n.Alive() })
}

func (c *clusterState) stalledReplicas(st *client.Status) client.Problem {
	if len(c.view.Stalled) == 0 || st.Slots.UnderReplicated == 0 {
		return client.Problem{}
	}
	stalled := map[ring.NodeID]bool{}
	for i := range c.m.Slots {
		slot := &c.m.Slots[i]
		for _, r := range slot.Copies() {
			// A replica that is out of sync is still getting its full sync, which is no fault.
			if id := c.m.ID(r); slot.IsInSync(r) && slices.Contains(c.view.Stalled[c.m.ID(slot.Primary)], id) {
				stalled[id] = true
			}
		}
	}
	return aboutNodes(st, client.ProblemReplicaStalled, "replicas on %s lag or do not answer their primaries",
		"Check the CPU usage, disk and network of these nodes.", func(n *client.NodeStatus) bool { return stalled[ring.NodeID(n.ID)] })
}

// shortOfMemory also covers fully replicated slots that cannot leave a draining node.
func (c *clusterState) shortOfMemory(st *client.Status) client.Problem {
	if c.view.NoCapacity == 0 {
		return client.Problem{}
	}
	action := "Raise `maxmemory`, or add a node."
	if slices.ContainsFunc(st.Nodes, func(n client.NodeStatus) bool { return n.ReplacedBy == "" && (n.Degraded || !n.Alive()) }) {
		action = "Bring back the missing nodes, raise `maxmemory`, or add a node. While a member is missing, new replicas fill a node only to 90%."
	}
	text := fmt.Sprintf("no node has the memory for new replicas of %d slots", c.view.NoCapacity)
	return client.Problem{Kind: client.ProblemReplicaMemory, Text: text, Action: action}
}

func pendingPersistence(st *client.Status) client.Problem {
	if st.Persistence.Pending == "" {
		return client.Problem{}
	}
	return client.Problem{Kind: client.ProblemPersistence, Text: st.Persistence.Pending, Action: "Until then, do not stop all nodes: no key is on disk."}
}

func importModeOn(st *client.Status) client.Problem {
	if !st.ImportMode {
		return client.Problem{}
	}
	return client.Problem{
		Kind: client.ProblemImportMode, Text: "import mode is on: no key expires or is evicted",
		Action: "Unless an import is running, send `CONFIG SET import-mode no` to any node.",
	}
}

func (c *clusterState) unevenSlots(st *client.Status) client.Problem {
	action := "A rebalance starts by itself once all nodes are steady. To start one now, run `cachectl rebalance`."
	if slices.ContainsFunc(st.Nodes, func(n client.NodeStatus) bool { return n.Underloaded && !c.view.Nodes[ring.NodeID(n.ID)].Owed }) {
		action = "Run `cachectl rebalance` to even out the load."
	}
	return aboutNodes(st, client.ProblemUnevenSlots, "too few slots on %s", action, func(n *client.NodeStatus) bool { return n.Underloaded })
}

// zoneProblem checks that the quorum survives the failure of a zone. A cluster in a single zone, or with fewer than
// three voters, is not meant to.
func zoneProblem(st *client.Status) client.Problem {
	stays := func(n *client.NodeStatus) bool { return n.ReplacedBy == "" && n.State != client.StateDraining }
	members, votes := map[string]int{}, map[string]int{}
	voters, largest := 0, ""
	for i := range st.Nodes {
		n := &st.Nodes[i]
		if stays(n) {
			members[n.Zone]++
		}
		if n.Voter {
			voters++
			if votes[n.Zone]++; votes[n.Zone] > votes[largest] {
				largest = n.Zone
			}
		}
	}
	if len(members) > 1 && members[""] > 0 {
		return aboutNodes(st, client.ProblemZoneMissing, "no zone is set on %s",
			"Restart these nodes with `zone`, or their replicas may share a zone with their primaries. On Kubernetes, see the pods' logs.",
			func(n *client.NodeStatus) bool { return stays(n) && n.Zone == "" })
	}
	mayFail := (voters - 1) / 2
	if len(members) < 2 || mayFail == 0 || votes[largest] <= mayFail {
		return client.Problem{}
	}
	spreadable := 0 // the most voters of which no zone has too many
	for _, n := range members {
		spreadable += min(n, mayFail)
	}
	action := "Start any node that is down. The leader then spreads the votes."
	if len(members) == 2 {
		action = "Add nodes in a third zone."
	} else if spreadable < voters {
		action = "Add a node to the smallest zone."
	}
	return client.Problem{
		Kind: client.ProblemZoneQuorum, Nodes: addrsOf(st, func(n *client.NodeStatus) bool { return n.Voter && n.Zone == largest }),
		Text: fmt.Sprintf("zone %s has %d of %d voters, so its failure would cost the quorum", largest, votes[largest], voters), Action: action,
	}
}
