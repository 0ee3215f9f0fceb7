package transactions

import (
	"fmt"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// The primary of a transaction's hot second key coordinates it, and dies. Only that key's slot has the reply, so the
// retry must go there, although the key has cooled down by then.
func TestVirtualRetryKeepsItsCoordinator(t *testing.T) {
	const prepareFrames = 2
	keys, l := [2]string{"from", "to"}, layout{"the keys stay apart", [2]ring.Index{0, 1}, [2]ring.Index{2, 0}}
	for via := 1; via < 3; via++ {
		nodetest.InVirtualTime(t, func(t *testing.T) {
			nodes, proxies := startProxied(t, l, keys, nodetest.ShortNodeTimeout)
			c, loop := nodes[via].Client(t), nodes[0].Loops[0]
			for i := range 8 {
				c.Multi("GET "+nodetest.KeyOn(2, 3, fmt.Sprint("own", i)), "GET from")
			}
			proxies[1].allow(-1)
			proxies[0].allow(prepareFrames)
			proxies[0].dropAcksAfter(1)
			c.SendMulti("INCR to", "DECR from")
			nodetest.WaitFor(t, "node 0 to coordinate and prepare", func() (ok bool) {
				nodetest.OnLoop(t, loop, func() { ok = loop.Driver.InFlight() == 1 })
				return ok && proxies[0].passed() == prepareFrames && proxies[1].passed() >= prepareFrames
			})
			other := nodes[via].Client(t)
			for range 64 {
				other.Multi("GET "+nodetest.KeyOn(1, 3, "x"), "GET "+nodetest.KeyOn(2, 3, "y"))
			}
			killFirst(nodes, proxies, l, keys)
			nodetest.ChangeMap(nodes[1:], func(m *ring.Map) {
				e := &m.Slots[nodetest.SlotOf("to")]
				*e = ring.Slot{Primary: e.Primary, Next: ring.None, Epoch: e.Epoch}
			})
			c.WantReply("*2|:1|:-1|")
			c.Want("MGET from to", "*2|$2|-1|$1|1|")
		})
	}
}
