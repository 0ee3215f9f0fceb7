package command

import (
	"slices"

	"github.com/ringcache/ringcache/server/internal/push/tracking"
	"github.com/ringcache/ringcache/server/resp"
)

// CLIENT TRACKING and what belongs to it. Package tracking does the work.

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

// Replies, as Redis words them.
const (
	errTwoRedirects = "ERR A client can only redirect to a single other client"
	errNoRedirect   = "ERR The client ID you want redirect to does not exist"
	errNoCaching    = "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled"
	errCachingYes   = "ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode."
	errCachingNo    = "ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode."
)

// trackingRows are subcommands of CLIENT.
func trackingRows(flags Flag) []*Row {
	return []*Row{
		{
			Name: "tracking", Arity: -3, Flags: flags, Op: OpClientTracking, Since: "6.0.0", Complexity: "O(1). O(N*N) with N prefixes.",
			Summary: "Has the client told when keys change that it may have cached.",
			Note:    "It covers the keys of all nodes, and `REDIRECT` may name a client of any node. See [tracking](tracking.md).",
			Params: []Param{
				oneOf("status", tokenParam("on", "ON"), tokenParam("off", "OFF")),
				intParam("client-id").withToken("REDIRECT").optional(),
				{Name: "prefix", Type: TypeString, Token: "PREFIX", Optional: true, Multiple: true, MultipleToken: true},
				tokenParam("bcast", "BCAST").optional(), tokenParam("optin", "OPTIN").optional(),
				tokenParam("optout", "OPTOUT").optional(), tokenParam("noloop", "NOLOOP").optional(),
			},
			SlowIf: redirects, Fn: tracked(clientTracking),
			AsksPeers: func(args [][]byte, _ bool) bool { return redirects(args) },
		},
		{
			Name: "caching", Arity: 3, Flags: flags, Op: OpClientCaching, Since: "6.0.0", Complexity: "O(1)", Summary: "Says whether the keys of the next command are tracked.",
			Params: []Param{oneOf("mode", tokenParam("yes", "YES"), tokenParam("no", "NO"))}, Fn: tracked(clientCaching),
		},
		{
			Name: "getredir", Arity: 2, Flags: flags, Since: "6.0.0", Complexity: "O(1)", Summary: "Tells which client is told of changed keys in place of this one.",
			Fn: tracked(func(c *Ctx, conn TrackingConn) { c.Out.Int(Redirect(conn.Tracker())) }),
		},
		{
			Name: "trackinginfo", Arity: 2, Flags: flags, Since: "6.2.0", Complexity: "O(1)", Summary: "Describes what the connection tracks.",
			Fn: tracked(clientTrackingInfo),
		},
	}
}

func tracked(fn func(*Ctx, TrackingConn)) Func {
	return func(c *Ctx) {
		if conn, ok := c.Conn.(TrackingConn); ok {
			fn(c, conn)
		} else {
			c.Out.Error(errNoSession)
		}
	}
}

// redirects reports whether a call of CLIENT TRACKING may name another client. That may be on another node.
func redirects(args [][]byte) bool {
	return slices.ContainsFunc(args, func(arg []byte) bool { return is(arg, "redirect") })
}

func clientTracking(c *Ctx, conn TrackingConn) {
	m := new(tracking.Mode)
	if !parseTracking(c, m) {
		return
	}
	if is(c.Args[2], "off") {
		m = nil
	} else if !is(c.Args[2], "on") {
		c.Out.Error(resp.ErrSyntax)
		return
	}
	if err := conn.Track(m); err != nil {
		c.Out.Error(err.Error())
		return
	}
	c.Out.OK()
}

// parseTracking reads the options of CLIENT TRACKING, or writes the error.
func parseTracking(c *Ctx, m *tracking.Mode) bool {
	for i := 3; i < len(c.Args); i++ {
		switch opt, more := c.Args[i], i+1 < len(c.Args); {
		case is(opt, "redirect") && more:
			if i++; !parseRedirect(c, m, i) {
				return false
			}
		case is(opt, "prefix") && more:
			i++
			m.Prefixes = append(m.Prefixes, string(clipPrefix(c.Args[i])))
		case is(opt, "bcast"):
			m.Bcast = true
		case is(opt, "optin"):
			m.OptIn = true
		case is(opt, "optout"):
			m.OptOut = true
		case is(opt, "noloop"):
			m.NoLoop = true
		default:
			c.Out.Error(resp.ErrSyntax)
			return false
		}
	}
	return true
}

// clipPrefix spares the copy of a long prefix. What is left of it is still too long.
func clipPrefix(p []byte) []byte { return p[:min(len(p), tracking.MaxPrefix+1)] }

func parseRedirect(c *Ctx, m *tracking.Mode, at int) bool {
	if m.Redirect != 0 {
		c.Out.Error(errTwoRedirects)
		return false
	}
	id, ok := intArg(c, at)
	if !ok {
		return false
	}
	if n, ok := c.Node.(TrackingNode); !ok || id <= 0 || !n.Aim(uint64(id)) {
		c.Out.Error(errNoRedirect)
		return false
	}
	m.Redirect = uint64(id)
	return true
}

func clientCaching(c *Ctx, conn TrackingConn) {
	switch t, yes, no := conn.Tracker(), is(c.Args[2], "yes"), is(c.Args[2], "no"); {
	case t == nil:
		c.Out.Error(errNoCaching)
	case yes && !t.OptIn:
		c.Out.Error(errCachingYes)
	case no && !t.OptOut:
		c.Out.Error(errCachingNo)
	case yes || no:
		t.Caching = true
		c.Out.OK()
	default:
		c.Out.Error(resp.ErrSyntax)
	}
}

// Redirect is what CLIENT GETREDIR answers. The client is nil while tracking is off.
func Redirect(t *tracking.Client) int64 {
	if t == nil {
		return -1
	}
	return int64(t.Redirect) //nolint:gosec // it was parsed as such
}

func clientTrackingInfo(c *Ctx, conn TrackingConn) {
	t, flags := conn.Tracker(), []string{"off"}
	var prefixes []string
	if t != nil {
		flags, prefixes = trackingFlags(t), t.Prefixes
	}
	w := &c.Out
	w.Map(3)
	w.BulkString("flags")
	w.Set(len(flags))
	for _, flag := range flags {
		w.BulkString(flag)
	}
	w.BulkString("redirect")
	w.Int(Redirect(t))
	w.BulkString("prefixes")
	w.Array(len(prefixes))
	for _, prefix := range prefixes {
		w.BulkString(prefix)
	}
}

func trackingFlags(t *tracking.Client) (flags []string) {
	add := func(name string, on bool) {
		if on {
			flags = append(flags, name)
		}
	}
	add("on", true)
	add("bcast", t.Bcast)
	add("optin", t.OptIn)
	add("caching-yes", t.OptIn && t.Caching)
	add("optout", t.OptOut)
	add("caching-no", t.OptOut && t.Caching)
	add("noloop", t.NoLoop)
	add("broken_redirect", t.Broken)
	return flags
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
