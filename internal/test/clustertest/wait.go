package clustertest

import (
	"testing"
	"time"
)

// Eventually waits until ok holds, and fails the test when that takes longer than timeout.
func Eventually(t testing.TB, timeout time.Duration, what string, ok func() bool) {
	t.Helper()
	if !poll(timeout, ok) {
		t.Fatalf("waited %v for %s", timeout, what)
	}
}

// poll retries ok with backoff, because most conditions cost the nodes CPU time.
func poll(timeout time.Duration, ok func() bool) bool {
	for began := time.Now(); !ok(); time.Sleep(min(time.Since(began)/2, slowestPoll)) {
		if time.Since(began) > timeout {
			return false
		}
	}
	return true
}

// failIfOutOfMemory ends the test instead of letting it wait for a node that will not return.
func failIfOutOfMemory(t testing.TB, nodes []*Node) {
	t.Helper()
	for _, n := range nodes {
		if n.outOfMemory.Load() {
			t.Fatalf("the node at %s has exceeded its memory limit", n.Addr())
		}
	}
}
