package stats

import (
	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/server/internal/push/tracking"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Snapshot is what INFO shows of a node: plain values of one moment, which package server fills in. Counters begin at the
// node's start or at the last CONFIG RESETSTAT; those marked "never reset" begin at the start.
type Snapshot struct {
	Version    string // of ringcache, "0.1.0"
	RunID      string // 40 hex, new at each start
	Executable string
	ConfigFile string // empty when none was given
	TCPPort    int
	PID        int
	Loops      int   // event loops
	StartMilli int64 // unix milliseconds

	Rebalance RebalanceStatus

	PrimarySlots slots.Set // whose keys Databases counts
	MissingNodes int       // in totals, the nodes that have not answered

	Tracking tracking.Counts // of this node's clients

	Clients        int // open client connections
	PeerLinks      int // bus connections to other nodes
	MaxClients     int
	MaxInput       int // largest input buffer of a session of late, bytes
	MaxOutput      int // largest output buffer of a session of late, bytes
	BlockedClients int // sessions that wait in a blocking command
	TimedClients   int // of these, with a time-out
	BlockingKeys   int // keys that commands wait for
	// BlockingKeysOnGone counts those of them whose end is waited for, too.
	BlockingKeysOnGone int
	HeldRequests       int // requests that wait for a slot to be served
	InFlight           int // requests sent to other nodes that have no reply yet

	Memory         store.Memory // of the keyspace, replicas included
	MemoryUsed     int64        // bytes: Memory.Used
	MemoryPeak     int64        // bytes, the most MemoryUsed has been
	MemoryOverhead int64        // bytes of MemoryUsed that are neither keys nor values
	MemoryRSS      int64        // bytes resident, of the whole process
	MemorySystem   int64        // bytes of the machine
	GoHeapInUse    int64        // bytes
	GoHeapSys      int64        // bytes got from the system for the heap
	ClientBuffers  int64        // bytes in input and output buffers of sessions
	LinkBuffers    int64        // bytes waiting on bus connections
	MaxMemory      int64        // bytes, 0 = no limit
	EvictionPolicy string

	Connections         uint64 // accepted
	RejectedConnections uint64 // refused, by maxclients
	DeniedLogins        uint64 // attempts to log in that failed
	Commands            uint64 // executed for clients of this node
	OpsPerSec           int64
	NetIn, NetOut       uint64  // bytes, clients
	InKBps, OutKBps     float64 // kilobytes a second, clients
	ReplIn, ReplOut     uint64  // bytes, replication
	Reads, Writes       uint64  // read and write calls on client connections
	Batches             uint64  // turns of the event loops that had something to do
	Forwarded           uint64  // requests sent to their owners
	Served              uint64  // requests that other nodes sent here
	Held                uint64  // requests that had to wait for a slot
	Expired, Evicted    uint64  // keys
	ExpiredFields       uint64  // fields of hashes
	OverLimitMilli      int64   // milliseconds that memory was over MaxMemory
	OverLimitNowMilli   int64   // milliseconds of that since it last began, 0 = memory is within the limit
	Hits, Misses        uint64  // look-ups of keys by reading commands
	EvictedClients      uint64
	DirtyKeys           uint64 // changes to the keyspace; never reset
	UnexpectedErrors    uint64 // replies to peers that should have had no error
	SyncFull            uint64 // slots that were sent whole to replicas
	SyncPartial         uint64 // streams to replicas that went on from their offset
	Replication         ReplicationStats
	CPUSys, CPUUser     float64
	CPULoopSys          float64 // seconds, the event loops alone
	CPULoopUser         float64
	LeaseMilli          int64  // milliseconds left of the lease to serve; 0 without one
	LeasesLost          uint64 // times that the lease ran out before the next one came; never reset
	Term                uint64 // of the control plane's leadership
	BusSent, BusRecv    uint64 // frames
	Databases           [store.Databases]DatabaseStats
	PerCommand          []CommandCount // by [Row.Index]; nil leaves the section empty
	Latency             []Latencies    // by [Row.Index]: the calls that have ended, unless latency-tracking is off
	PerError            []ErrorCount
}

// DatabaseStats is one line of INFO keyspace: the keys that this node is primary of.
type DatabaseStats struct {
	Keys, Expires int64
	AvgTTLMilli   int64 // mean time to live of the keys with an expiry, estimated
}

// RebalanceStatus is a rebalance as clients see it. Other tools rely on its names.
type RebalanceStatus struct {
	State     string `json:"state"` // none, running, done, cancelled
	ID        uint64 `json:"id"`
	Slots     int    `json:"slots"`
	SlotsDone int    `json:"slots_done"`
	Bytes     int64  `json:"bytes"`
	BytesDone int64  `json:"bytes_done"`
	Rate      int64  `json:"rate"`       // bytes per second of each node; 0 = no bound
	BeganMs   int64  `json:"began_ms"`   // unix
	ElapsedMs int64  `json:"elapsed_ms"` // so far, or in all
}

// ReplicationStats is what INFO replication and ROLE show of the streams of a node. Offsets count the bytes of all streams
// together, so the difference between two of them is what a replica lacks.
type ReplicationStats struct {
	Offset      int64 // bytes of streams; never goes back
	Kept        int64 // the last of them, which replicas have not acknowledged yet
	KeptAtMost  int64 // bytes, for one replica: --replica-buffer
	Replicas    []ReplicaStats
	Sources     []SourceStats
	MinReplicas int // min-replicas-to-write
	Good        int // replicas in sync of the slot that has fewest, of those that this node is primary of
	MinInSync   int // the same of all slots of the cluster
}

// ReplicaStats is a node that gets this one's effects over a connection that stands.
type ReplicaStats struct {
	Host   string
	Port   int
	State  string // one of the Replica states
	Offset int64  // up to which it has acknowledged
	LagSec int64  // seconds since it was last heard
}

// SourceStats is a node whose effects this one applies.
type SourceStats struct {
	ID        string
	Connected bool
	Copies    bool  // a slot is being copied from it
	LastSec   int64 // seconds since its last word, -1 = never
	Offset    int64 // up to which its stream has been applied
}

// SlotStat is what a slot holds, and what it is used for on its primary.
type SlotStat struct {
	Keys, Bytes   int64 // in all databases; memory of entries, index and structures
	Ops           uint64
	NetIn, NetOut uint64 // bytes of requests and replies
	CPUMicros     uint64
	OpsPerSec     float64 // of late
}

// HotKey is one of the keys that are used most. It was used at least OpsPerSec times a second recently, and at most Error
// times more.
type HotKey struct {
	Key       []byte // its beginning, where it is long
	Length    int    // of the whole key, in bytes
	Slot      uint16
	DB        int
	OpsPerSec float64
	Error     float64
}

// The states of a [ReplicaStats], in Redis's words.
const (
	ReplicaWaits  = "wait_bgsave" // slots wait to be copied to it
	ReplicaCopies = "send_bulk"   // a slot is being copied to it
	ReplicaOnline = "online"
)
