package node

import (
	"encoding/json"
	"math/bits"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

// status is the output of `cachectl status -o json`. Other tools depend on its field names.
type status struct {
	Epoch  uint64 `json:"epoch"`
	Leader string `json:"leader"`

	// UnknownSince is when, in Unix ms, the node lost contact with a leader that has a quorum. If it is set, the data
	// about other nodes is stale.
	UnknownSince int64 `json:"unknown_since,omitempty"`

	Needed string `json:"needed,omitempty"` // in a two-node cluster, the node that the other cannot serve without

	Replicas int `json:"replicas"` // configured replicas per slot

	Slots statusSlots  `json:"slots"`
	Nodes []statusNode `json:"nodes"`
}

type statusSlots struct {
	Assigned        int `json:"assigned"`
	Unserved        int `json:"unserved"`
	UnderReplicated int `json:"under_replicated"`
	Migrating       int `json:"migrating"`
}

type statusNode struct {
	ID           string `json:"id"`
	Addr         string `json:"addr"`
	State        string `json:"state"`
	PID          int    `json:"pid"`
	Leader       bool   `json:"leader"`
	Weight       int    `json:"weight"`
	Zone         string `json:"zone"`
	PrimarySlots int    `json:"primary_slots"`
	ReplicaSlots int    `json:"replica_slots"`
	Keys         int64  `json:"keys"`
	MemoryBytes  int64  `json:"memory_bytes"`
	OpsPerSec    int64  `json:"ops_per_sec"`
	Disk         string `json:"disk,omitempty"`       // the data directory's disk problem, if any
	Open         bool   `json:"open,omitempty"`       // reachable from other machines without a password
	ShardAddr    string `json:"shard_addr,omitempty"` // where cluster-aware clients are sent
	OpenBus      bool   `json:"open_bus,omitempty"`   // clients need a password, but the bus does not
}

// eligibleNodes counts the nodes that may hold slots, which caps the achievable number of replicas.
func (st *status) eligibleNodes() (n int) {
	for i := range st.Nodes {
		if st.Nodes[i].State != string(control.StateDraining) {
			n++
		}
	}
	return n
}

// statusJSON describes the cluster from this node's map and the leader's latest view. Without a lease, all slots are
// reported as unserved, because the node cannot know better.
func (s *Server) statusJSON() []byte {
	m, view := s.opt.Cluster.Map(), s.opt.Cluster.View()
	leased := s.leased()
	st := status{Epoch: m.Epoch, UnknownSince: view.NoQuorumSince, Needed: string(view.SoleVoter), Replicas: s.opt.Cluster.Replicas(), Nodes: []statusNode{}}
	if view.NoQuorumSince == 0 {
		st.Leader = string(view.Leader)
	}
	counts := m.Counts()
	down := make([]bool, len(m.Nodes))
	for i := range m.Nodes {
		n := &m.Nodes[i]
		load := view.Nodes[n.ID]
		down[i] = !leased || load.State == control.StateDown
		st.Nodes = append(st.Nodes, statusNode{
			ID: string(n.ID), Addr: n.Addr, State: string(view.StateOf(n.ID, s.opt.Self.ID)), PID: load.PID, Leader: view.Leads(n.ID), Weight: n.Weight,
			Zone: n.Zone, PrimarySlots: counts[i].Primaries, ReplicaSlots: counts[i].Replicas, Keys: load.Keys,
			MemoryBytes: load.MemoryBytes, OpsPerSec: load.OpsPerSec, Disk: load.Disk, Open: load.Open, OpenBus: load.OpenBus,
			ShardAddr: shardAddr(n, load.ShardPort),
		})
	}
	wantReplicas := max(0, min(st.Replicas, st.eligibleNodes()-1))
	for i := range m.Slots {
		e := &m.Slots[i]
		if e.Primary != ring.None && bits.OnesCount8(e.InSync) < wantReplicas {
			st.Slots.UnderReplicated++
		}
		if e.Primary == ring.None {
			st.Slots.Unserved++
			continue
		}
		st.Slots.Assigned++
		if down[e.Primary] {
			st.Slots.Unserved++
		}
		if e.Next != ring.None {
			st.Slots.Migrating++
		}
	}
	text, err := json.Marshal(st)
	if err != nil {
		return []byte("{}") // unreachable: the type always marshals
	}
	return text
}
