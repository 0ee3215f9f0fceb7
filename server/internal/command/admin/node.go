package admin

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Node is the node as administrative commands use it. It is safe for concurrent use. Clients, Stats, Topology,
// StatusJSON, SlotStats, HotKeys, Failover and Drain may wait for every event loop or for the leader, so only Slow rows
// may call them. Errors are client replies without the leading "-", except those of View and Shutdown.
type Node interface {
	command.Node

	Clients() []command.ClientInfo // this node's clients, sorted by ID
	Scope(localOnly bool) Scope    // all nodes, or this one alone
	ConfigGet(patterns []string) [][2]string
	ConfigRewrite() error
	Standalone() bool // reports whether --client-mode is standalone
	Zone() string
	Stats() stats.Snapshot
	Topology() *Topology // never nil; includes at least this node
	StatusJSON() []byte  // returns the reply to CLUSTER STATUS
	// ProbeNodes waits briefly until every primary has confirmed its lease, and every live node accepts clients.
	ProbeNodes() error
	// View queries all nodes for CLUSTER VIEW, and returns JSON. It may block for seconds.
	View(name string, query []byte) ([]byte, error)
	// Failover and Drain hand off a node's primary slots. stuck counts those that stay for lack of an in-sync replica.
	Failover(id string) (handed, stuck int, err error)
	Drain(id string, on bool) (handed, stuck int, err error)
	// Remove removes a node that is empty or down from the cluster.
	Remove(id string) error
	// Rebalance returns the plan as JSON, and starts it unless dryRun is set. rate limits the bytes per second that
	// each node sends; 0 means unlimited. RebalanceStatus also returns JSON.
	Rebalance(dryRun bool, rate int64) ([]byte, error)
	RebalanceStatus() []byte
	CancelRebalance() error
	// Recover executes a plan to rebuild the cluster after a loss of quorum, or with "" proposes one. It returns JSON.
	Recover(plan string) ([]byte, error)
	// Shutdown stops the node gracefully. With now, it hands off only slots that already have an in-sync replica. It
	// blocks until the node stops, or returns an error if the shutdown is aborted.
	Shutdown(now bool) error
	ShutdownAbort() bool          // false if no shutdown is pending, or it is too late
	ExpectFullStop()              // the coming shutdown need not wait for nodes to return
	SlotStats() []stats.SlotStat  // indexed by slot; zero unless this node is the primary
	HotKeys(n int) []stats.HotKey // this node's n hottest keys, hottest first
}

// nodeOf returns the node of a call. A node whose table has the rows of this package must implement [Node].
func nodeOf(c *command.Ctx) Node { return c.Node.(Node) }

// Topology is a snapshot of the cluster map and node states, for the CLUSTER commands.
type Topology struct {
	Epoch     uint64
	ClusterID string
	Self      int  // index into Nodes
	OK        bool // this node serves (it has a lease) and every slot has a serving primary
	// UnknownSince is when, in Unix ms, this node lost contact with a quorum, or 0 if it is in contact.
	UnknownSince int64
	EndpointType string // this node's cluster-preferred-endpoint-type
	Nodes        []TopologyNode
	Slots        []SlotRange // ascending; neighbours with the same nodes are merged
}

// TopologyNode is one node of a [Topology].
type TopologyNode struct {
	ID             string // 40 hex digits
	Host           string
	Hostname       string // cluster-announce-hostname, or ""
	Port, BusPort  int
	ShardPort      int // the port for cluster-aware clients, or 0
	TLS            TLSPorts
	State          string // NodeUp, NodeSuspect, NodeDown and so on
	Zone           string
	Weight         int
	Leader         bool
	Linked         bool  // the local node has a connection to this node
	LinkSinceMilli int64 // when the oldest open link was established, in Unix ms
	SendBuffered   int   // bytes waiting to be sent to this node
	PingMilli      int64 // when the oldest unanswered probe was sent, in Unix ms; 0 = none
	PongMilli      int64 // when the node last responded, in Unix ms; 0 = never, or the local node
	ReplOffset     int64 // bytes of effects that the node has sent as a primary, or else applied
}

// clusterPort returns the port advertised to cluster-aware clients: the shard port, if there is one.
func (n *TopologyNode) clusterPort() int64 {
	if n.ShardPort > 0 {
		return int64(n.ShardPort)
	}
	return int64(n.Port)
}

// The values of Topology.EndpointType other than "ip".
const (
	endpointHostname = "hostname"
	endpointUnknown  = "unknown-endpoint"
)

// endpoint returns the host at which clients should reach n, or "" for the host that they already use. isIP means
// that it is n.Host.
//
// For a missing hostname Redis returns "?", which no client can use. Here the IP stands in, because a leader before
// version 0.3.0 relays no hostnames, and those versions ignored the endpoint type.
func (t *Topology) endpoint(n *TopologyNode) (host string, isIP bool) {
	switch {
	case t.EndpointType == endpointUnknown:
		return "", false
	case t.EndpointType == endpointHostname && n.Hostname != "":
		return n.Hostname, false
	}
	return n.Host, true
}

// The states of a [TopologyNode].
const (
	NodeUp       = "up"
	NodeSuspect  = "suspect" // has missed probes, but is not declared down
	NodeDown     = "down"
	NodeDraining = "draining"
	NodeStandby  = "standby" // weight 0: holds replicas only
	NodeUnknown  = "unknown" // the local node has lost contact with a quorum, so it cannot tell
)

// SlotRange is a run of slots with the same nodes.
type SlotRange struct {
	Start, End uint16 // inclusive
	Primary    int    // index into Topology.Nodes; -1 = none
	Replicas   []int  // in-sync replicas, as ascending indexes into Topology.Nodes
	Lagging    []int  // live replicas that are still syncing or do not follow the primary, ascending
}
