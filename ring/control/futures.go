package control

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// futures makes waiting for a Raft future cancelable. Raft drops queued requests at shutdown and completes none while
// its disk hangs, so each wait also ends with its context or when Raft stops.
type futures struct {
	ended chan struct{} // closed when Raft has stopped

	mu struct {
		sync.Mutex
		open    int           // requests in flight
		closed  bool          // new requests are rejected
		drained chan struct{} // closed once closed is set and open is 0
	}
}

func newFutures() *futures {
	f := &futures{ended: make(chan struct{})}
	f.mu.drained = make(chan struct{})
	return f
}

// do submits a request, which may block, and waits for its future. If the wait is cut short, the request may or may not
// take effect.
func (f *futures) do(ctx context.Context, request func() raft.Future) error {
	f.mu.Lock()
	if f.mu.closed {
		f.mu.Unlock()
		return raft.ErrRaftShutdown
	}
	f.mu.open++
	f.mu.Unlock()
	answer := make(chan error, 1)
	go func() {
		answer <- request().Error()
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.mu.open--; f.mu.open == 0 && f.mu.closed {
			close(f.mu.drained)
		}
	}()
	select {
	case err := <-answer:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-f.ended:
		return raft.ErrRaftShutdown
	}
}

// drain rejects new requests and waits for those in flight, so that Raft's shutdown drops none. A responsive Raft
// completes them within its leader lease. drain reports whether they completed within limit.
func (f *futures) drain(limit time.Duration) bool {
	f.mu.Lock()
	if !f.mu.closed {
		f.mu.closed = true
		if f.mu.open == 0 {
			close(f.mu.drained)
		}
	}
	f.mu.Unlock()
	select {
	case <-f.mu.drained:
		return true
	case <-time.After(limit):
		return false
	}
}

// end aborts all remaining waits.
func (f *futures) end() { close(f.ended) }
