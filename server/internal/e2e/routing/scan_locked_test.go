package routing

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestScanMergesLockedSlot has the only primary skip a locked slot. The second round stops within that slot, so the
// merge must keep the earlier slot's key, and drop the later one's.
func TestScanMergesLockedSlot(t *testing.T) {
	node := nodetest.Start(t, 1, 1)[0]
	c, observer, ks, slot := node.Client(t), node.Client(t), node.Options.Keyspace, nodetest.SlotOf("c")
	c.Want("MSET {b}earlier v {a}later v", "+OK|") // slots 3300 and 15495, around 7365
	for i := range 100 {
		c.Want(fmt.Sprintf("SET {c}%d v", i), "+OK|")
	}
	ks.LockSlot(slot)
	ks.TxnLock(slot)
	ks.UnlockSlot(slot)
	c.Send(nodetest.Cmd("SCAN 0"))
	nodetest.WaitFor(t, "the first round", func() bool { return strings.Contains(observer.Do("INFO commandstats"), "cmdstat_scan") })
	ks.LockSlot(slot)
	ks.TxnUnlock(slot)
	ks.UnlockSlot(slot)
	reply := c.Reply()
	for name, want := range map[string]bool{"earlier": true, "{c}": true, "later": false} {
		if strings.Contains(reply, name) != want {
			t.Errorf("%s: want %v in %q", name, want, reply)
		}
	}
}
