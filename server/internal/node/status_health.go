package node

import (
	"fmt"
	"strings"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/humanize"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

// health returns the verdict on st that cachectl and the dashboard show. See countSlots for orphaned.
func (c *clusterState) health(st *client.Status, orphaned int) client.Health {
	down := func(reason string) client.Health { return client.Health{State: client.HealthDown, Reason: reason} }
	switch {
	case c.journal.State.Restoring() && (c.m.IndexOf(c.self) == ring.None || st.UnknownSince != 0):
		return down("this node has a journal, and needs a quorum to restore its slots: start the other nodes")
	case c.m.IndexOf(c.self) == ring.None:
		return down("this node has not joined a cluster")
	case st.UnknownSince != 0:
		return down(fmt.Sprintf("this node has had no quorum for %s, and serves no keys", c.age(st.UnknownSince)))
	case !c.leased && st.Waiting.Slots > 0:
		return down(st.WaitingText())
	case !c.leased && c.journal.State.Restoring():
		return down("this node is restoring its slots from its journal, and serves no keys")
	case !c.leased:
		return down("this node has no lease from a leader, and serves no keys")
	}
	state, facts := client.HealthDegraded, c.nodeProblems(st)
	switch {
	case st.Slots.Unserved > 0:
		state = client.HealthDown
	case len(facts) == 0 && len(st.Problems) == 0 && st.Slots.UnderReplicated == 0:
		state = client.HealthHealthy
	}
	if len(facts) == 0 {
		facts = []string{fmt.Sprintf("%d of %d nodes up", st.Alive(), len(st.Nodes))}
	}
	for _, p := range st.Problems {
		facts = append(facts, p.Text)
	}
	facts = append(append(facts, c.dataLoss(st, orphaned)...), slotsText(st, orphaned))
	return client.Health{State: state, Reason: strings.Join(facts, "; ")}
}

// nodeProblems returns one phrase for each kind of problem that nodes have.
func (c *clusterState) nodeProblems(st *client.Status) (problems []string) {
	var down, suspect, disks, failed, starting, restoring []string
	var replaced []*client.NodeStatus
	var since int64 // of the latest outage
	for i := range st.Nodes {
		switch n := &st.Nodes[i]; {
		case n.ReplacedBy != "":
			replaced = append(replaced, n)
		case n.State == client.StateDown:
			down, since = append(down, n.Addr), max(since, n.DownSince)
		case n.State == client.StateSuspect:
			suspect = append(suspect, n.Addr)
		case n.Journal.State == client.JournalFailed:
			failed = append(failed, n.Addr)
		case n.Disk != "":
			disks = append(disks, n.Addr)
		case n.Journal.State == client.JournalStarting:
			starting = append(starting, n.Addr)
		case n.Journal.Restoring():
			restoring = append(restoring, n.Addr)
		}
	}
	add := func(nodes []string, singular, plural, rest string) {
		if len(nodes) == 1 {
			plural = singular
		}
		if len(nodes) > 0 {
			problems = append(problems, humanize.ShortList(nodes)+" "+plural+" "+rest)
		}
	}
	if since == 0 {
		add(down, "is", "are", "down")
	} else {
		add(down, "has been down for", "have been down for at least", c.age(since))
	}
	add(suspect, "is", "are", "not responding")
	add(disks, "has", "have", "a failing disk")
	add(failed, "has", "have", "a failed journal")
	add(starting, "is", "are", "writing a first snapshot to disk")
	add(restoring, "is", "are", "restoring from disk")
	if len(replaced) > 0 {
		problems = append(problems, replacedText(replaced))
	}
	return problems
}

// replacedText names dead nodes by ID, because their replacements may have the same address.
func replacedText(nodes []*client.NodeStatus) string {
	ids := make([]string, len(nodes))
	for i, n := range nodes {
		ids[i] = ring.NodeID(n.ID).Short()
	}
	if len(ids) > 1 {
		return "the dead nodes " + humanize.ShortList(ids) + " have been replaced (run `cachectl remove ID` for each)"
	}
	return fmt.Sprintf("the dead node at %s has been replaced (run `cachectl remove %s`)", nodes[0].Addr, ids[0])
}

// showLossFor is how long the verdict mentions lost keys even if all nodes are up again.
const showLossFor = time.Hour

// dataLoss says whether slots have lost their keys recently, or since a node went down. It says nothing if that is not
// known.
func (c *clusterState) dataLoss(st *client.Status, orphaned int) []string {
	since := c.now.Add(-showLossFor).UnixMilli()
	down, async, certain := false, false, orphaned == 0 && st.Waiting.Slots == 0
	for i := range st.Nodes {
		n := &st.Nodes[i]
		v := c.view.Nodes[ring.NodeID(n.ID)]
		if n.DownSince == 0 {
			certain = certain && v.Outage.Since == 0 // a silent node may have died with the last replica of a slot
			continue
		}
		since, down, async = min(since, n.DownSince), true, async || v.AcksPrimary
		certain = certain && !v.Outage.Incomplete && v.Version != "" // older nodes do not report their --acks
	}
	var losses []string
	if loss := c.view.Loss; loss.Slots > 0 && loss.At >= since {
		losses = append(losses, fmt.Sprintf("the keys of %d slots were lost %s ago", loss.Slots, c.age(loss.At)))
	}
	if bypass := control.LastBypass(c.m); bypass.Slots > 0 && bypass.At >= since {
		losses = append(losses, fmt.Sprintf("writes may be lost: %d slots were restored %s ago from copies that may be outdated", bypass.Slots, c.age(bypass.At)))
	}
	switch {
	case len(losses) > 0:
		return losses
	case async:
		return []string{"recent writes may be lost (--acks primary)"}
	case !down || !certain || c.view.MayMissLoss(c.m):
		return nil
	case st.Slots.UnderReplicated > 0:
		return []string{"no keys were lost"}
	}
	return []string{"data is safe"}
}

func slotsText(st *client.Status, orphaned int) string {
	unreplicated := true
	for i := range st.Nodes {
		unreplicated = unreplicated && st.Nodes[i].ReplicaSlots == 0
	}
	switch n := st.Slots; {
	case st.Waiting.Slots > 0:
		return st.WaitingText()
	case orphaned > 0 && st.Persistence.AppendOnly:
		return fmt.Sprintf("%d slots are not served, and %d have no in-sync replica: they wait until their nodes return", n.Unserved, orphaned)
	case orphaned > 0:
		return fmt.Sprintf("%d slots are not served, and the keys of %d slots may be lost: they have no in-sync replica", n.Unserved, orphaned)
	case n.Unserved > 0:
		return fmt.Sprintf("%d slots are not served until their replicas take over", n.Unserved)
	case n.UnderReplicated > 0:
		return fmt.Sprintf("all slots are served, %d under-replicated", n.UnderReplicated)
	case unreplicated:
		return "all slots are served, without replicas"
	}
	return "all slots are served and replicated"
}

// age formats the time since a Unix time in ms, which may come from another node's clock.
func (c *clusterState) age(ms int64) string {
	return humanize.Duration(max(0, c.now.Sub(time.UnixMilli(ms))))
}
