package node

import (
	"fmt"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/sizing"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// domains returns the failure domains as the leader sees them. A cluster on one machine has no machine problems,
// because no two of its nodes count as sharing one.
func (c *clusterState) domains() *ring.Domains {
	machines := make([]string, len(c.m.Nodes))
	for i := range machines {
		machines[i] = c.view.Nodes[c.m.Nodes[i].ID].Machine
	}
	return ring.NewDomains(c.m.Nodes, machines, func(i ring.Index) bool {
		v := c.view.Nodes[c.m.ID(i)]
		return !c.m.Nodes[i].Draining && !v.Degraded && v.State != control.StateDown
	})
}

// fillsFirst implements maxmemory.Options.FillsFirst. Other uneven nodes may exceed maxmemory while they survive it.
func (s *Server) fillsFirst() bool {
	if s.opt.Keyspace.Compression() != store.CompressNone { // a primary may have compressed what is plain here
		return true
	}
	ceiling := sizing.KeyCeiling(s.settings.Load().Memory)
	return ceiling > 0 && s.opt.Keyspace.OverMemory(ceiling) || s.holdsExtraCopies()
}

// holdsExtraCopies reports whether this node holds clearly more than its share of all copies, in a cluster in which
// nodes share machines.
func (s *Server) holdsExtraCopies() bool {
	const tolerance = 1.1
	c := clusterState{m: s.opt.Cluster.Map(), view: s.opt.Cluster.View()}
	self := c.m.IndexOf(s.opt.Self.ID)
	if self == ring.None {
		return false
	}
	var holders []ring.Index
	d, counts, copies, weights, shared := c.domains(), c.m.Counts(), 0, 0, false
	for i, n := range counts {
		if n != (ring.Count{}) {
			shared = shared || d.Overlap(ring.Index(i), holders...) == ring.SameMachine
			holders, copies, weights = append(holders, ring.Index(i)), copies+n.Primaries+n.Replicas, weights+c.m.Nodes[i].Weight
		}
	}
	own := counts[self].Primaries + counts[self].Replicas
	return shared && float64(own*weights) > tolerance*float64(copies*c.m.Nodes[self].Weight)
}

// sharedMachines looks for slots that are on fewer machines than they could be.
func (c *clusterState) sharedMachines(st *client.Status, d *ring.Domains) client.Problem {
	if st.Placing {
		return client.Problem{} // empty slots are still moving
	}
	slots, sharing := 0, make([]bool, len(c.m.Nodes))
	for i := range c.m.Slots {
		slot := &c.m.Slots[i]
		if d.Crowded(slot, c.replicas) != ring.SameMachine {
			continue
		}
		slots++
		for _, r := range slot.Copies() {
			for _, other := range append([]ring.Index{slot.Primary}, slot.Copies()...) {
				if r != other && d.Overlap(r, other) == ring.SameMachine {
					sharing[r], sharing[other] = true, true
				}
			}
		}
	}
	return aboutNodes(st, client.ProblemSharedMachine, fmt.Sprintf("%d slots have copies that share a machine, on %%s", slots),
		"Run `cachectl rebalance`, unless one starts by itself. If the problem stays, the other machines lack the memory: raise `maxmemory` or add a node there.",
		func(n *client.NodeStatus) bool { return sharing[c.m.IndexOf(ring.NodeID(n.ID))] })
}

// machineQuorum checks that the quorum survives the failure of a machine. Fewer than three voters are not meant to.
func (c *clusterState) machineQuorum(st *client.Status, d *ring.Domains) client.Problem {
	var voters []ring.Index
	for i := range c.m.Nodes {
		if c.view.Nodes[c.m.Nodes[i].ID].Voter {
			voters = append(voters, ring.Index(i))
		}
	}
	mayFail := (len(voters) - 1) / 2
	for _, voter := range voters {
		together := map[string]bool{}
		for _, other := range voters {
			if d.Overlap(voter, other) == ring.SameMachine {
				together[string(c.m.ID(other))] = true
			}
		}
		if mayFail > 0 && len(together) > mayFail {
			return client.Problem{
				Kind: client.ProblemMachineQuorum, Nodes: addrsOf(st, func(n *client.NodeStatus) bool { return together[n.ID] }),
				Text: fmt.Sprintf("machine %s has %d of %d voters, so its failure would cost the quorum",
					c.view.Nodes[c.m.ID(voter)].Machine, len(together), len(voters)),
				Action: "Run nodes on at least three machines, and start any node that is down. The leader then spreads the votes.",
			}
		}
	}
	return client.Problem{}
}
