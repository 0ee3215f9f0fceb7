package admin

import (
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/push/tracking"
	"github.com/ringcache/ringcache/server/resp"
)

// Error replies of CLIENT TRACKING and CACHING, worded as in Redis.
const (
	errTwoRedirects = "ERR A client can only redirect to a single other client"
	errNoRedirect   = "ERR The client ID you want redirect to does not exist"
	errNoCaching    = "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled"
	errCachingYes   = "ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode."
	errCachingNo    = "ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode."
)

// trackingRows returns the CLIENT subcommands for client-side caching. Package tracking does the work.
func trackingRows(flags command.Flag) []*command.Row {
	return []*command.Row{
		{
			Name: "tracking", Arity: -3, Flags: flags | command.ClusterWide, Op: command.OpClientTracking, Since: "6.0.0", Complexity: "O(1), or O(N*N) for N prefixes",
			Summary: "Turns invalidation messages for client-side caching on or off.",
			Note:    "`REDIRECT` may name a client of any node. See [messaging](../develop/messaging.md#client-side-caching).",
			Params: []command.Param{
				command.OneOf("status", command.TokenParam("on", "ON"), command.TokenParam("off", "OFF")),
				command.IntParam("client-id").WithToken("REDIRECT").Opt(),
				{Name: "prefix", Type: command.TypeString, Token: "PREFIX", Optional: true, Multiple: true, MultipleToken: true},
				command.TokenParam("bcast", "BCAST").Opt(), command.TokenParam("optin", "OPTIN").Opt(),
				command.TokenParam("optout", "OPTOUT").Opt(), command.TokenParam("noloop", "NOLOOP").Opt(),
			},
			SlowIf: redirects, Fn: needsTrackingConn(clientTracking),
			Fanout: command.Fanout{QueriesPeersIf: func(args [][]byte, _ bool) bool { return redirects(args) }},
		},
		{
			Name: "caching", Arity: 3, Flags: flags, Op: command.OpClientCaching, Since: "6.0.0", Complexity: "O(1)", Summary: "Opts the next command in to or out of tracking, in `OPTIN` or `OPTOUT` mode.",
			Params: []command.Param{command.OneOf("mode", command.TokenParam("yes", "YES"), command.TokenParam("no", "NO"))}, Fn: needsTrackingConn(clientCaching),
		},
		{
			Name: "getredir", Arity: 2, Flags: flags, Since: "6.0.0", Complexity: "O(1)", Summary: "Returns the ID of the client that receives this connection's invalidation messages.",
			Fn: needsTrackingConn(func(c *command.Ctx, conn command.TrackingConn) { c.Out.Int(command.Redirect(conn.Tracker())) }),
		},
		{
			Name: "trackinginfo", Arity: 2, Flags: flags, Since: "6.2.0", Complexity: "O(1)", Summary: "Returns this connection's tracking mode, redirect target and prefixes.",
			Fn: needsTrackingConn(clientTrackingInfo),
		},
	}
}

func needsTrackingConn(fn func(*command.Ctx, command.TrackingConn)) command.Func {
	return func(c *command.Ctx) {
		if conn, ok := c.Conn.(command.TrackingConn); ok {
			fn(c, conn)
		} else {
			c.Out.Error(command.ErrNoConn)
		}
	}
}

// redirects reports whether a CLIENT TRACKING call may have a REDIRECT target, which can be on another node.
func redirects(args [][]byte) bool {
	return slices.ContainsFunc(args, func(arg []byte) bool { return is(arg, "redirect") })
}

func clientTracking(c *command.Ctx, conn command.TrackingConn) {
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
func parseTracking(c *command.Ctx, m *tracking.Mode) bool {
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

// clipPrefix truncates an oversized prefix to avoid copying it. The result is still long enough to be rejected.
func clipPrefix(p []byte) []byte { return p[:min(len(p), tracking.MaxPrefix+1)] }

func parseRedirect(c *command.Ctx, m *tracking.Mode, at int) bool {
	if m.Redirect != 0 {
		c.Out.Error(errTwoRedirects)
		return false
	}
	id, ok := command.IntArg(c, at)
	if !ok {
		return false
	}
	if n, ok := c.Node.(command.TrackingNode); !ok || id <= 0 || !n.ResolveRedirect(uint64(id)) {
		c.Out.Error(errNoRedirect)
		return false
	}
	m.Redirect = uint64(id)
	return true
}

func clientCaching(c *command.Ctx, conn command.TrackingConn) {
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

func clientTrackingInfo(c *command.Ctx, conn command.TrackingConn) {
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
	w.Int(command.Redirect(t))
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
