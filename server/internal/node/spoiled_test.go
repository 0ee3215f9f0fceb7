package node

import (
	"strings"
	"testing"
	"time"
)

// TestLargeWorkEndsBetweenTransactions: a transaction has the slot again whenever work that has left the loop comes back. The command must still end, in one of the turns
// that commands get between transactions.
func TestLargeWorkEndsBetweenTransactions(t *testing.T) {
	slowUnderRace(t)
	const turns = 3
	for _, line := range []string{"LRANGE {t}list 0 -1", "COPY {t}list {t}copy", "SORT {t}list ALPHA STORE {t}sorted", "BITOP NOT {t}not {t}long"} {
		t.Run(strings.Fields(line)[0], func(t *testing.T) {
			nd := startNodes(t, 1, 1)[0]
			l, c := nd.loops[0], newCollector()
			whole := listInSteps(t, nd, "{t}list")
			nd.client(t).want("SETRANGE {t}long 7999999 x", ":8000000|")
			left := countBeside(nd)
			onLoop(t, l, func() {
				setTaken(nd, "{t}", true)
				l.router.Hold(c.ask(l, line), l.ev.Mono()+time.Hour)
			})
			for range turns {
				onLoop(t, l, func() {
					setTaken(nd, "{t}", false)
					l.router.RetryHeld()
					setTaken(nd, "{t}", true)
				})
				waitFor(t, "the command to end or to be held again", func() (over bool) {
					onLoop(t, l, func() { over = len(c.replies) > 0 || l.router.Holding().Requests > 0 })
					return over
				})
			}
			if len(c.replies) == 0 || left.Load() != turns-1 {
				t.Fatalf("%d replies after %d turns, in %d of which the work has left the loop", len(c.replies), turns, left.Load())
			}
			c.want(t, map[byte]string{'L': whole, 'C': ":1\r\n", 'S': ":40000\r\n", 'B': ":8000000\r\n"}[line[0]])
		})
	}
}
