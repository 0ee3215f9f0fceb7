package node

import (
	"sync"
	"sync/atomic"
	"testing"
)

// TestTaskGroupAllowsGoDuringWait does what makes a sync.WaitGroup panic, and checks that a last Wait covers all tasks.
func TestTaskGroupAllowsGoDuringWait(t *testing.T) {
	const tasks = 2000
	var g taskGroup
	var done atomic.Int32
	var callers sync.WaitGroup
	for range tasks {
		callers.Go(g.Wait)
		callers.Go(func() { g.Go(func() { done.Add(1) }) })
	}
	callers.Wait()
	if g.Wait(); done.Load() != tasks {
		t.Errorf("Wait returned after %d of %d tasks", done.Load(), tasks)
	}
}
