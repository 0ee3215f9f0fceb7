package node_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// TestHotKeysOfCluster checks that under a Zipf load, the nodes report the hottest keys with rates within their stated
// error.
func TestHotKeysOfCluster(t *testing.T) {
	const nodes, top, pipeline, rounds, population = 3, 3, 64, 600, 10000
	list := nodetest.Start(t, nodes, 2)
	clients := make([]*nodetest.Client, nodes)
	for i := range clients {
		clients[i] = list[i].Client(t)
	}
	seed := testenv.Seed(t)
	zipf := rand.NewZipf(rand.New(rand.NewPCG(seed, 2)), 1.3, 1, population)
	truth := map[string]float64{}
	began := time.Now()
	for round := range rounds {
		c := clients[round%nodes]
		var raw []string
		for range pipeline {
			key := fmt.Sprint("key:", zipf.Uint64())
			truth[key]++
			raw = append(raw, nodetest.Cmd("GET "+key))
		}
		c.Send(raw...)
		for range pipeline {
			c.Reply()
		}
	}
	var found []stats.HotKey
	for _, n := range list {
		found = append(found, n.HotKeys(100)...)
	}
	slices.SortFunc(found, func(a, b stats.HotKey) int { return int(b.OpsPerSec - a.OpsPerSec) })
	seconds := time.Since(began).Seconds()
	for i := range top {
		key := fmt.Sprint("key:", i) // key i is the i-th most frequent
		at := slices.IndexFunc(found, func(k stats.HotKey) bool { return string(k.Key) == key })
		if at < 0 || at >= 10 {
			t.Fatalf("seed %d: %q, used %v times, is number %d: %v", seed, key, truth[key], at, found[:min(len(found), 10)])
		}
		k, rate := found[at], truth[key]/seconds
		if k.Slot != nodetest.SlotOf(key) || k.DB != 0 || k.Length != len(key) {
			t.Errorf("%+v", k)
		}
		// The slack allows for sampling error beyond two standard deviations, and for start-up bias.
		if slack := 2*k.Error + rate/4; testenv.Soak() && math.Abs(k.OpsPerSec-rate) > slack {
			t.Errorf("seed %d: %q has %v operations a second, %v by the node, with an error of %v", seed, key, rate, k.OpsPerSec, k.Error)
		}
	}
	if len(list[0].HotKeys(1)) != 1 {
		t.Error("asked for one key")
	}
}
