package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/ringcache/ringcache/client"
)

type statusCmd struct{ watchFlags }

func (*statusCmd) Help() string {
	return `The cluster as its leader sees it: the version of its map, the state of its slots, and a line for each node. Keys
are those that a node is primary of. Where no majority of the nodes answers the one that is asked, that one knows of itself
alone: the others are shown as unknown, with the time since when. A node says so if its data directory cannot be written, if other machines
can use it without a password, or if its password does not protect what nodes tell each other. With -o json, exactly what CLUSTER STATUS answers:

    cachectl status -o json | jq .slots.unserved`
}

func (*statusCmd) Run(e *env) error {
	s, err := e.status(e.ctx)
	if err != nil {
		return err
	}
	return e.print(s.Raw, func() {
		leader, unknown := "none", ""
		if s.UnknownSince != 0 {
			leader, unknown = "unknown", fmt.Sprintf(", %d unknown", s.Unknown())
		}
		for _, n := range s.Nodes {
			if n.ID == s.Leader {
				leader = n.Addr
			}
		}
		c := s.Slots
		fmt.Fprintf(e.stdout, "epoch   %d\nleader  %s\nnodes   %d of %d up%s\n", s.Epoch, leader, s.Alive(), len(s.Nodes), unknown)
		fmt.Fprintf(e.stdout, "slots   %d assigned, %d unserved, %d under-replicated, %d migrating\n\n", c.Assigned, c.Unserved, c.UnderReplicated, c.Migrating)
		if s.UnknownSince != 0 {
			since := time.UnixMilli(s.UnknownSince)
			fmt.Fprintf(e.stdout, "No majority of the nodes answers %s since %s: nothing is served, and what it shows of the others is what was so then.\n", e.addr,
				since.UTC().Format(time.RFC3339))
			fmt.Fprint(e.stdout, "If they are gone for good: cachectl recover\n\n")
		}
		for _, n := range s.Nodes {
			if n.ID == s.Needed && s.UnknownSince == 0 {
				fmt.Fprintf(e.stdout, "Two nodes survive the loss of only one of them: %s is needed. Three survive the loss of any\n\n", n.Addr)
			}
		}
		var openBus []string
		for _, n := range s.Nodes {
			if n.Disk != "" {
				fmt.Fprintf(e.stdout, "The disk of %s is in trouble: %s\n\n", n.Addr, plain(n.Disk))
			}
			if n.Open {
				fmt.Fprintf(e.stdout, "Whoever can reach %s may read and write all keys: set a password with requirepass\n\n", n.Addr)
			}
			if n.OpenBus {
				openBus = append(openBus, n.Addr)
			}
		}
		if len(openBus) > 0 {
			fmt.Fprintf(e.stdout, "The password does not protect the bus of %s: set the same requirepass on all nodes, of this version\n\n", strings.Join(openBus, ", "))
		}
		rows := make([][]any, len(s.Nodes))
		for i, n := range s.Nodes {
			rows[i] = []any{n.Addr, stateOf(n), n.PrimarySlots, n.ReplicaSlots, n.Keys, bytesText(n.MemoryBytes), int64(n.OpsPerSec)}
		}
		e.table([]any{"node", "state", "primary", "replica", "keys", "memory", "ops/s"}, rows)
	})
}

// stateOf returns the table cell for a node's state, marking the leader.
func stateOf(n client.NodeStatus) painted {
	state := painted{n.State, yellow}
	switch n.State {
	case client.StateUp:
		state.colour = green
	case client.StateDown:
		state.colour = red
	}
	if n.Leader {
		state.text += ", leader"
	}
	return state
}
