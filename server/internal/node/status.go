package node

import (
	"encoding/json"
	"math/bits"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

// status is the cluster as `cachectl status -o json` shows it. Other tools rely on its names.
type status struct {
	Epoch  uint64 `json:"epoch"`
	Leader string `json:"leader"`

	// UnknownSince is from when on, in unix ms, no leader with a majority has answered the node: it knows of itself alone, and the rest is what was so
	// before. Left out where one answers.
	UnknownSince int64 `json:"unknown_since,omitempty"`

	Needed string `json:"needed,omitempty"` // of two nodes, the one without which the other serves nothing

	Replicas int `json:"replicas"` // copies that each slot should have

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
	Disk         string `json:"disk,omitempty"`       // what is wrong with the disk of its data directory
	Open         bool   `json:"open,omitempty"`       // other machines reach it, and it asks clients for no password
	ShardAddr    string `json:"shard_addr,omitempty"` // where cluster-aware clients are sent
	OpenBus      bool   `json:"open_bus,omitempty"`   // it asks clients for a password, and the bus takes who does not know it
}

// able counts the nodes that may hold a copy: a slot can have no more of them.
func (st *status) able() (n int) {
	for i := range st.Nodes {
		if st.Nodes[i].State != string(control.StateDraining) {
			n++
		}
	}
	return n
}

// statusJSON is the cluster by this node's map and the leader's last word on the nodes. Without a lease this node cannot know
// that any slot is served.
func (s *Server) statusJSON() []byte {
	m, view := s.opt.Cluster.Map(), s.opt.Cluster.View()
	leased := s.leased()
	st := status{Epoch: m.Epoch, UnknownSince: view.Since, Needed: string(view.Needed), Replicas: s.opt.Cluster.Replicas(), Nodes: []statusNode{}}
	if view.Since == 0 {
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
	copies := max(0, min(st.Replicas, st.able()-1))
	for i := range m.Slots {
		e := &m.Slots[i]
		if e.Primary != ring.None && bits.OnesCount8(e.InSync) < copies {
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
		return []byte("{}") // cannot be: the types above all marshal
	}
	return text
}
