package command

import (
	"testing"

	redisoracle "github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestBitsOracle runs random commands on bits here and on redis-server.
func TestBitsOracle(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	addr := redisoracle.StartRedis(t)
	for _, tc := range []struct {
		name         string
		nodes, proto int
	}{{"RESP2", 1, 2}, {"RESP3", 1, 3}, {"three nodes", 3, 2}} {
		t.Run(tc.name, func(t *testing.T) {
			seed := testenv.Seed(t)
			steps := testenv.Iterations(30_000, 2000)
			g := redisoracle.NewGen(seed, redisoracle.Options{
				Families: []redisoracle.Family{redisoracle.Bits}, CrossSlot: tc.nodes == 1,
			})
			compareWithRedis(t, addr, newCluster(tc.nodes), tc.proto, g, steps)
		})
	}
}
