package transactions

import (
	"strconv"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
)

// TestLocalClientsGetPermits checks that forwarded scripts do not starve a local client of script permits.
func TestLocalClientsGetPermits(t *testing.T) {
	const others, count = 8, "return redis.call('incr', KEYS[1])"
	nodes := nodetest.Start(t, 2, 1)
	coordinator, call := nodes[0], nodetest.Eval(count, nodetest.KeyOn(0, 2, "turn"), nodetest.KeyOn(1, 2, "far"))
	for range registry.MaxLongScripts {
		coordinator.Executor.Scripts.AcquirePermit()
	}
	var far []*nodetest.Client
	for range others {
		c := nodes[1].Client(t)
		c.Send(call)
		far = append(far, c)
	}
	own := coordinator.Client(t)
	own.Send(call)
	nodetest.WaitForHeld(t, coordinator, others, 1)
	coordinator.Executor.Scripts.ReleasePermit()
	if got := own.Reply(); got == ":"+strconv.Itoa(others+1)+"|" {
		t.Errorf("the node's own client was served last: %q", got)
	}
	for _, c := range far {
		c.Reply()
	}
}
