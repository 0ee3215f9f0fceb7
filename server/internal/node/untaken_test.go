package node

import (
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// TestAllKeysBetweenTransactions: scripts without a gap remove a key and put it back, and make one and remove it. No command about all keys may notice, and each must end.
func TestAllKeysBetweenTransactions(t *testing.T) {
	heavy(t)
	const (
		fillers = 5000
		swap    = "redis.call('del', KEYS[1]) redis.call('set', KEYS[2], 1) redis.call('get', KEYS[3]) redis.call('del', KEYS[2]) redis.call('set', KEYS[1], 1) return 1"
	)
	nodes := startNodes(t, 2, 2)
	stays, tag, far := keyOn(0, 2, "stays"), "{"+keyOn(0, 2, "tag")+"}", keyOn(1, 2, "far")
	c := nodes[0].client(t)
	c.want("SET "+stays+" 1", "+OK|")
	var fill strings.Builder
	for i := range fillers {
		fill.WriteString(" " + tag + strconv.Itoa(i) + " 1")
	}
	c.want("MSET"+fill.String(), "+OK|")

	var stop atomic.Bool
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop.Store(true)
	for range 2 {
		writer := nodes[0].client(t)
		wg.Go(func() {
			for !stop.Load() {
				writer.send(eval(swap, stays, tag+"goes", far))
				if got, err := writer.tryReply(); got != ":1|" {
					t.Errorf("the script answers %q, %v", got, err)
					return
				}
			}
		})
	}
	for round := range 40 {
		c := nodes[round%2].client(t)
		c.want("DBSIZE", ":"+strconv.Itoa(fillers+1)+"|")
		for _, line := range []string{"KEYS *s*", "SCAN 0 COUNT 100000 MATCH *s*"} {
			if got := c.do(line); !strings.Contains(got, "|"+stays+"|") || strings.Contains(got, "goes") {
				t.Fatalf("%s answers %q", line, got)
			}
		}
		if got := strings.Split(c.do("KEYS "+tag+"*"), "|")[0]; got != "*"+strconv.Itoa(fillers) {
			t.Fatalf("KEYS of the busy slot answers %q", got)
		}
	}
}
