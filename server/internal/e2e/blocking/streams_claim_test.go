package blocking

import (
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestVirtualClaimWakes checks each way in which an entry becomes claimable for a reader blocked on three nodes.
func TestVirtualClaimWakes(t *testing.T) {
	const deliver = "XADD @ 1-1 f v;XREADGROUP GROUP g other STREAMS @ >"
	for name, tc := range map[string]struct {
		options, before, during string
		atLeast                 time.Duration
		timesOut                bool
	}{
		"idle":          {options: "BLOCK 0 CLAIM 200", before: deliver, atLeast: 199 * time.Millisecond},
		"newly pending": {options: "BLOCK 9000000 CLAIM 200", during: "MULTI;" + deliver + ";EXEC", atLeast: 199 * time.Millisecond},
		"released":      {options: "BLOCK 0 CLAIM 9000000", before: deliver, during: "XNACK @ g FAIL IDS 1 1-1"},
		"backdated": {
			options: "BLOCK 0 CLAIM 9000000", before: deliver, during: "XCLAIM @ g other 0 1-1 IDLE 8999800 JUSTID", atLeast: 199 * time.Millisecond,
		},
		"too young": {options: "BLOCK 100 CLAIM 9223372036854775807", before: deliver, timesOut: true},
		"deleted":   {options: "BLOCK 100 CLAIM 0", before: deliver + ";XDEL @ 1-1", timesOut: true},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.InVirtualTime(t, func(t *testing.T) {
				nodes, keys := startWithKeyPerNode(t)
				c, w := nodes[0].Client(t), nodes[1].Client(t)
				run := func(lines, key string) {
					for line := range strings.FieldsFuncSeq(lines, func(r rune) bool { return r == ';' }) {
						w.Do(strings.ReplaceAll(line, "@", key))
					}
				}
				for _, key := range keys {
					for _, key := range keys {
						run("DEL @;XGROUP CREATE @ g 0 MKSTREAM", key)
					}
					start := time.Now()
					run(tc.before, key)
					c.Send(nodetest.Cmd(withKeys("XREADGROUP GROUP g me "+tc.options+" STREAMS KEYS > > >", keys)))
					if tc.during != "" {
						waitAllWaiters(t, nodes, len(keys))
						run(tc.during, key)
					}
					want := bulkReply("*1|*2|K|*1|*4|1-1|*2|f|v|", key, "")
					if tc.timesOut {
						want = "*-1|"
					}
					if got, took := c.Reply(), time.Since(start); !strings.HasPrefix(got, want) || took < tc.atLeast || took >= time.Minute {
						t.Fatalf("got %q after %v, want %q", got, took, want)
					}
					waitAllWaiters(t, nodes, 0)
				}
			})
		})
	}
}

// TestVirtualClaimTakesTurns checks that an entry which nobody acknowledges reaches every blocked reader once.
func TestVirtualClaimTakesTurns(t *testing.T) {
	nodetest.InVirtualTime(t, func(t *testing.T) {
		nodes, keys := startWithKeyPerNode(t)
		w := nodes[0].Client(t)
		w.Do("XGROUP CREATE " + keys[0] + " g 0 MKSTREAM")
		for i := range 6 {
			nodes[i%3].Client(t).Send(nodetest.Cmd("XREADGROUP GROUP g c BLOCK 0 CLAIM 50 STREAMS " + keys[0] + " >"))
		}
		waitAllWaiters(t, nodes, 6)
		w.Do("XADD " + keys[0] + " 1-1 f v")
		waitAllWaiters(t, nodes, 0)
		if got := w.Do("XPENDING " + keys[0] + " g - + 1"); !strings.HasSuffix(got, "|:6|") {
			t.Errorf("got %q, want 6 deliveries", got)
		}
	})
}
