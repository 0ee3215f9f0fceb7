package routing

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestLongValueCommandsLeaveTheLoop runs long Bloom and JSON commands, local and forwarded, and compares them with the
// same commands in MULTI, which run in one piece. The replica must get the same values.
func TestLongValueCommandsLeaveTheLoop(t *testing.T) {
	key := nodetest.KeyOn(0, 2, "k")
	primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), key)
	nodes, tag := []*nodetest.Node{primary, replica}, "{"+key+"}"
	var items, paths strings.Builder
	for i := range command.OffloadThreshold {
		fmt.Fprint(&items, " ", i%15000)
	}
	for i := range 4096 {
		fmt.Fprint(&paths, " KEY", i%3, " $ [", i, "]")
	}
	restarts := 0
	nodetest.OnLoop(t, primary.Loops[0], func() {
		primary.Loops[0].Executor.Ctx.MayRestart = func() bool { restarts++; return true }
	})
	lines := []string{
		"BF.MADD KEY" + items.String(),
		"BF.MEXISTS KEY absent" + items.String(),
		"BF.INSERT KEYfull CAPACITY 5000 NONSCALING ITEMS" + items.String(),
		"JSON.MSET" + paths.String(),
		`JSON.MSET KEY0 $ "` + strings.Repeat("x", 1<<20) + `" KEY1 $[0] 7`,
	}
	whole := primary.Client(t)
	for _, line := range lines {
		want := strings.TrimPrefix(whole.Multi(strings.ReplaceAll(line, "KEY", tag+"whole")), "*1|")
		for i, nd := range nodes {
			c := nd.Client(t)
			c.Send(nodetest.Cmd(strings.ReplaceAll(line, "KEY", fmt.Sprint(tag, i))))
			if got := c.Reply(); got != want {
				t.Errorf("%.20s through node %d: %.60s, want %.60s", line, i, got, want)
			}
			nodetest.OnLoop(t, primary.Loops[0], func() {
				if restarts == 0 {
					t.Errorf("%.20s through node %d ran on the event loop", line, i)
				}
				restarts = 0
			})
		}
	}
	compare := func(c *nodetest.Client, where string) {
		for _, suffix := range []string{"", "full", "0", "1", "2"} {
			for i := range nodes {
				if c.Do(fmt.Sprint("DUMP ", tag, i, suffix)) != c.Do("DUMP "+tag+"whole"+suffix) {
					t.Errorf("key %d%s differs on the %s", i, suffix, where)
				}
			}
		}
	}
	compare(whole, "primary")
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		nodetest.SetReplica(m, nodetest.SlotOf(key), 1, 0)
		m.Slots[nodetest.SlotOf(key)].Epoch = m.Epoch
	})
	compare(replica.Client(t), "promoted replica")
}
