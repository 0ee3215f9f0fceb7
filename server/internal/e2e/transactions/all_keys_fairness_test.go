package transactions

import (
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestAllKeysBetweenTransactions runs scripts back to back that delete and create keys temporarily. DBSIZE, KEYS and
// SCAN must finish, and never see the intermediate state.
func TestAllKeysBetweenTransactions(t *testing.T) {
	nodetest.SkipHeavy(t)
	const (
		fillers = 5000
		swap    = "redis.call('del', KEYS[1]) redis.call('set', KEYS[2], 1) redis.call('get', KEYS[3]) redis.call('del', KEYS[2]) redis.call('set', KEYS[1], 1) return 1"
	)
	nodes := nodetest.Start(t, 2, 2)
	stays, tag, far := nodetest.KeyOn(0, 2, "stays"), "{"+nodetest.KeyOn(0, 2, "tag")+"}", nodetest.KeyOn(1, 2, "far")
	c := nodes[0].Client(t)
	c.Want("SET "+stays+" 1", "+OK|")
	var fill strings.Builder
	for i := range fillers {
		fill.WriteString(" " + tag + strconv.Itoa(i) + " 1")
	}
	c.Want("MSET"+fill.String(), "+OK|")

	var stop atomic.Bool
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop.Store(true)
	for range 2 {
		writer := nodes[0].Client(t)
		wg.Go(func() {
			for !stop.Load() {
				writer.Send(nodetest.Eval(swap, stays, tag+"goes", far))
				if got, err := writer.TryReply(); got != ":1|" {
					t.Errorf("the script answers %q, %v", got, err)
					return
				}
			}
		})
	}
	for round := range testenv.Iterations(40, 10) {
		c := nodes[round%2].Client(t)
		c.Want("DBSIZE", ":"+strconv.Itoa(fillers+1)+"|")
		for _, line := range []string{"KEYS *s*", "SCAN 0 COUNT 100000 MATCH *s*"} {
			if got := c.Do(line); !strings.Contains(got, "|"+stays+"|") || strings.Contains(got, "goes") {
				t.Fatalf("%s answers %q", line, got)
			}
		}
		if got := strings.Split(c.Do("KEYS "+tag+"*"), "|")[0]; got != "*"+strconv.Itoa(fillers) {
			t.Fatalf("KEYS of the busy slot answers %q", got)
		}
	}
}
