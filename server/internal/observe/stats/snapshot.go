package stats

import (
	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/server/internal/push/tracking"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Snapshot holds the values that INFO reports for a node. Counters start at the last CONFIG RESETSTAT, unless marked
// "never reset". Nodes exchange it as JSON, so its field names must not change.
type Snapshot struct {
	Version    string // ringcache version, such as "0.1.0"
	RunID      string // 40 hex digits, regenerated at each process start
	Executable string
	ConfigFile string // empty when none was given
	TCPPort    int
	PID        int
	Loops      int   // event loops
	StartMilli int64 // when the node started, in Unix ms

	Rebalance   RebalanceStatus
	TLS         TLS
	Persistence Persistence

	PrimarySlots slots.Set // the slots whose keys Databases counts
	MissingNodes int       // in cluster totals: nodes that did not reply

	Tracking tracking.Counts

	Clients        int // open client connections
	PeerLinks      int // bus connections to other nodes
	MaxClients     int
	MaxInput       int // largest recent session input buffer, in bytes
	MaxOutput      int // largest recent session output buffer, in bytes
	BlockedClients int // sessions that wait in a blocking command
	TimedClients   int // blocked clients with a timeout
	BlockingKeys   int // keys that commands wait for
	// BlockingKeysOnGone counts the BlockingKeys whose deletion also unblocks a command.
	BlockingKeysOnGone int
	HeldRequests       int // requests that wait for a slot to be served
	InFlight           int // requests sent to other nodes that have no reply yet

	Memory         store.Memory // keyspace memory, including replica slots
	MemoryUsed     int64        // bytes that count toward maxmemory: Memory.Used and Memory.Overhead
	MemoryPeak     int64        // highest MemoryUsed so far
	MemoryOverhead int64        // bytes of MemoryUsed that are neither keys nor values
	MemoryRSS      int64        // resident bytes of the process
	MemorySystem   int64        // bytes of RAM in the machine, or the container's limit
	GoHeapInUse    int64        // bytes of Go heap objects
	GoHeapSys      int64        // all bytes mapped by the Go runtime
	ClientBuffers  int64        // bytes in input and output buffers of sessions
	LinkBuffers    int64        // bytes waiting on bus connections
	MaxMemory      int64        // bytes, 0 = no limit
	EvictionPolicy string
	Forecast       *store.Forecast // of this node's hit rate, also in cluster totals; nil from older nodes

	Connections         uint64 // client connections accepted
	RejectedConnections uint64 // client connections refused by maxclients
	DeniedCommands      uint64 // by ACL, like the next two
	DeniedKeys          uint64
	DeniedChannels      uint64
	DeniedLogins        uint64
	Commands            uint64 // commands executed on this node
	OpsPerSec           int64
	NetIn, NetOut       uint64  // client traffic in bytes
	InKBps, OutKBps     float64 // recent client traffic in kB/s
	ReplIn, ReplOut     uint64  // replication traffic in bytes
	Reads, Writes       uint64  // read and write calls on client connections
	Batches             uint64  // event loop iterations that did work
	Backlogged          uint64  // requests that have joined a backlog
	SentBatches         uint64  // batches that sessions have sent
	Batched             uint64  // requests that have run in them
	Forwarded           uint64  // requests forwarded to their primaries
	Served              uint64  // requests that other nodes forwarded to this one
	Held                uint64  // requests that had to wait until their slot was served
	Expired, Evicted    uint64  // keys removed by expiry, and by eviction
	ExpiredFields       uint64  // hash fields removed by expiry
	OverLimitMilli      int64   // milliseconds that memory was over MaxMemory
	OverLimitNowMilli   int64   // ms since memory last went over MaxMemory; 0 = within the limit
	Hits, Misses        uint64  // key lookups by read commands
	Buffers             Buffers
	EvictedClients      uint64 // clients disconnected because memory was short
	DirtyKeys           uint64 // changes to the keyspace; never reset
	UnexpectedErrors    uint64 // unexpected_error_replies in INFO; not counted, so always 0
	SyncFull            uint64 // slots sent to replicas by full sync
	SyncPartial         uint64 // replication streams resumed from their offset
	Replication         ReplicationStats
	CPULimit            float64 // cores of the machine, or the container's limit
	CPUSys, CPUUser     float64
	CPULoopSys          float64 // system CPU seconds of the event loops; not measured, so always 0
	CPULoopUser         float64
	LeaseMilli          int64  // remaining lease time; 0 without a lease
	LeasesLost          uint64 // times the lease expired before renewal; never reset
	Term                uint64 // Raft term
	BusSent, BusRecv    uint64 // cluster bus messages; not counted, so always 0
	Databases           [store.Databases]DatabaseStats
	PerCommand          []CommandCount // by command index; nil leaves the INFO section empty
	Latency             []Latencies    // by command index; not counted while latency-tracking is off
	PerError            []ErrorCount
}

// DatabaseStats is one line of INFO keyspace: the keys that this node is primary of.
type DatabaseStats struct {
	Keys, Expires int64
	AvgTTLMilli   int64 // mean time to live of the keys with an expiry, estimated
}

// RebalanceStatus is the progress of a rebalance. Its JSON names are a public interface.
type RebalanceStatus struct {
	State     string `json:"state"` // none, running, done, cancelled
	ID        uint64 `json:"id"`
	Slots     int    `json:"slots"`
	SlotsDone int    `json:"slots_done"`
	Bytes     int64  `json:"bytes"`
	BytesDone int64  `json:"bytes_done"`
	Rate      int64  `json:"rate"`       // bytes per second per node; 0 = unlimited
	BeganMs   int64  `json:"began_ms"`   // Unix time
	ElapsedMs int64  `json:"elapsed_ms"` // time since the start, or total duration once finished
}

// ReplicationStats is the data for INFO replication and ROLE. Offsets count the bytes of all the node's replication
// streams together, so a replica's lag is the difference between the node's offset and its own.
type ReplicationStats struct {
	Offset      int64 // bytes written to all replication streams; never decreases
	Kept        int64 // bytes that replicas have not yet acknowledged
	KeptAtMost  int64 // limit in bytes per replica: --replica-buffer
	Replicas    []ReplicaStats
	Sources     []SourceStats
	MinReplicas int // min-replicas-to-write
	Good        int // fewest in-sync replicas of any of this node's primary slots
	MinInSync   int // fewest responsive in-sync replicas of any slot in the cluster
}

// ReplicaStats describes a connected replica of this node.
type ReplicaStats struct {
	ID     string
	Host   string
	Port   int
	State  string // ReplicaWaitingForSync, ReplicaSyncing or ReplicaOnline
	Offset int64  // acknowledged offset
	LagSec int64  // seconds since the replica's last message
}

// SourceStats describes a primary that this node replicates from.
type SourceStats struct {
	ID        string
	Connected bool
	Copies    bool  // a full sync is in progress
	LastSec   int64 // seconds since the primary's last message; -1 = never
	Offset    int64 // applied offset
}

// SlotStat is the size and load of a slot on its primary.
type SlotStat struct {
	Keys, Bytes   int64 // over all databases; Bytes includes the index and data structures
	Ops           uint64
	NetIn, NetOut uint64 // bytes of requests and replies
	CPUMicros     uint64
	OpsPerSec     float64 // moving average
}

// HotKey is a frequently used key. Its recent rate lies between OpsPerSec and OpsPerSec+Error.
type HotKey struct {
	Key       []byte // at most the first hotKeyBytes of the key
	Length    int    // length of the full key
	Slot      uint16
	DB        int
	OpsPerSec float64
	Error     float64
}

// Values of ReplicaStats.State, named as in Redis.
const (
	ReplicaWaitingForSync = "wait_bgsave" // slots are queued for full sync
	ReplicaSyncing        = "send_bulk"   // a full sync is in progress
	ReplicaOnline         = "online"
)
