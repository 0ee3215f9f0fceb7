package store

import (
	"os"
	"strconv"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// Operations per oracle run. RINGCACHE_MODEL_OPS overrides the number, and RINGCACHE_SEED repeats a run.
const (
	modelOps      = 3_000_000
	modelOpsShort = 80_000
)

func modelSize(t *testing.T) int {
	n := testenv.Iterations(modelOps, modelOpsShort)
	return envInt(t, "RINGCACHE_MODEL_OPS", n)
}

func envInt(t *testing.T, name string, otherwise int) int {
	s := os.Getenv(name)
	if s == "" {
		return otherwise
	}
	n, err := strconv.Atoi(s)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}

// TestOracle compares the keyspace with a plain model over millions of random operations, and checks for leaks.
func TestOracle(t *testing.T) {
	o := newOracle(t, testenv.Seed(t), oracleKeys, goodHash)
	defer o.ks.Close()
	o.run(modelSize(t) * 8 / 10)
	o.end()
}

// TestOracleEvicts is TestOracle with eviction, which depends on timing, so a seed does not repeat it exactly.
func TestOracleEvicts(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	o := newOracle(t, testenv.Seed(t), 20_000, goodHash)
	defer o.ks.Close()
	o.evicts = true
	o.run(modelSize(t) / 10)
	for tries := 0; o.evicted == 0; tries++ { // a short run on a busy machine may have evicted nothing
		if tries == 1000 {
			t.Fatal("no key was evicted")
		}
		o.grow(o.focus)
		o.evict()
	}
	o.end()
}

// TestOraclePoorHash is TestOracle with many colliding hashes and shared prefixes.
func TestOraclePoorHash(t *testing.T) {
	testenv.CheckOnly(t, "it takes half a second, and shorter tests cover the basics")
	o := newOracle(t, testenv.Seed(t), 2000, poorHash)
	defer o.ks.Close()
	o.run(modelSize(t) / 10)
	o.end()
}
