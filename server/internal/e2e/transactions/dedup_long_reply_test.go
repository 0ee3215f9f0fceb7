package transactions

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestLongReplyInManySlotsIsKept: the owner dies before it answers a transaction, which runs in a batch or by itself. The client gets the whole reply all the same.
func TestLongReplyInManySlotsIsKept(t *testing.T) {
	nodetest.SkipSlowUnderRace(t)
	for _, n := range []int{60, 200} {
		p := startPair(t)
		c, long := p.nodes[1].Client(t), strings.Repeat("x", 400<<10)
		c.Want("SET long "+long, "+OK|")
		lines, slots := []string{"GET long"}, map[uint16]bool{nodetest.SlotOf("long"): true}
		for i := range n {
			key := fmt.Sprint("n", i)
			lines, slots[nodetest.SlotOf(key)] = append(lines, "INCR "+key), true
		}
		p.cutAfter(1 + len(slots))
		c.SendMulti(lines...)
		nodetest.WaitFor(t, "the parts to leave", func() bool { return p.passed() == 1+len(slots) })
		p.failOver()
		if reply := c.Reply(); !strings.HasSuffix(reply, long+"|"+strings.Repeat(":1|", n)) {
			t.Errorf("%d keys: the reply ends with %q", n, reply[max(0, len(reply)-60):])
		}
	}
}
