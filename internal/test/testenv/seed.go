package testenv

import (
	"flag"
	"fmt"
	"hash/fnv"
	"iter"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// seedVariable sets the seed of every randomized test, to repeat a failure of `make soak`.
const seedVariable = "RINGCACHE_SEED"

// Seed returns the seed of a randomized test, and logs it. The seed depends only on the name of the test, so every run
// makes the same choices. `make soak` draws a fresh one, and RINGCACHE_SEED overrides both.
func Seed(t testing.TB) uint64 {
	t.Helper()
	name := fnv.New32a()
	_, _ = name.Write([]byte(t.Name())) // a hash returns no error
	seed := uint64(name.Sum32())
	if text := os.Getenv(seedVariable); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("%s: %v", seedVariable, err)
		}
	} else if Soak() {
		seed = rand.Uint64()
	}
	t.Logf("%s=%d", seedVariable, seed)
	return seed
}

// Rand returns a generator that is seeded with [Seed]. It is safe for concurrent use.
func Rand(t testing.TB) *rand.Rand {
	t.Helper()
	return rand.New(&lockedSource{source: rand.NewPCG(Seed(t), 0)})
}

type lockedSource struct {
	mu     sync.Mutex // guards source
	source rand.Source
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}

// soakCases is how many times more cases a property gets in `make soak`.
const soakCases = 30

// Property checks a property with rapid, on a number of cases that are generated from [Seed]. It sets rapid's flags,
// which are global, so the test must not be parallel.
func Property(t *testing.T, cases int, property func(*rapid.T)) {
	t.Helper()
	seed := max(Seed(t), 1) // rapid would replace seed 0 with a random one
	for name, value := range map[string]any{"rapid.seed": seed, "rapid.checks": Iterations(soakCases*cases, cases)} {
		if err := flag.Set(name, fmt.Sprint(value)); err != nil {
			t.Fatal(err)
		}
	}
	rapid.Check(t, property)
}

// Seeds yields the seeds of a simulation that runs once for each: 1 to n. `make soak` adds n fresh ones, and
// RINGCACHE_FAULTS_FOR adds fresh ones until that time has passed. With RINGCACHE_SEED it yields that seed alone. The
// caller must name the seed in its failures.
func Seeds(t testing.TB, n int) iter.Seq[uint64] {
	t.Helper()
	if os.Getenv(seedVariable) != "" {
		return slices.Values([]uint64{Seed(t)})
	}
	end, fresh := time.Now().Add(Duration(t, 0)), 0
	if Soak() {
		fresh = n
	}
	return func(yield func(uint64) bool) {
		for i := 1; !t.Failed() && (i <= n+fresh || time.Now().Before(end)); i++ {
			seed := uint64(i)
			if i > n {
				seed = rand.Uint64()
			}
			if !yield(seed) {
				return
			}
		}
	}
}
