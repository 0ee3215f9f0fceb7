package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/ring/control"
)

// The first node is primary of all slots, and the second their replica. "-" is a node that names no machine.
func TestMachineProblems(t *testing.T) {
	const (
		shared = "shared-machine: 16384 slots have copies that share a machine, on 10.0.0.9:7000, 10.0.0.10:7000;"
		quorum = "machine-quorum: machine A has 2 of 3 voters, so its failure would cost the quorum;"
	)
	for machines, want := range map[string]string{"AAA": "", "ABC": "", "AA-": "", "---": "", "ABA": quorum, "AAB": shared + quorum} {
		c := threeNodes()
		for i, n := range c.m.Nodes {
			c.view.Nodes[n.ID] = control.NodeView{State: control.StateUp, PID: 1, Voter: true, Machine: strings.Trim(machines[i:i+1], "-")}
		}
		st, got := c.status(), ""
		for _, p := range st.Problems {
			got += fmt.Sprintf("%s: %s;", p.Kind, p.Text)
		}
		if got != want || (st.Health.State == client.HealthHealthy) != (want == "") || !st.Settled(0) {
			t.Errorf("%s: got %q and %+v, want %q", machines, got, st.Health, want)
		}
	}
}
