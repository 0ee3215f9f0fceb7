package command

import (
	"fmt"
	"testing"

	redisoracle "github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestGeoOracle and TestSortOracle run random commands here and on a real redis-server, and compare every reply.
func TestGeoOracle(t *testing.T) { familyOracle(t, redisoracle.Geo) }

func TestSortOracle(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	familyOracle(t, redisoracle.Sort)
}

func familyOracle(t *testing.T, family redisoracle.Family) {
	addr := redisoracle.StartRedis(t)
	for _, nodes := range []int{1, 3} {
		for _, proto := range []int{2, 3} {
			t.Run(fmt.Sprintf("%d nodes RESP%d", nodes, proto), func(t *testing.T) {
				seed := testenv.Seed(t)
				steps := testenv.Iterations(20_000, 1_200)
				t.Logf("seed %d", seed)
				gen := redisoracle.NewGen(seed, redisoracle.Options{Families: []redisoracle.Family{family}})
				compareWithRedis(t, addr, newCluster(nodes), proto, gen, steps)
			})
		}
	}
}
