package transactions

import (
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestOffloadedWorkIsNotStarved locks the slot whenever offloaded work returns. The command must still finish in the
// next gap between transactions, without another job.
func TestOffloadedWorkIsNotStarved(t *testing.T) {
	const turns = 2
	for _, line := range []string{"LRANGE {t}list 0 -1", "COPY {t}list {t}copy", "SORT {t}list ALPHA STORE {t}sorted", "BITOP NOT {t}not {t}long"} {
		t.Run(strings.Fields(line)[0], func(t *testing.T) {
			nd := nodetest.Start(t, 1, 1)[0]
			l, c := nd.Loops[0], nodetest.NewReplyCollector()
			whole := nodetest.FillLongList(t, nd, "{t}list")
			nd.Client(t).Want("SETRANGE {t}long 7999999 x", ":8000000|")
			left := nodetest.CountOffloads(nd)
			nodetest.OnLoop(t, l, func() {
				nodetest.SetSlotLocked(nd, "{t}", true)
				l.Router.Hold(c.NewRequest(l, line), l.Events.Mono()+time.Hour)
			})
			for range turns {
				nodetest.OnLoop(t, l, func() {
					nodetest.SetSlotLocked(nd, "{t}", false)
					l.Router.RetryHeld()
					nodetest.SetSlotLocked(nd, "{t}", true)
				})
				nodetest.WaitFor(t, "the command to end or to be held again", func() (over bool) {
					nodetest.OnLoop(t, l, func() { over = len(c.Replies) > 0 || l.Router.HoldStats().Requests > 0 })
					return over
				})
			}
			if len(c.Replies) == 0 || left.Load() != turns-1 {
				t.Fatalf("%d replies after %d turns, in %d of which the work has left the loop", len(c.Replies), turns, left.Load())
			}
			c.Want(t, map[byte]string{'L': whole, 'C': ":1\r\n", 'S': ":40000\r\n", 'B': ":8000000\r\n"}[line[0]])
		})
	}
}
