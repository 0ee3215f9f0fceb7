package main

import (
	"slices"
	"strconv"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/humanize"
)

type nodesCmd struct{ watchFlags }

func (*nodesCmd) Help() string {
	return `Other commands accept the ID or the address shown here. VOTER says whether a node counts toward the quorum; the leader is one
of the voters. DOWN-SINCE appears while a node is down, and MACHINE if there are several.
A narrow terminal omits some columns; -o json has all fields and the full IDs.

    cachectl nodes -o json | jq -r '.[] | select(.state == "down") | .addr'`
}

func (*nodesCmd) Run(e *env) error {
	s, err := e.status(e.ctx)
	if err != nil {
		return err
	}
	if e.json {
		return e.writeJSON(s.Nodes)
	}
	if len(s.Nodes) == 0 {
		e.showHealth(s)
		return nil
	}
	head := []any{"id", "node", "state", "pid", "weight", "zone", "version", "uptime", "voter"}
	if slices.ContainsFunc(s.Nodes, func(n client.NodeStatus) bool { return n.DownSince != 0 }) {
		head = append(head, "down-since")
	}
	severalMachines := slices.ContainsFunc(s.Nodes, func(n client.NodeStatus) bool { return n.Machine != s.Nodes[0].Machine })
	if severalMachines {
		head = append(head, "machine")
	}
	votersKnown := slices.ContainsFunc(s.Nodes, func(n client.NodeStatus) bool { return n.Voter })
	rows := make([][]any, len(s.Nodes))
	for i, n := range s.Nodes {
		var pid, uptime, voter string
		if n.PID != 0 && !unreachable(n) {
			pid = strconv.Itoa(n.PID)
		}
		if (n.Version != "" || n.UptimeSec > 0) && !unreachable(n) {
			uptime = humanize.Age(n.UptimeSec)
		}
		switch {
		case n.Leader:
			voter = "leader"
		case n.Voter:
			voter = "yes"
		case votersKnown:
			voter = "no"
		}
		rows[i] = []any{shortID(n.ID), n.Addr, stateOf(n), pid, n.Weight, n.Zone, n.Version, uptime, voter, timeText(n.DownSince)}
		if severalMachines {
			rows[i] = append(rows[i][:len(head)-1], n.Machine)
		}
	}
	e.table(head, rows, "pid", "weight", "zone", "version", "machine")
	return nil
}
