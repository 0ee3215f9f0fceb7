package request

import (
	"time"

	"github.com/ringcache/ringcache/ring"
)

// Loop is what the rooms of one loop share.
type Loop struct {
	Reader
	Buffers Buffers
	Waits   Waits
	Wake    bool // something has changed: what is held, or parked in its session, is tried again
}

// Later takes requests back, to be tried again when the map, a link or the lease has changed.
type Later interface {
	// Hold keeps a request until then, and for so long at most. It owns its bytes from now on.
	Hold(r *Request, until time.Duration)
	// EndTurn lets those go on that wait for a request with KeepsTurn, and reports whether it had its turn still.
	EndTurn(id ID) bool
}

// Line is where requests wait for each other. The commands of one client for one slot take the same way, so they come to a node after the same number of hops.
type Line struct {
	Slot uint16
	Hops uint8
}

// Client is the session of one of this node's clients.
type Client interface {
	ReplySink
	// Withdrawn ends the session in place of a reply: the client has gone, and was not served.
	Withdrawn(tag uint32)
	// Leaving answers who takes the reply to what has been withdrawn at another node: it may have been served before.
	Leaving() ReplySink
}

// Peer is another node's connection, which asks for its clients.
type Peer interface {
	ReplySink
	Node() ring.NodeID
	// Moved answers a request that has waited here, in vain and without any change, with what is to be sent to the new owner.
	Moved(tag uint32, raw []byte)
	// Resolved says that a request blocks here, and that raw is to be sent in its place if this node fails.
	Resolved(tag uint32, raw []byte)
	// Cut closes the connection. The other node asks again elsewhere.
	Cut(err error)
}

// PeerOf answers the connection that a request came by, or nil: it is this node's own.
func PeerOf(to ReplySink) Peer {
	p, _ := to.By(0).To.(Peer)
	return p
}
