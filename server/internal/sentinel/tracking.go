package sentinel

import (
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/server/resp"
)

// tracking holds the options of CLIENT TRACKING, which libraries send on all their connections. A sentinel has no keys,
// so the options only show in replies. Prefixes are not kept.
type tracking struct {
	on, bcast, optIn, optOut, noLoop bool
	redirect                         int64
}

func (t tracking) redirectID() int64 {
	if !t.on {
		return -1
	}
	return t.redirect
}

func (c *conn) setTracking(args []string) {
	t, failure := parseTracking(args[3:])
	switch mode := strings.ToLower(args[2]); {
	case failure != "":
		c.out.Error(failure)
	case mode == "off":
		c.tracking = tracking{}
		c.out.OK()
	case mode != "on":
		c.out.Error(resp.ErrSyntax)
	case t.bcast && (t.optIn || t.optOut):
		c.out.Error("ERR OPTIN and OPTOUT are not compatible with BCAST")
	case t.optIn && t.optOut:
		c.out.Error("ERR You can't specify both OPTIN mode and OPTOUT mode")
	default:
		c.tracking = t
		c.out.OK()
	}
}

// parseTracking parses the options after ON. failure is an error reply, or "".
func parseTracking(options []string) (t tracking, failure string) {
	t.on = true
	switches := map[string]*bool{"bcast": &t.bcast, "optin": &t.optIn, "optout": &t.optOut, "noloop": &t.noLoop}
	for ; len(options) > 0; options = options[1:] {
		switch option := strings.ToLower(options[0]); {
		case switches[option] != nil:
			*switches[option] = true
		case option == "prefix" && len(options) > 1:
			options = options[1:]
		case option == "redirect" && len(options) > 1:
			options = options[1:]
			var err error
			if t.redirect, err = strconv.ParseInt(options[0], 10, 64); err != nil {
				return t, "ERR value is not an integer or out of range"
			}
		default:
			return t, resp.ErrSyntax
		}
	}
	return t, ""
}

func (c *conn) caching(args []string) {
	switch mode := strings.ToLower(args[2]); {
	case !c.tracking.on:
		c.out.Error("ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled")
	case mode != "yes" && mode != "no":
		c.out.Error(resp.ErrSyntax)
	case mode == "yes" && !c.tracking.optIn:
		c.out.Error("ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.")
	case mode == "no" && !c.tracking.optOut:
		c.out.Error("ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.")
	default:
		c.out.OK()
	}
}

func (c *conn) trackingInfo([]string) {
	t := c.tracking
	var flags []string
	for _, f := range []struct {
		name string
		set  bool
	}{{"off", !t.on}, {"on", t.on}, {"bcast", t.bcast}, {"optin", t.optIn}, {"optout", t.optOut}, {"noloop", t.noLoop}} {
		if f.set {
			flags = append(flags, f.name)
		}
	}
	c.out.Map(3)
	c.strings("flags")
	c.out.Set(len(flags))
	c.strings(flags...)
	c.strings("redirect")
	c.out.Int(t.redirectID())
	c.strings("prefixes")
	c.out.Array(0)
}
