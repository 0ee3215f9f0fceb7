// Package settings has what a node's administrator may change while it runs, as far as it is about clients. internal/config defines how each is named and given.
package settings

import "time"

// Set are all of these settings. A new value replaces the whole, so that each batch of requests goes by one.
type Set struct {
	RequirePass   string
	MaxClients    int
	Timeout       time.Duration // an idle client is closed after it; 0 = never
	KeepAlive     time.Duration // TCP keepalive of clients; 0 = off
	Hold          time.Duration // how long a request waits for its slot to be served
	BusyAfter     int64         // milliseconds for which a script may have slots before others who want them get BUSY
	QueryBuffer   int           // bytes a client may have sent without a whole command in them
	MaxBulk       int           // bytes of one argument
	OutputHard    int           // bytes of replies a client may leave unread before it is closed; 0 = no limit
	OutputSoft    int           // the same, tolerated for OutputSoftFor
	OutputSoftFor time.Duration
	Subscribers   Limit  // the same three for clients that have subscribed
	TrackedKeys   int    // that the node remembers for CLIENT TRACKING; 0 = no limit
	Standalone    bool   // the client port answers as a single server: --client-mode standalone
	AcksPrimary   bool   // replies do not wait for replicas: --acks primary
	MinReplicas   int    // writes to slots with fewer replicas in sync are refused
	MaxMemory     int64  // bytes; 0 = no limit
	Policy        string // maxmemory-policy, to be shown: the keyspace goes by its SetEviction
	Debug         string // who may run DEBUG: "yes", "no", or "local", also where it is "", for clients on this machine

	// These limits are in bytes, and no flag sets them. Zero selects the default; tests use smaller values.
	MaxFrame           int // of a request or reply between nodes; see request.MaxFrame
	MaxHeld            int // of the requests that a loop holds
	MaxUnauthenticated int // of the incomplete requests of all unauthenticated clients
}

// Limit bounds the bytes that a client may leave unread before it is closed. 0 is no bound.
type Limit struct {
	Hard, Soft int
	SoftFor    time.Duration // how long it may be over Soft
}
