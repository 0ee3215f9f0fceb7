package routing

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// Single-key commands skip the checks for a session's modes while it is in none. Here a mode begins and ends within
// one read, between such commands. One of the two nodes forwards them.
func TestModesChangeWithinPipeline(t *testing.T) {
	for _, nd := range nodetest.Start(t, 2, 1) {
		for name, c := range map[string]struct{ commands, replies string }{
			"multi":     {"INCR k,MULTI,INCR k,GET k,DISCARD,INCR k", ":1|,+OK|,+QUEUED|,+QUEUED|,+OK|,:2|"},
			"select":    {"INCR k,SELECT 1,INCR k,INCR k,SELECT 0,INCR k", ":1|,+OK|,:1|,:2|,+OK|,:2|"},
			"skip":      {"INCR k,CLIENT REPLY SKIP,INCR k,INCR k", ":1|,:3|"},
			"off":       {"INCR k,CLIENT REPLY OFF,INCR k,INCR k,CLIENT REPLY ON,INCR k", ":1|,+OK|,:4|"},
			"subscribe": {"INCR k,SUBSCRIBE c,INCR k,RESET,INCR k", ":1|,*3|$9|subscribe|$1|c|:1|,-ERR Can't execute 'incr',+RESET|,:2|"},
			"arity":     {"INCR k,INCR k k,INCR k", ":1|,-ERR wrong number of arguments,:2|"},
		} {
			cl := nd.Client(t)
			cl.Want("FLUSHALL", "+OK|")
			var raw string
			for line := range strings.SplitSeq(c.commands, ",") {
				raw += nodetest.Encode(strings.Fields(line)...)
			}
			cl.Send(raw)
			for want := range strings.SplitSeq(c.replies, ",") {
				if got := cl.Reply(); !strings.HasPrefix(got, want) {
					t.Fatalf("%s: got %q, want %q", name, got, want)
				}
			}
		}
	}
}
