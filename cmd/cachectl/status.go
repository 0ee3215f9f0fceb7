package main

import (
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/humanize"
)

type statusCmd struct{ watchFlags }

func (*statusCmd) Help() string {
	return `The first line gives the cluster's health and the reason. "healthy": all nodes are up, and all slots are served and fully
replicated. "degraded": all slots are served, but a node, a replica or a disk has failed, a journal is not "ok", or there is a
problem such as a bad link, a node without its share of the slots, or a zone that holds the quorum. Remedies follow the table.
"down": some slots are not served. The exit code is 0 in all three cases; in scripts, test for readiness with "cachectl wait".

The epoch is the version of the cluster map, and the leader is the node that coordinates changes to it. PRIMARY and REPLICA count
a node's slots, and KEYS counts the keys in its primary slots. Without a quorum, the state of the other nodes is "unknown".
With appendonly, JOURNAL is "starting" until a node's keys are on disk, and then "ok" or "failed". After a restart it is "loading",
and then "loaded" or "damaged" while the node waits for others. With -o json, the output is the reply to CLUSTER STATUS.

    cachectl status -o json | jq -r .health.state`
}

func (*statusCmd) Run(e *env) error {
	s, err := e.status(e.ctx)
	if err != nil {
		return err
	}
	return e.print(s.Raw, func() {
		e.showHealth(s)
		if len(s.Nodes) == 0 && s.Restoring {
			fmt.Fprintln(e.stdout, "If the other nodes are permanently lost, run `cachectl recover`.")
			return
		}
		if len(s.Nodes) == 0 {
			fmt.Fprintln(e.stdout, "Check the node's log, and that --join names the client port of a running node.")
			return
		}
		leader, unknown := "none", ""
		if s.UnknownSince != 0 {
			leader, unknown = "unknown", fmt.Sprintf(", %d unknown", s.Unknown())
		}
		for _, n := range s.Nodes {
			if n.ID == s.Leader {
				leader = plain(n.Addr)
			}
		}
		c := s.Slots
		fmt.Fprintf(e.stdout, "\nepoch   %d\nleader  %s\nnodes   %d of %d up%s\n", s.Epoch, leader, s.Alive(), len(s.Nodes), unknown)
		fmt.Fprintf(e.stdout, "slots   %d assigned, %d unserved, %d under-replicated, %d migrating\n", c.Assigned, c.Unserved, c.UnderReplicated, c.Migrating)
		e.showPersistence(s)
		e.showOperations(s)
		fmt.Fprintln(e.stdout)
		head, journals := []any{"node", "state", "primary", "replica", "keys", "memory", "ops/s"}, hasJournals(s)
		if journals {
			head = append(head, "journal")
		}
		rows := make([][]any, len(s.Nodes))
		for i, n := range s.Nodes {
			load := []any{n.Keys, bytesText(n.MemoryBytes), int64(n.OpsPerSec)}
			if unreachable(n) {
				load = []any{"", "", ""}
			}
			if journals {
				load = append(load, journalOf(n.Journal))
			}
			rows[i] = append([]any{n.Addr, stateOf(n), n.PrimarySlots, n.ReplicaSlots}, load...)
		}
		e.table(head, rows)
		e.showBus(s)
		for _, note := range statusNotes(s) {
			fmt.Fprintf(e.stdout, "\n%s\n", e.paragraph(0, note))
		}
	})
}

// showHealth prints the verdict with which status and top begin.
func (e *env) showHealth(s *client.Status) {
	h := healthOf(s)
	c := map[string]colour{client.HealthHealthy: green, client.HealthDegraded: yellow, client.HealthDown: red}[h.State]
	fmt.Fprintf(e.stdout, "%s: %s\n", e.paint(c, h.State), e.paragraph(len(h.State+": "), h.Reason))
}

// healthOf returns the node's verdict, or approximates it for a node older than 0.3.0.
func healthOf(s *client.Status) client.Health {
	h := client.Health{State: client.HealthHealthy, Reason: summary(s, 0)}
	switch {
	case s.Health.State != "":
		return s.Health
	case s.UnknownSince != 0 || s.Slots.Unserved > 0 || s.Slots.Assigned < client.TotalSlots:
		h.State = client.HealthDown
	case s.Slots.UnderReplicated > 0 || slices.ContainsFunc(s.Nodes, func(n client.NodeStatus) bool { return !n.Alive() || n.Disk != "" }):
		h.State = client.HealthDegraded
	}
	return h
}

// statusNotes returns what needs the operator's attention. No note begins with an address, which scripts would take
// for a row of the table.
func statusNotes(s *client.Status) (notes []string) {
	about := func(format string, applies func(client.NodeStatus) bool) {
		var addrs []string
		for _, n := range s.Nodes {
			if applies(n) {
				addrs = append(addrs, n.Addr)
			}
		}
		if len(addrs) > 0 {
			notes = append(notes, fmt.Sprintf(format, few(addrs)))
		}
	}
	switch r := s.Rebalance; {
	case s.UnknownSince != 0:
		notes = append(notes, "No quorum since "+timeText(s.UnknownSince)+": this node serves no keys, and its slot counts date from then. "+
			"Restart or reconnect the other nodes. If they are permanently lost, run `cachectl recover`.")
	case r.Slots > 0:
		notes = append(notes, fmt.Sprintf("A rebalance is running: %d of %d slots moved. Follow it with `cachectl rebalance status --wait`.", r.SlotsDone, r.Slots))
	case !s.HasProblem(client.ProblemUnevenSlots): // version 0.3.0 reports no problems
		about("Too few slots on %s. Run `cachectl rebalance` to even out the load.", func(n client.NodeStatus) bool { return n.Underloaded })
	}
	for _, p := range s.Problems {
		notes = append(notes, humanize.Sentence(p.Text)+" "+p.Action)
	}
	notes = append(notes, journalNotes(s)...)
	if s.DowngradeObstacle != "" {
		notes = append(notes, "preserve-downgrade has no effect: the cluster cannot return to "+s.PreserveDowngrade+", because "+s.DowngradeObstacle+".")
	} else if s.PreserveDowngrade != "" {
		notes = append(notes, "The protocol level is held for a downgrade to "+s.PreserveDowngrade+", so newer features are off. "+
			"Once the upgrade has proved itself, send `CONFIG SET preserve-downgrade no` to any node.")
	}
	if s.ImportLeases > 0 {
		notes = append(notes, "An import or restore holds a lease: until it ends, the keys that it selects are not evicted, and a node that is full of them refuses writes.")
	}
	if s.ImportMode && !s.HasProblem(client.ProblemImportMode) {
		notes = append(notes, "Import mode is on: no key expires or is evicted. Unless an import is running, send `CONFIG SET import-mode no` to any node.")
	}
	about("No slots are assigned to %s because of a drain, even after a restart. Run `cachectl drain --undo NODE` or `cachectl remove NODE`.",
		func(n client.NodeStatus) bool { return n.State == client.StateDraining && n.PrimarySlots == 0 })
	about("This two-node cluster stops serving if %s fails. Add a third node to survive the loss of any one.",
		func(n client.NodeStatus) bool { return n.ID == s.Needed && s.UnknownSince == 0 })
	for _, n := range s.Nodes {
		if n.Disk != "" {
			notes = append(notes, fmt.Sprintf("Disk error on %s: %s", n.Addr, withoutPrefixes(n.Disk)))
		}
	}
	about("Free up space on the disk of %s, or repair it. Until then, such a node cannot vote.", func(n client.NodeStatus) bool { return n.Disk != "" })
	about("Anyone who can reach %s can read and write all keys. Set a password with requirepass.", func(n client.NodeStatus) bool { return n.Open })
	about("The password does not protect the cluster bus of %s. Set the same requirepass on all nodes, and upgrade old ones.",
		func(n client.NodeStatus) bool { return n.OpenBus })
	about("The cluster has not applied the users or requirepass of %s. Restart all nodes with the current files.",
		func(n client.NodeStatus) bool { return n.UserEditsPending })
	return notes
}

// unreachable reports whether there are no current measurements of a node.
func unreachable(n client.NodeStatus) bool {
	return n.State == client.StateDown || n.State == client.StateUnknown
}

// stateOf returns a node's state as one word.
func stateOf(n client.NodeStatus) painted {
	switch {
	case n.Degraded && n.Alive() && n.State != client.StateDraining:
		return painted{"degraded", yellow}
	case n.State == client.StateUp:
		return painted{n.State, green}
	case n.ReplacedBy != "":
		return painted{"replaced", yellow}
	case n.State == client.StateDown:
		return painted{n.State, red}
	case n.State == client.StateDraining && n.PrimarySlots+n.ReplicaSlots == 0: // old nodes do not set Drained
		return painted{"drained", cyan}
	}
	return painted{n.State, yellow}
}
