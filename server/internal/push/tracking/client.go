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
	// Proto is the version of RESP that it speaks now.
	Proto() int
	// Push gives it a whole message behind the replies that it is owed, but ahead of a command that waits. p is valid during the call only.
	Push(p []byte)
	// PushAhead is Push ahead of all replies that it is owed.
	PushAhead(p []byte)
	// Subscribes reports whether it has subscribed to a channel or a pattern.
	Subscribes() bool
	// Owed is where the replies end that it is owed now. That of a command which waits counts only with waiting.
	Owed(waiting bool) (end uint32)
	// Next is where the first reply is that it is owed. It changes when replies leave.
	Next() uint32
	// Given reports whether it has got all replies up to such an end.
	Given(end uint32) bool
}

// Mode is what CLIENT TRACKING ON says.
type Mode struct {
	Bcast, OptIn, OptOut, NoLoop bool

	Redirect uint64   // the id of the client that is told instead; 0 = none
	Prefixes []string // of Bcast
}

// Client is a client that has tracking on.
type Client struct {
	Mode
	Caching bool // CLIENT CACHING has come, and counts for the next command
	Broken  bool // the client that it redirects to was not there when it was to be told

	conn    Conn                // nil once tracking is off
	keys    int                 // in the table, if that is still the one of table
	table   uint64              // see keys.round
	flushes []uint64            // signs of the nodes that have done their parts of the last FLUSHALL, unless it has read something since
	writes  []uint64            // numbers of its last writes that went to other nodes, ascending; only with NoLoop
	awaited map[string]struct{} // keys of a read that may wait, such as XREAD
	held    []held
	bytes   int    // of held
	passed  []held // have been sent ahead of replies that have not all left
	next    uint32 // what Conn.Next was when passed was last looked at
}

const (
	// maxTold is the length in bytes beyond which a key is not named. Clients are told to forget everything instead.
	maxTold = 1 << 20
	// maxWrites is how many writes of a client with NOLOOP are remembered. It is told of older ones.
	maxWrites = 2048
)

// Why a mode is refused. The texts are for clients, as Redis words them.
//
//nolint:staticcheck // they end as Redis's do
var (
	errPrefix      = errors.New("ERR PREFIX option requires BCAST mode to be enabled")
	errSwitchBcast = errors.New("ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it with a different mode.")
	errOptBcast    = errors.New("ERR OPTIN and OPTOUT are not compatible with BCAST")
	errBothOpts    = errors.New("ERR You can't specify both OPTIN mode and OPTOUT mode")
	errSwitchOpt   = errors.New("ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it with a different mode.")
)

// check says why a client must not have a mode, or returns nil. The client is nil if it does not track yet.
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

// Keeps reports whether the client may keep the reply to the command that runs now.
func (c *Client) Keeps() bool { return (!c.OptIn || c.Caching) && (!c.OptOut || !c.Caching) }

// Wrote notes the numbers that a command of a client with NOLOOP has got on its way to other nodes. They end before to.
func (c *Client) Wrote(from, to uint64) {
	for number := from; number < to; number++ {
		if len(c.writes) == maxWrites {
			c.writes = slices.Delete(c.writes, 0, maxWrites/2)
		}
		c.writes = append(c.writes, number)
	}
}

// spares reports whether a client is not to be told of a write, because it is its own.
func (l *Clients) spares(c *Client, by broker.Stamp) bool {
	if !c.NoLoop || by.Origin == 0 {
		return c.NoLoop && by.Number == c.conn.ID()
	}
	_, found := slices.BinarySearch(c.writes, by.Number)
	return found && by.Origin == l.origin
}

// isNewFlush reports whether to tell a client that a node has been flushed. Each node does a part of FLUSHALL, and a client that reads nothing meanwhile is told of the first.
// One with BCAST may read by other connections.
func (c *Client) isNewFlush(sign uint64) bool {
	isNew := c.Bcast || len(c.flushes) == 0 || len(c.flushes) >= ring.MaxNodes || slices.Contains(c.flushes, sign)
	if isNew {
		c.flushes = c.flushes[:0]
	}
	c.flushes = append(c.flushes, sign)
	return isNew
}

// Awaits notes the keys of a read that may wait, or none for any other command. Pushes pass such a read, so the client is told of these keys again behind its reply.
func (c *Client) Awaits(keys []string) {
	if c.awaited = nil; len(keys) > 0 {
		c.awaited = make(map[string]struct{}, len(keys))
	}
	for _, key := range keys {
		c.awaited[key] = struct{}{}
	}
}

// tellKey tells a client to forget a key.
func (l *Clients) tellKey(c *Client, key string) {
	if len(key) > maxTold {
		l.tellAll(c)
		return
	}
	l.named = appendKeys(l.named[:0], key)
	_, again := c.awaited[key]
	l.tell(c, l.named, again)
}

// tellAll tells a client to forget everything.
func (l *Clients) tellAll(c *Client) { l.tell(c, nil, c.awaited != nil) }

func appendKeys(dst []byte, keys ...string) []byte {
	w := resp.Writer{B: dst}
	w.Array(len(keys))
	for _, key := range keys {
		w.BulkString(key)
	}
	return w.B
}

// send is tell for what need not wait.
func (l *Clients) send(c *Client, keys []byte) {
	if c.Redirect != 0 {
		l.redirect(c, keys)
	} else if c.conn.Proto() == 3 {
		c.conn.Push(l.message(3, keys))
	}
}

// channel is where clients that speak RESP2 are told.
const channel = "__redis__:invalidate"

// message is what a client gets, in a version of RESP. It is valid until the next call.
func (l *Clients) message(proto int, keys []byte) []byte {
	w := resp.Writer{B: l.out[:0], Proto: proto}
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
	l.out = w.B
	l.work += pushCost + len(w.B)/bytesPerNano
	return w.B
}
