package command

import (
	"github.com/ringcache/ringcache/server/internal/push/tracking"
	"github.com/ringcache/ringcache/server/resp"
)

// TrackingConn is a [Conn] that supports CLIENT TRACKING.
type TrackingConn interface {
	// Track enables tracking, or disables it if m is nil. The error is sent to the client.
	Track(m *tracking.Mode) error
	// Tracker is nil while tracking is off. Only the session's loop may call it.
	Tracker() *tracking.Client
}

// TrackingNode is a [Node] that supports CLIENT TRACKING.
type TrackingNode interface {
	Tracking() *tracking.Tracker
	// ResolveRedirect locates a REDIRECT target on any node, and reports whether it exists. It may block for seconds.
	ResolveRedirect(id uint64) bool
}

// Redirect returns the reply to CLIENT GETREDIR. t is nil if tracking is off.
func Redirect(t *tracking.Client) int64 {
	if t == nil {
		return -1
	}
	return int64(t.Redirect)
}

// trackName is the internal command that subscribes a node to a key's invalidation before its client reads the key.
// Statistics omit it.
const trackName = "track-key"

func (t *Table) trackRow() *Row {
	return &Row{
		Name: trackName, entry: entry{fullName: trackName, keyed: keyOne, number: t.Len()}, Arity: 3, Flags: ReadOnly | Fast, FirstKey: 1, LastKey: 1, KeyStep: 1, Group: "generic",
		Fn: trackKey,
	}
}

var trackArg = []byte(trackName)

// TrackRequest appends a track-key request to dst as RESP, and its arguments to args. by identifies the node.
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
	c.KS.Lookup(c.Ref(1), c.Now, c.overdueMode()) // expire the key now, or the read would do so and end the tracking
	if n, ok := c.Node.(TrackingNode); ok && n.Tracking().Mark(c.Slot, c.Args[1], c.Args[2]) {
		c.Out.OK()
	} else {
		c.Out.Error(resp.ErrSyntax)
	}
}

// notifyFlushed invalidates the caches of all tracking clients after a flush or SWAPDB.
func notifyFlushed(c *Ctx) {
	if n, ok := c.Node.(TrackingNode); ok {
		n.Tracking().Flushed()
	}
}
