package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// TotalSlots is the number of slots of a cluster.
const TotalSlots = 16384

// Status is what CLUSTER STATUS answers: the cluster as its leader sees it.
type Status struct {
	Epoch  uint64 `json:"epoch"`  // of the map
	Leader string `json:"leader"` // its node id; empty while there is none
	// UnknownSince is from when on, in unix ms, no majority of the nodes answers the one that was asked: it knows of itself alone. 0 = a majority answers.
	UnknownSince int64 `json:"unknown_since,omitempty"`
	// Needed is, of two nodes, the id of the one without which the other serves nothing. Empty where there are more, or one.
	Needed string `json:"needed,omitempty"`
	// Replicas is how many copies each slot should have beside its primary.
	Replicas int `json:"replicas"`

	Slots SlotCounts   `json:"slots"`
	Nodes []NodeStatus `json:"nodes"`
	Raw   []byte       `json:"-"` // the JSON as it came, with fields that this type does not know
}

// SlotCounts says how many slots are in which state.
type SlotCounts struct {
	Assigned        int `json:"assigned"`         // have a primary
	Unserved        int `json:"unserved"`         // have none that serves
	UnderReplicated int `json:"under_replicated"` // have fewer copies in sync than they should
	Migrating       int `json:"migrating"`        // are on their way to another primary
}

// The states of a node.
const (
	StateUp       = "up"
	StateSuspect  = "suspect"
	StateDown     = "down"
	StateDraining = "draining"
	StateStandby  = "standby"
	StateUnknown  = "unknown" // see Status.UnknownSince
)

// NodeStatus is one node.
type NodeStatus struct {
	ID           string  `json:"id"`
	Addr         string  `json:"addr"` // client address, host:port
	State        string  `json:"state"`
	PID          int     `json:"pid"`
	Leader       bool    `json:"leader"`
	Weight       int     `json:"weight"`
	Zone         string  `json:"zone"`
	PrimarySlots int     `json:"primary_slots"`
	ReplicaSlots int     `json:"replica_slots"`
	Keys         int64   `json:"keys"` // in the slots that it is primary of
	MemoryBytes  int64   `json:"memory_bytes"`
	OpsPerSec    float64 `json:"ops_per_sec"`
	ShardAddr    string  `json:"shard_addr,omitempty"` // where CLUSTER SLOTS sends clients; "" = to Addr
	Disk         string  `json:"disk,omitempty"`       // what is wrong with the disk of its data directory; "" = nothing
	Open         bool    `json:"open,omitempty"`       // other machines can reach it, and it asks clients for no password
	OpenBus      bool    `json:"open_bus,omitempty"`   // it asks clients for a password, but other nodes for none: anybody who reaches the bus can read and write
}

// Alive says whether the node answers: neither suspect nor down.
func (n NodeStatus) Alive() bool {
	return n.State == StateUp || n.State == StateStandby || n.State == StateDraining
}

// Alive is the number of nodes that are.
func (s *Status) Alive() (n int) {
	for _, node := range s.Nodes {
		if node.Alive() {
			n++
		}
	}
	return n
}

// Unknown counts the nodes whose state the node that was asked does not know: see UnknownSince.
func (s *Status) Unknown() (n int) {
	for _, node := range s.Nodes {
		if node.State == StateUnknown {
			n++
		}
	}
	return n
}

// Settled reports whether the cluster is ready: at least so many nodes are alive (0: all in the map), every slot is served
// and has all its copies, and no slot is moving.
func (s *Status) Settled(nodes int) bool {
	if nodes == 0 {
		nodes = max(len(s.Nodes), 1)
	}
	c, alive := s.Slots, s.Alive()
	for _, n := range s.Nodes {
		if n.Alive() && n.PID == 0 && n.PrimarySlots+n.ReplicaSlots == 0 {
			alive-- // it has just been accepted, has not reported yet, and does not accept clients
		}
	}
	return alive >= nodes && c.Assigned == TotalSlots && c.Unserved == 0 && c.UnderReplicated == 0 && c.Migrating == 0
}

// cluster runs a subcommand that CLUSTER has in Redis too. A node with --client-mode standalone refuses those, and runs
// them through CLUSTER ADMIN. Older nodes and Redis have only the plain form, so that comes first.
func (c *Conn) cluster(ctx context.Context, args ...string) (Value, error) {
	v, err := c.Do(ctx, append([]string{"CLUSTER"}, args...)...)
	if !refusedWith(err, "cluster support disabled") {
		return v, err
	}
	again, adminErr := c.Do(ctx, append([]string{"CLUSTER", "ADMIN"}, args...)...)
	if refusedWith(adminErr, "unknown subcommand") { // a Redis without cluster support
		return v, err
	}
	return again, adminErr
}

func refusedWith(err error, text string) bool {
	refused := (*ServerError)(nil)
	return errors.As(err, &refused) && strings.Contains(refused.Text, text)
}

// Status asks for the state of the whole cluster: any node answers for all.
func (c *Conn) Status(ctx context.Context) (*Status, error) {
	v, err := c.Do(ctx, "CLUSTER", "STATUS")
	if err != nil {
		return nil, err
	}
	text, err := v.Text()
	if err != nil {
		return nil, err
	}
	s := &Status{Raw: []byte(text)}
	if err := json.Unmarshal(s.Raw, s); err != nil {
		return nil, fmt.Errorf("CLUSTER STATUS: %w", err)
	}
	return s, nil
}

// Handover says what happens to the slots of which a node is primary.
type Handover struct {
	Handed int // slots that are handed over, now or in a moment
	Stuck  int // slots that stay, because no other node has them in sync
}

// Handover has a node, named by its id, hand over the slots of which it is primary. It does not wait until that is done:
// Status shows it.
func (c *Conn) Handover(ctx context.Context, id string) (Handover, error) {
	return c.handover(ctx, "HANDOVER", id)
}

// Drain does the same as Handover, and the node gets no slots until Undrain. It is refused if a slot could not be handed
// over.
func (c *Conn) Drain(ctx context.Context, id string) (Handover, error) {
	return c.handover(ctx, "DRAIN", id)
}

// Undrain lets a node get slots again.
func (c *Conn) Undrain(ctx context.Context, id string) error {
	_, err := c.Do(ctx, "CLUSTER", "UNDRAIN", id)
	return err
}

func (c *Conn) handover(ctx context.Context, how, id string) (h Handover, err error) {
	v, err := c.Do(ctx, "CLUSTER", how, id)
	if err != nil {
		return h, err
	}
	counts, err := v.Array()
	if err != nil || len(counts) != 2 {
		return h, fmt.Errorf("CLUSTER %s: not two numbers", how)
	}
	for i, to := range []*int{&h.Handed, &h.Stuck} {
		n, err := counts[i].Int64()
		if err != nil || n < 0 || n > TotalSlots {
			return h, fmt.Errorf("CLUSTER %s: not a number of slots", how)
		}
		*to = int(n)
	}
	return h, nil
}

// SlotRange is a run of slots with the same nodes.
type SlotRange struct {
	Start    int        `json:"start"` // first slot
	End      int        `json:"end"`   // last slot
	Primary  SlotNode   `json:"primary"`
	Replicas []SlotNode `json:"replicas"`
}

// SlotNode is a node that has a slot.
type SlotNode struct {
	ID   string `json:"id"`
	Addr string `json:"addr"` // client address, host:port
}
