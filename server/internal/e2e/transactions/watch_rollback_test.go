package transactions

import (
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestWatchIgnoresRollback has a transaction change its watched key inline, roll back, and restart off the loop. That
// must not count as a change, for this transaction or a later one.
func TestWatchIgnoresRollback(t *testing.T) {
	for name, call := range map[string]string{
		"long script":    nodetest.Encode("EVAL", "for i = 1, 1000000 do end", "1", "k"),
		"unknown digest": nodetest.Encode("EVALSHA", strings.Repeat("f", 40), "1", "k"),
	} {
		t.Run(name, func(t *testing.T) {
			c := nodetest.Start(t, 1, 1)[0].Client(t)
			for _, line := range []string{"INCR k", "GET k"} {
				c.Want("WATCH k", "+OK|")
				c.Want("SET {k}other 1", "+OK|")
				c.Want("MULTI", "+OK|")
				c.Want(line, "+QUEUED|")
				c.Send(call)
				c.WantReply("+QUEUED|")
				if got := c.Do("EXEC"); !strings.HasPrefix(got, "*2|") {
					t.Errorf("with %s: got %q", line, got)
				}
			}
		})
	}
}
