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

// Status is the reply to CLUSTER STATUS: the leader's view of the cluster.
type Status struct {
	Epoch  uint64 `json:"epoch"`  // version of the cluster map
	Leader string `json:"leader"` // node ID; empty if there is no leader
	// UnknownSince is when (Unix ms) the queried node lost its quorum, and with it its view of other nodes; else 0.
	UnknownSince int64 `json:"unknown_since,omitempty"`
	// Needed is, in a two-node cluster, the ID of the node without which the other cannot serve. Otherwise it is empty.
	Needed string `json:"needed,omitempty"`
	// ImportMode is true while the setting import-mode suspends expiry and eviction.
	ImportMode bool `json:"import_mode,omitempty"`
	// ImportLeases is the number of imports and restores whose leases suspend eviction.
	ImportLeases int `json:"import_leases,omitempty"`
	// PreserveDowngrade is the release that the setting preserve-downgrade names, or empty. The cluster keeps that
	// release's protocol level, unless DowngradeObstacle says why it cannot return there anyway.
	PreserveDowngrade string `json:"preserve_downgrade,omitempty"`
	DowngradeObstacle string `json:"downgrade_obstacle,omitempty"`
	// Replicas is the configured number of replicas per slot.
	Replicas int `json:"replicas"`

	// Health is the queried node's verdict. It is zero from nodes older than 0.3.0.
	Health Health `json:"health,omitzero"`
	// Problems has at most one entry of each kind. It is empty without a quorum, and from nodes up to 0.3.0.
	Problems []Problem `json:"problems,omitempty"`
	// ShortOfMemory counts the under-replicated slots for whose replicas no node has the memory.
	ShortOfMemory int `json:"short_of_memory,omitempty"`
	// Rebalance is the progress of the running rebalance. It is zero if none runs.
	Rebalance RunningRebalance `json:"rebalance,omitzero"`
	// Operations lists the long operations that are running. It omits the work of nodes up to 0.4.0.
	Operations []Operation `json:"operations,omitempty"`
	// Placing means that empty slots are still being distributed, as they are after a node joins.
	Placing bool `json:"placing,omitempty"`
	// Persistence is zero from nodes older than 0.3.0, and from a node that has no cluster map yet.
	Persistence Persistence `json:"persistence,omitzero"`
	// Restoring means that the queried node has restarted, and does not serve the slots of its journal yet.
	Restoring bool `json:"restoring,omitempty"`
	// Waiting is zero unless slots wait for a node or journal with their data. They also count as unserved.
	Waiting WaitingSlots `json:"waiting,omitzero"`
	// LastLoss is when (Unix ms) slots last lost their keys and restarted empty, or 0 if the cluster knows of no loss.
	LastLoss int64 `json:"last_loss,omitempty"`
	// LossPending means that LastLoss may be out of date until the leader's next report.
	LossPending bool `json:"loss_pending,omitempty"`
	// RollbackEpoch is the last Epoch that restored slots from journals which may lack acknowledged writes, or 0.
	RollbackEpoch uint64 `json:"rollback_epoch,omitempty"`

	Slots SlotCounts   `json:"slots"`
	Nodes []NodeStatus `json:"nodes"`
	Raw   []byte       `json:"-"` // original JSON, including unknown fields
}

// The values of Health.State.
const (
	HealthHealthy  = "healthy"  // every node is up, every slot is served and fully replicated, and there is no Problem
	HealthDegraded = "degraded" // every slot is served, but a node, replica, disk or journal is faulty, or see Problems
	HealthDown     = "down"     // some or all slots are not served
)

// Health summarizes the state of a cluster.
type Health struct {
	State  string `json:"state"`
	Reason string `json:"reason"` // one line for people: what is wrong, since when, and whether data is safe
}

// RunningRebalance is the progress of a rebalance, in slots.
type RunningRebalance struct {
	Slots     int `json:"slots"`
	SlotsDone int `json:"slots_done"`
}

// SlotCounts counts slots by state.
type SlotCounts struct {
	Assigned        int `json:"assigned"`         // slots that have a primary
	Unserved        int `json:"unserved"`         // slots without a serving primary
	UnderReplicated int `json:"under_replicated"` // slots with too few in-sync replicas
	Migrating       int `json:"migrating"`        // slots being handed off to another primary
}

// The states of a node.
const (
	StateUp       = "up"
	StateSuspect  = "suspect"
	StateDown     = "down"
	StateDraining = "draining"
	StateStandby  = "standby"
	StateUnknown  = "unknown" // the queried node has no quorum, so it cannot tell the state
)

// NodeStatus describes one node in a Status.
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
	Keys         int64   `json:"keys"` // keys in its primary slots
	MemoryBytes  int64   `json:"memory_bytes"`
	OpsPerSec    float64 `json:"ops_per_sec"`
	Hostname     string  `json:"hostname,omitempty"`   // the node's cluster-announce-hostname
	ShardAddr    string  `json:"shard_addr,omitempty"` // address of the shard port; "" = same as Addr
	Disk         string  `json:"disk,omitempty"`       // data directory error; "" if healthy
	SlowDisk     bool    `json:"slow_disk,omitempty"`  // synced writes to the data directory are slow
	Open         bool    `json:"open,omitempty"`       // reachable from other machines without a password
	OpenBus      bool    `json:"open_bus,omitempty"`   // clients need a password, but the cluster bus does not

	// UserEditsPending means that the node has started with users or a requirepass that the cluster has not applied.
	UserEditsPending bool `json:"user_edits_pending,omitempty"`

	// The fields below are zero if they are unknown, as from nodes older than 0.3.0.

	TLSAddr      string `json:"tls_addr,omitempty"`       // address of the TLS port
	TLSShardAddr string `json:"tls_shard_addr,omitempty"` // address of the TLS shard port
	TLSOnly      bool   `json:"tls_only,omitempty"`       // the plain ports are closed
	Version      string `json:"version,omitempty"`
	UptimeSec    int64  `json:"uptime_s,omitempty"`
	DownSince    int64  `json:"down_since,omitempty"`  // Unix ms of the last contact with a node that is down
	Voter        bool   `json:"voter,omitempty"`       // it counts for the quorum
	Drained      bool   `json:"drained,omitempty"`     // it is in StateDraining, and holds no slot any more
	Underloaded  bool   `json:"underloaded,omitempty"` // it has far fewer slots than its share; a rebalance fixes that
	ReplacedBy   string `json:"replaced_by,omitempty"` // ID of the node that has taken the place of this dead one

	Machine string `json:"machine,omitempty"` // last known; the failure domain below the zone

	Degraded bool `json:"degraded,omitempty"`       // the cluster drains it because of bad links
	Level    int  `json:"protocol_level,omitempty"` // last known; the cluster uses the lowest of all members

	// ClockOffsetMillis is how far the node's clock is at least ahead of the leader's, or behind it if negative.
	ClockOffsetMillis int64 `json:"clock_offset_ms,omitempty"`

	// SyncBytes rises while the node sends full syncs. It falls when one is abandoned, or a stream is reset.
	SyncBytes int64 `json:"sync_bytes,omitempty"`

	Bus     *BusStatus    `json:"bus,omitempty"`
	Journal JournalStatus `json:"journal,omitzero"`
}

// Retired reports whether the node is dead and replaced, and has neither slots nor a vote. Nothing waits for it.
func (n NodeStatus) Retired() bool {
	return n.ReplacedBy != "" && !n.Voter && n.PrimarySlots+n.ReplicaSlots == 0
}

// Expected returns the number of nodes that should be alive: all but the retired ones.
func (s *Status) Expected() (n int) {
	for _, node := range s.Nodes {
		if !node.Retired() {
			n++
		}
	}
	return n
}

// Alive reports whether the node is up, on standby or draining.
func (n NodeStatus) Alive() bool {
	return n.State == StateUp || n.State == StateStandby || n.State == StateDraining
}

// CannotVote reports whether the node is a live voter that cannot write to its disk. It serves clients, but for the
// quorum it is as good as down.
func (n NodeStatus) CannotVote() bool { return n.Alive() && n.Voter && n.Disk != "" }

// Alive returns the number of live nodes.
func (s *Status) Alive() (n int) {
	for _, node := range s.Nodes {
		if node.Alive() {
			n++
		}
	}
	return n
}

// Unknown returns the number of nodes in StateUnknown.
func (s *Status) Unknown() (n int) {
	for _, node := range s.Nodes {
		if node.State == StateUnknown {
			n++
		}
	}
	return n
}

// Settled reports whether at least the given number of nodes (0 = Expected) are alive, and every slot is served, fully
// replicated, and neither migrating nor about to. With persistence, the journals of those nodes must work too.
// A cut link, and each node that cannot vote, count as a node that is down.
func (s *Status) Settled(nodes int) bool {
	if nodes == 0 {
		nodes = max(s.Expected(), 1)
	}
	c, alive := s.Slots, s.Alive()
	if s.HasProblem(ProblemLinkCut) {
		alive-- // as with a node that is down, stopping another one could cost the quorum
	}
	for _, n := range s.Nodes {
		justJoined := n.Alive() && n.PID == 0 && n.PrimarySlots+n.ReplicaSlots == 0 // it accepts no clients yet
		if justJoined || n.CannotVote() {
			alive--
		}
	}
	return alive >= nodes && c.Assigned == TotalSlots && c.Unserved == 0 && c.UnderReplicated == 0 && c.Migrating == 0 && !s.Placing && s.journalsSettled()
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

// Status returns the state of the cluster. Any node can report it.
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

// Handover is the result of starting a handoff of a node's primary slots.
type Handover struct {
	Handed int // slots being handed off
	Stuck  int // slots that stay, for lack of an in-sync replica
}

// Handover starts handing off the primary slots of node id. Poll Status for completion.
func (c *Conn) Handover(ctx context.Context, id string) (Handover, error) {
	return c.handover(ctx, "HANDOVER", id)
}

// Drain is like Handover, but the node gets no slots until Undrain. It fails if any slot cannot be handed off.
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
		return h, fmt.Errorf("CLUSTER %s: expected two integers in the reply", how)
	}
	for i, to := range []*int{&h.Handed, &h.Stuck} {
		n, err := counts[i].Int64()
		if err != nil || n < 0 || n > TotalSlots {
			return h, fmt.Errorf("CLUSTER %s: invalid slot count in the reply", how)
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

// SlotNode is the primary or a replica of a [SlotRange].
type SlotNode struct {
	ID   string `json:"id"`
	Addr string `json:"addr"` // client address, host:port
}
