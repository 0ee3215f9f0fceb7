package nodetest

import (
	"strings"
	"sync"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// SkipHeavy leaves a test that takes about a second or more to `make check`.
func SkipHeavy(t *testing.T) {
	t.Helper()
	testenv.CheckOnly(t, "it takes a second or more")
}

// raced holds the names of the tests that have called [Raced].
var raced sync.Map

// Raced makes a top-level test and its subtests run in `make race`. Nodes are so slow under the race detector that any
// other test is skipped there when it starts one, except in `make soak`. Mark the stress tests, and one test with small
// data for each way in which goroutines share state.
func Raced(t *testing.T) { raced.Store(t.Name(), true) }

func skipUnlessRaced(tb testing.TB) {
	tb.Helper()
	name, _, _ := strings.Cut(tb.Name(), "/")
	if _, ok := raced.Load(name); !ok {
		testenv.SkipUnderRace(tb, "it does not call nodetest.Raced")
	}
}
