package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/client"
)

// busStep is a client.BusStatus as table cells.
type busStep struct{ secrets, tls, cas, issuer string }

var (
	unknownBus   = busStep{secrets: "unknown", tls: "unknown"} // the node is down, or older than 0.3.0
	unsecuredBus = busStep{secrets: "none", tls: "no"}
)

// busRows groups the nodes by their step, so that a step is complete when there is a single row. It returns nothing if
// no node is known to have a cluster secret or TLS.
func busRows(nodes []client.NodeStatus) (rows [][]any) {
	var steps []busStep
	addrs, secured := map[busStep][]string{}, false
	for _, n := range nodes {
		step := unknownBus
		if b := n.Bus; b != nil {
			step = busStep{strings.Join(b.Secrets, ","), b.TLS, strings.Join(b.CAs, ","), b.Issuer}
			secured = secured || step != unsecuredBus
		}
		if addrs[step] == nil {
			steps = append(steps, step)
		}
		addrs[step] = append(addrs[step], n.Addr)
	}
	if !secured {
		return nil
	}
	for _, step := range steps {
		who := "all"
		if len(steps) > 1 {
			who = few(addrs[step])
		}
		rows = append(rows, []any{step.secrets, step.tls, step.cas, step.issuer, who})
	}
	return rows
}

// rotationWaits returns a paragraph for each thing that a CA rotation is waiting for.
func rotationWaits(nodes []client.NodeStatus) (texts []string) {
	addrs := map[string][]string{}
	for _, n := range nodes {
		if n.Bus != nil && n.Bus.WaitingFor != "" {
			addrs[n.Bus.WaitingFor] = append(addrs[n.Bus.WaitingFor], n.Addr)
		}
	}
	for _, what := range slices.Sorted(maps.Keys(addrs)) {
		texts = append(texts, fmt.Sprintf("The CA rotation on %s is waiting for %s. The previous CA stays trusted until then. "+
			"Give every node the new certificate files.", few(addrs[what]), what))
	}
	return texts
}

const busLegend = "These fingerprints identify the cluster secrets (SECRETS), the trusted CAs (TRUSTED), and the CA of a " +
	"node's certificate (ISSUER). Nodes differ during a rotation."

// showBus prints the nodes' steps in the rotations of the cluster secret, the CA and tls-cluster.
func (e *env) showBus(s *client.Status) {
	if rows := busRows(s.Nodes); rows != nil {
		fmt.Fprintln(e.stdout)
		e.table([]any{"secrets", "tls-cluster", "trusted", "issuer", "nodes"}, rows)
		fmt.Fprintf(e.stdout, "\n%s\n", e.paragraph(0, busLegend))
	}
	for _, text := range rotationWaits(s.Nodes) {
		fmt.Fprintf(e.stdout, "\n%s\n", e.paragraph(0, plain(text)))
	}
	for _, n := range s.Nodes {
		if n.Bus != nil && n.Bus.Error != "" {
			fmt.Fprintf(e.stdout, "\n%s\n", e.paragraph(0, plain(fmt.Sprintf("Cluster bus error on %s: %s", n.Addr, n.Bus.Error))))
		}
	}
}
