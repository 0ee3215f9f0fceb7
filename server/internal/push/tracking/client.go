package tracking

import (
	"errors"
	"slices"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/resp"
)

// Conn is the session of a client. Its methods are called on its event loop.
type Conn interface {
	ID() uint64
	// Proto returns the client's current RESP version.
	Proto() int
	// Push sends a message after the pending replies, but ahead of a blocked command's. It does not retain p.
	Push(p []byte)
	// PushAhead is like Push, but overtakes all pending replies.
	PushAhead(p []byte)
	// Subscribes reports whether the client subscribes to a channel or pattern.
	Subscribes() bool
	// KeyFilter returns a function that reports whether the user may access a key, or nil if it may access all.
	KeyFilter() func(key []byte) bool
	// HasKeyAccess reports whether the user may access any key.
	HasKeyAccess() bool
	// PendingEnd returns the sequence number after the last pending reply, optionally counting a blocked command's.
	PendingEnd(includeBlocked bool) (end uint32)
	// PendingStart returns the sequence number of the first pending reply. It advances as replies are sent.
	PendingStart() uint32
	// RepliedUpTo reports whether all replies before end have been sent.
	RepliedUpTo(end uint32) bool
}

// Mode holds the options of CLIENT TRACKING ON.
type Mode struct {
	Bcast, OptIn, OptOut, NoLoop bool

	Redirect uint64   // ID of the client that receives the invalidations instead, or 0
	Prefixes []string // only with Bcast
}

// Client is a client that has tracking on.
type Client struct {
	Mode
	Caching bool // CLIENT CACHING applies to the next command
	Broken  bool // an invalidation found the REDIRECT target gone

	UserChanged bool // the client may have cached keys that its user cannot access now

	conn         Conn                // nil once tracking is off
	keys         int                 // number of keys tracked; valid only while generation is current
	generation   uint64              // keyTable.generation when keys was last counted
	flushes      []uint64            // flush IDs of the nodes that have reported the last FLUSHALL; reset by a read
	writes       []uint64            // IDs of recent forwarded writes, ascending; only with NoLoop
	blockingKeys map[string]struct{} // keys of the current blocking read, such as XREAD
	held         []heldInvalidation
	bytes        int                // total size of held
	sentAhead    []heldInvalidation // invalidations sent ahead of replies that are still pending
	next         uint32             // Conn.PendingStart when sentAhead was last checked
}

const (
	// maxNamedKey is the longest key, in bytes, that an invalidation names. A longer key invalidates everything.
	maxNamedKey = 1 << 20
	// maxWrites is how many writes of a NOLOOP client are remembered. Older writes do invalidate its keys.
	maxWrites = 2048
)

// Error replies for invalid modes, worded as in Redis.
//
//nolint:staticcheck // they end as Redis's do
var (
	errPrefix      = errors.New("ERR PREFIX option requires BCAST mode to be enabled")
	errSwitchBcast = errors.New("ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it with a different mode.")
	errOptBcast    = errors.New("ERR OPTIN and OPTOUT are not compatible with BCAST")
	errBothOpts    = errors.New("ERR You can't specify both OPTIN mode and OPTOUT mode")
	errSwitchOpt   = errors.New("ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it with a different mode.")
)

// check returns an error if c may not switch to mode m. c is nil if tracking is off.
func (m *Mode) check(c *Client) error {
	switch {
	case !m.Bcast && len(m.Prefixes) > 0:
		return errPrefix
	case c != nil && c.Bcast != m.Bcast:
		return errSwitchBcast
	case m.Bcast && (m.OptIn || m.OptOut):
		return errOptBcast
	case m.OptIn && m.OptOut:
		return errBothOpts
	case c != nil && (m.OptIn && c.OptOut || m.OptOut && c.OptIn):
		return errSwitchOpt
	case c != nil:
		return checkPrefixes(c.Prefixes, m.Prefixes)
	}
	return checkPrefixes(nil, m.Prefixes)
}

// MayCache reports whether the client may cache the reply to the current command.
func (c *Client) MayCache() bool { return (!c.OptIn || c.Caching) && (!c.OptOut || !c.Caching) }

// RecordWrites records the write IDs [from, to) of a NOLOOP client's forwarded command.
func (c *Client) RecordWrites(from, to uint64) {
	for number := from; number < to; number++ {
		if len(c.writes) == maxWrites {
			c.writes = slices.Delete(c.writes, 0, maxWrites/2)
		}
		c.writes = append(c.writes, number)
	}
}

// isOwnWrite reports whether c made the write and uses NOLOOP, so that its invalidation is suppressed.
func (cs *Clients) isOwnWrite(c *Client, by broker.Stamp) bool {
	if !c.NoLoop || by.Origin == 0 {
		return c.NoLoop && by.Number == c.conn.ID()
	}
	_, found := slices.BinarySearch(c.writes, by.Number)
	return found && by.Origin == cs.origin
}

// isNewFlush reports whether a node's flush must be reported to c. Every node reports its part of a FLUSHALL, and only
// the first report matters unless c reads in between. A BCAST client may read on other connections, so it gets all.
func (c *Client) isNewFlush(flushID uint64) bool {
	isNew := c.Bcast || len(c.flushes) == 0 || len(c.flushes) >= ring.MaxNodes || slices.Contains(c.flushes, flushID)
	if isNew {
		c.flushes = c.flushes[:0]
	}
	c.flushes = append(c.flushes, flushID)
	return isNew
}

// SetBlockingKeys records the keys of a blocking read, or none for other commands. Pushes overtake a blocked read, so
// invalidations of these keys are repeated after its reply.
func (c *Client) SetBlockingKeys(keys []string) {
	if c.blockingKeys = nil; len(keys) > 0 {
		c.blockingKeys = make(map[string]struct{}, len(keys))
	}
	for _, key := range keys {
		c.blockingKeys[key] = struct{}{}
	}
}

func (cs *Clients) invalidateKey(c *Client, key string) {
	if len(key) > maxNamedKey {
		cs.invalidateAll(c)
		return
	}
	cs.named = appendKeys(cs.named[:0], key)
	_, again := c.blockingKeys[key]
	cs.invalidate(c, cs.named, again)
}

func (cs *Clients) invalidateAll(c *Client) { cs.invalidate(c, nil, c.blockingKeys != nil) }

func appendKeys(dst []byte, keys ...string) []byte {
	w := resp.Writer{B: dst}
	w.Array(len(keys))
	for _, key := range keys {
		w.BulkString(key)
	}
	return w.B
}

// send pushes an invalidation to c or to its REDIRECT target.
func (cs *Clients) send(c *Client, keys []byte) {
	if c.Redirect != 0 {
		cs.redirect(c, keys)
	} else if c.conn.Proto() == 3 {
		c.conn.Push(cs.message(3, keys))
	}
}

// channel carries invalidations to RESP2 clients.
const channel = "__redis__:invalidate"

// message encodes an invalidation in the given RESP version. The result is valid until the next call.
func (cs *Clients) message(proto int, keys []byte) []byte {
	w := resp.Writer{B: cs.out[:0], Proto: proto}
	if w.Proto == 3 {
		w.Push(2)
		w.BulkString("invalidate")
	} else {
		w.Array(3)
		w.BulkString("message")
		w.BulkString(channel)
	}
	if w.Raw(keys); len(keys) == 0 {
		w.Null()
	}
	cs.out = w.B
	cs.work += pushCost + len(w.B)/bytesPerNano
	return w.B
}
