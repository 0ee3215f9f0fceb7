package proxy

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// Finish ends a request that may have a write ID: it releases the ID, and then delivers the reply. A nil reply is not
// delivered, because the sink is gone or is answered in another way.
//
// Nothing else releases an ID. Primaries and replicas keep a deduplication record for every write from the lowest
// unreleased ID on, so an ID that is never released costs memory on other nodes.
//
// The ID stays allocated if the request is only a part of the one that owns the ID: it came from a peer, even if it
// began on this node, or its sink joins several parts.
func (px *Proxy) Finish(sink request.ReplySink, tag uint32, id command.RequestID, reply []byte) {
	if id.Origin != 0 && !request.SharesID(sink) && request.PeerOf(sink) == nil {
		if n := px.allocatorOf(id); n != nil {
			n.done(id.Number)
		}
	}
	if reply != nil {
		sink.Complete(tag, reply)
	}
}
