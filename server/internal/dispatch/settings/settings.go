// Package settings holds the client-facing settings that can change at run time. Package config names and parses them.
package settings

import (
	"time"

	"github.com/ringcache/ringcache/server/internal/command/acl"
)

// Set is an immutable snapshot of the settings, so that each event loop batch sees consistent values.
type Set struct {
	Access

	CertLogin     bool // a verified client certificate authenticates the user that it names
	MaxClients    int
	Timeout       time.Duration // idle timeout of clients; 0 = none
	KeepAlive     time.Duration // TCP keepalive of clients; 0 = off
	Hold          time.Duration // how long a request waits for its slot to be served
	BusyAfter     int64         // milliseconds that a script may lock slots before other requests get BUSY
	QueryBuffer   int           // limit of a client's buffered input, in bytes
	MaxBulk       int           // limit of one argument, in bytes
	OutputHard    int           // unread reply bytes at which a client is disconnected; 0 = no limit
	OutputSoft    int           // like OutputHard, but tolerated for OutputSoftFor
	OutputSoftFor time.Duration
	Subscribers   Limit         // output limits of subscribers
	BatchDelay    time.Duration // see netloop.Loop.SetBatchDelay
	TrackedKeys   int           // limit of keys remembered for CLIENT TRACKING; 0 = no limit
	Standalone    bool          // the client port answers as a single server: --client-mode standalone
	DropIn        bool          // PING fails while the journal loads, as health checks for Redis expect
	Hostname      string        // cluster-announce-hostname
	EndpointType  string        // cluster-preferred-endpoint-type
	AcksPrimary   bool          // replies do not wait for replicas: --acks primary
	MinReplicas   int           // writes to slots with fewer replicas in sync are refused
	MaxMemory     int64         // bytes; 0 = no limit
	Policy        string        // maxmemory-policy, for display only; the keyspace has its own copy
	Debug         string        // who may run DEBUG: "yes", "no", or "local" (the default)

	Memory           int64 // what the process may use, in bytes, which sizes the memory ledger; 0 = unknown
	MaxMemoryClients int64 // limit of all clients' buffers, in bytes; 0 = what the keys leave

	AskedDatabases int // the setting databases, if it exceeds the number that a node has

	AtomicMultiKey bool // commands such as MSET run as transactions instead of being split
	StrictOrder    bool // a connection's commands take effect in the order sent, whatever their slots

	// These limits are in bytes, and no flag sets them. Zero selects the default; tests use smaller values.
	MaxFrame           int // largest request or reply between nodes; see request.MaxFrame
	MaxHeld            int // total size of an event loop's held requests, per size class
	MaxUnauthenticated int // total size of the incomplete requests of all unauthenticated clients

	// Loading is set while the node loads Redis's files. Clients get LOADING. It is never set again once it is cleared.
	Loading bool
}

// Access says who may use the node.
type Access struct {
	Users *acl.Users
	// ClusterUsers is set once Users are the cluster's, and not just the default user of this node's requirepass. They
	// can then be out of date while the node has no lease.
	ClusterUsers bool
	UsersUnknown bool // the node has yet to learn the cluster's users, and refuses all commands but PING
}

// Limit is how many reply bytes a client may leave unread before it is disconnected. 0 means no limit.
type Limit struct {
	Hard, Soft int
	SoftFor    time.Duration // how long Soft may be exceeded
}
