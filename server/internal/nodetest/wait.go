package nodetest

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Timeout bounds every wait in a test. No passing test waits for it to expire.
const Timeout = 60 * time.Second

// WaitFor polls until cond holds, and fails the test after [Timeout].
func WaitFor(tb testing.TB, what string, cond func() bool) {
	tb.Helper()
	for end := time.Now().Add(Timeout); !cond(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			tb.Fatalf("waited %v for %s", Timeout, what)
		}
	}
}

// WaitForWaiters returns once n commands are blocked at nd.
func WaitForWaiters(t *testing.T, nd *Node, n int) {
	t.Helper()
	WaitFor(t, fmt.Sprintf("%d commands to block", n), func() bool { return nd.Executor.Waiters.Len() == n })
}

// WaitForHeld returns once the only loop of nd has the given numbers of held requests and parked sessions.
func WaitForHeld(t *testing.T, nd *Node, held, parked int64) {
	t.Helper()
	WaitFor(t, "requests to be held", func() bool { return nd.Count(stats.Holding) == held && nd.Count(stats.Parked) == parked })
}

// WaitForBrokers returns nodes once each is connected to the event streams of all others. Before that, a tracking
// client gets an invalidation for every key that it reads.
func WaitForBrokers(tb testing.TB, nodes []*Node) []*Node {
	tb.Helper()
	WaitFor(tb, "the event streams to connect", func() bool {
		return !slices.ContainsFunc(nodes, func(n *Node) bool {
			return slices.ContainsFunc(nodes, func(other *Node) bool { return !n.Broker.StreamsFrom(other.ID) })
		})
	})
	return nodes
}

// LiveHeap returns the size of the heap in bytes after a garbage collection.
func LiveHeap() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}
