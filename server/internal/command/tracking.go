package command

import (
	"github.com/ringcache/ringcache/server/internal/push/tracking"
	"github.com/ringcache/ringcache/server/resp"
)

// TrackingConn is a [Conn] that can track.
type TrackingConn interface {
	// Track turns tracking on, or with nil off. The error is for the client.
	Track(m *tracking.Mode) error
	// Tracker is nil while tracking is off. Only the session's loop may call it.
	Tracker() *tracking.Client
}

// TrackingNode is a [Node] that has keys tracked.
type TrackingNode interface {
	Tracking() *tracking.Tracker
	// Aim finds a client on any node, so that clients of this one can redirect to it. It reports whether there is one, and may wait for seconds.
	Aim(id uint64) bool
}

// Redirect is what CLIENT GETREDIR answers. The client is nil while tracking is off.
func Redirect(t *tracking.Client) int64 {
	if t == nil {
		return -1
	}
	return int64(t.Redirect) //nolint:gosec // it was parsed as such
}

// trackName is the request that marks a key for a node whose client is about to read it.
const trackName = "track-key"

// trackRow is that request. Only nodes send it to each other, and the statistics of commands leave it out.
func (t *Table) trackRow() *Row {
	return &Row{
		Name: trackName, entry: entry{full: trackName, keyed: keyOne, number: t.Len()}, Arity: 3, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, Group: "generic",
		Fn: trackKey,
	}
}

var trackArg = []byte(trackName)

// TrackRequest appends that request as RESP, and its arguments. by names the node.
func TrackRequest(dst []byte, args [][]byte, key string, by []byte) ([]byte, [][]byte) {
	w := resp.Writer{B: dst}
	w.Array(3)
	w.Bulk(trackArg)
	w.BulkString(key)
	end := len(w.B) - len("\r\n")
	w.Bulk(by)
	return w.B, append(args, trackArg, w.B[end-len(key):end:end], by)
}

func trackKey(c *Ctx) {
	c.KS.Lookup(c.ref(1), c.Now, 0) // a key that has expired goes now. Otherwise the read would remove it, and so end the mark
	if n, ok := c.Node.(TrackingNode); ok && n.Tracking().Mark(c.Slot, c.Args[1], c.Args[2]) {
		c.Out.OK()
	} else {
		c.Out.Error(resp.ErrSyntax)
	}
}

// notifyFlushed tells all clients that track that this node has emptied or swapped databases.
func notifyFlushed(c *Ctx) {
	if n, ok := c.Node.(TrackingNode); ok {
		n.Tracking().Flushed()
	}
}
