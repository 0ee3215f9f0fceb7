package request

import (
	"time"

	"github.com/ringcache/ringcache/internal/bufpool"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/internal/ledger"
)

// Loop is the request state that the components of one event loop share.
type Loop struct {
	Reader
	Buffers *bufpool.Pool
	Memory  *ledger.Loop
	Waits   Waits
	Queue   wait.Queue // held requests, parked sessions and throttled connections
	Wake    bool       // set to retry the held and parked requests
}

// Holder queues requests for a retry after the cluster map, a link or the lease has changed.
type Holder interface {
	// Hold queues a copy of r, which fails if it cannot be served by the deadline until.
	Hold(r *Request, until time.Duration)
}

// OrderKey groups requests that must stay in order. One client's commands for one slot take the same path, so they
// reach a node after the same number of hops.
type OrderKey struct {
	Slot uint16
	Hops uint8
}

// Client is the session of a client connected to this node.
type Client interface {
	ReplySink
	// Withdrawn ends the session instead of replying: the client hung up before the request was served.
	Withdrawn(tag uint32)
	// WithdrawalSink returns the sink for a request withdrawn from another node, which may have served it already.
	WithdrawalSink() ReplySink
}

// Peer is an inbound connection on which another node forwards its clients' requests.
type Peer interface {
	ReplySink
	Node() ring.NodeID
	// Moved hands a blocking request back to the peer, unserved. The peer sends raw to the new primary.
	Moved(tag uint32, raw []byte)
	// Resolved tells the peer that a request blocks here, and to retry it as raw if this node fails.
	Resolved(tag uint32, raw []byte)
	// Disconnect closes the connection. The other node then retries its requests.
	Disconnect(err error)
}

// PeerOf returns the connection that a request arrived on, or nil if the request originated on this node.
func PeerOf(sink ReplySink) Peer {
	p, _ := sink.Requester(0).Sink.(Peer)
	return p
}
