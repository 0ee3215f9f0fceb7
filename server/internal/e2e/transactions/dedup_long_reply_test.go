package transactions

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestLongReplyInManySlotsIsKept kills the primary before it replies to a transaction, group-committed or not. The
// client must still get the full reply.
func TestLongReplyInManySlotsIsKept(t *testing.T) {
	nodetest.SkipHeavy(t)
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
		nodetest.WaitFor(t, "the prepare records to be sent", func() bool { return p.passed() == 1+len(slots) })
		p.failOver()
		if reply := c.Reply(); !strings.HasSuffix(reply, long+"|"+strings.Repeat(":1|", n)) {
			t.Errorf("%d keys: the reply ends with %q", n, reply[max(0, len(reply)-60):])
		}
	}
}
