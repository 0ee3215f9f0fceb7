package admin

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Node is what the connection, server and cluster families need to know of the node. Any goroutine may call its methods.
// But Clients, Stats, Topology, StatusJSON, SlotStats, HotKeys, Failover and Drain may wait
// for every loop, or for the leader. So only rows that are Slow call them, on goroutines other than the loops.
type Node interface {
	command.Node

	Clients() []command.ClientInfo // of this node, ascending by id
	Scope(alone bool) Scope        // all nodes, or this one alone
	ConfigGet(patterns []string) [][2]string
	ConfigRewrite() error // the error's text is Redis's, without "-"
	CheckPassword(user, password string) bool
	PasswordSet() bool
	Standalone() bool // --client-mode standalone
	Stats() stats.Snapshot
	Topology() *Topology // not nil; it names at least this node
	StatusJSON() []byte  // CLUSTER STATUS
	// View asks all nodes, and answers JSON: CLUSTER VIEW. It may wait for seconds.
	View(name string, query []byte) ([]byte, error)
	// Failover and Drain have a node hand over what it is primary of. They answer how many slots are, or will be, and how many stay since
	// nobody else has them in sync; errors are what the client is told, without "-".
	Failover(id string) (handed, stuck int, err error)
	Drain(id string, on bool) (handed, stuck int, err error)
	// Remove has the cluster forget a node that holds nothing, or is down. The error is what the client is told, without "-".
	Remove(id string) error
	// Rebalance has slots move to where they should be, or with dryRun says which would; at most rate bytes per second from each node, 0 = no
	// bound. It and RebalanceStatus answer JSON; errors are what the client is told, without "-".
	Rebalance(dryRun bool, rate int64) ([]byte, error)
	RebalanceStatus() []byte
	CancelRebalance() error
	// Recover has the nodes that are left go on where a majority is gone for good, by a plan, or with "" makes one. It answers JSON; errors are what the
	// client is told, without "-".
	Recover(plan string) ([]byte, error)
	// Shutdown has the process stop in order: others get copies of what only this node has, or, with now, what they have copies of. It returns
	// when the process stops, or with an error once that has been called off.
	Shutdown(now bool) error
	ShutdownAbort() bool          // calls it off; false: there is none, or it is too late
	SlotStats() []stats.SlotStat  // by slot: of those that this node is primary of; the others are zero
	HotKeys(n int) []stats.HotKey // up to n of the keys that are used most here, the most used first
}

// nodeOf returns the node of a call. A node whose table has the rows of this package must implement [Node].
func nodeOf(c *command.Ctx) Node { return c.Node.(Node) }

// Topology is the cluster as the cluster family shows it: plain values of one map.
type Topology struct {
	Epoch     uint64
	ClusterID string
	Self      int  // index into Nodes
	OK        bool // this node serves (it has a lease) and every slot has a serving primary
	// UnknownSince is from when on, in unix ms, this node knows of itself alone, since no majority answers it; 0 = one does.
	UnknownSince int64
	Nodes        []TopologyNode
	Slots        []SlotRange // ascending; neighbours with the same nodes are merged
}

// TopologyNode is one node of a [Topology].
type TopologyNode struct {
	ID             string // 40 hex
	Host           string
	Port, BusPort  int
	ShardPort      int    // where clients find the node's own keys alone; 0 = nowhere
	State          string // one of the Node states
	Zone           string
	Weight         int
	Leader         bool
	Linked         bool  // this node's bus connections to it stand
	LinkSinceMilli int64 // unix ms of the oldest standing link
	SendBuffered   int   // bytes waiting on the links to it
	PingMilli      int64 // unix ms of the oldest unanswered probe of it, 0 = none
	PongMilli      int64 // unix ms of its last sign of life, 0 = none or this node
	ReplOffset     int64 // bytes of effects that it has sent (a primary) or applied
}

// clusterPort is the port that cluster-aware clients are told. They ask each node for its own keys there, and add up.
func (n *TopologyNode) clusterPort() int64 {
	if n.ShardPort > 0 {
		return int64(n.ShardPort)
	}
	return int64(n.Port)
}

// The states of a [TopologyNode].
const (
	NodeUp       = "up"
	NodeSuspect  = "suspect" // missed probes; nothing is decided
	NodeDown     = "down"
	NodeDraining = "draining"
	NodeStandby  = "standby" // weight 0: copies only
	NodeUnknown  = "unknown" // see Topology.UnknownSince
)

// SlotRange is a run of slots with the same nodes.
type SlotRange struct {
	Start, End uint16 // inclusive
	Primary    int    // index into Topology.Nodes; -1 = none
	Replicas   []int  // in sync, ascending
	Lagging    []int  // the other copies, ascending: each lacks writes, and is being made
}
