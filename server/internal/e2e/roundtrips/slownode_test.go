//go:build front_portable

package roundtrips

import (
	"strconv"
	"sync"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// keyOn returns a key with that primary and replica.
func keyOn(primary, replica ring.Index) string {
	for i := 0; ; i++ {
		key := strconv.Itoa(i)
		if slot := nodetest.SlotOf(key); primaryOf(slot) == primary && replicaOf(slot) == replica {
			return key
		}
	}
}

// unrelatedWrites stalls node 2, and returns the longest time of a write that does not involve it. Each shares its
// primary, and any link to it, with a write that waits for node 2.
func unrelatedWrites(c *cluster) (longest time.Duration) {
	const stall = 100 * rtt // too short for a timeout
	resumes := time.Now().Add(stall)
	c.nodes[2].Loops[0].Events.Post(func() { pause(stall) })
	var wg sync.WaitGroup
	defer wg.Wait()
	for i := range ring.Index(10) {
		primary, related, unrelated := i%2, c.connect(0), c.connect(0)
		wg.Go(func() {
			if related.do(cmd("SET "+keyOn(primary, 2)+" v", ok)); time.Now().Before(resumes) {
				c.t.Error("a write did not wait for its replica")
			}
		})
		longest = max(longest, timed(func() { unrelated.do(cmd("SET "+keyOn(primary, 1-primary)+" v", ok)) }))
	}
	return longest
}
