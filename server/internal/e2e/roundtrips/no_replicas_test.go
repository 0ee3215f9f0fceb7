//go:build front_portable

package roundtrips

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Without replicas, a crash during a batch would leave slots of the other nodes locked. So near nodes send none.
func TestVirtualPushesWithoutReplicasAreBatchedOnlyIfDistant(t *testing.T) {
	for roundTrip, want := range map[time.Duration]bool{300 * time.Microsecond: false, time.Millisecond: true} {
		nodetest.InVirtualTime(t, func(t *testing.T) {
			nodes := startPrimaries(t, roundTrip)
			once(cmd("LPUSH @ v", one).times(100))(newCluster(t, nodes))
			if got := nodes[0].Count(stats.Batched) > 50; got != want {
				t.Errorf("at a round trip of %v, %d pushes were batched", roundTrip, nodes[0].Count(stats.Batched))
			}
		})
	}
}
