package node

import (
	"strings"
	"testing"
)

// TestWatchIgnoresWhatWasTakenBack: a transaction changes its watched key on the event loop, is taken back, and begins again beside the loops. That is no change, for
// this transaction or for a later one.
func TestWatchIgnoresWhatWasTakenBack(t *testing.T) {
	for name, call := range map[string]string{
		"long script": encode("EVAL", "for i = 1, 1000000 do end", "1", "k"),
		"unknown sum": encode("EVALSHA", strings.Repeat("f", 40), "1", "k"),
	} {
		t.Run(name, func(t *testing.T) {
			c := startNodes(t, 1, 1)[0].client(t)
			for _, line := range []string{"INCR k", "GET k"} {
				c.want("WATCH k", "+OK|")
				c.want("SET {k}other 1", "+OK|")
				c.want("MULTI", "+OK|")
				c.want(line, "+QUEUED|")
				c.send(call)
				c.wantReply("+QUEUED|")
				if got := c.do("EXEC"); !strings.HasPrefix(got, "*2|") {
					t.Errorf("with %s: got %q", line, got)
				}
			}
		})
	}
}
