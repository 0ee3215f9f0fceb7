package boot

import (
	"context"
	"testing"
	"time"
)

// TestShutdownAbort checks that SHUTDOWN can be aborted until the node has left or a signal arrives.
func TestShutdownAbort(t *testing.T) {
	isAborted := func(off <-chan struct{}) bool {
		select {
		case <-off:
			return true
		default:
			return false
		}
	}
	signalled, signal := context.WithCancel(t.Context())
	s := newShutdown(signalled, t.Context())
	if s.abort() || s.pending(false) {
		t.Error("there is a stop that nobody has asked for")
	}
	first, second := s.request(false), s.request(false)
	ctx, _, done := s.begin(time.Hour)
	if !s.pending(false) || !s.abort() || !isAborted(first) || !isAborted(second) || ctx.Err() == nil || s.pending(true) || s.abort() {
		t.Error("a stop was not aborted as a whole")
	}
	done()

	// SHUTDOWN NOW turns a running shutdown into a quick one.
	third := s.request(false)
	ctx, _, done = s.begin(time.Hour)
	if s.isQuick() {
		t.Error("a stop is quick before it is told to be")
	}
	s.request(true)
	if !s.isQuick() || ctx.Err() != nil || isAborted(third) {
		t.Error("a quick shutdown ends at once, or not at all")
	}
	done()
	if !s.pending(true) || s.abort() || isAborted(third) {
		t.Error("a node that has left is called back")
	}

	s = newShutdown(signalled, t.Context())
	signal()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	// the signal is handled on another goroutine
	for end := time.Now().Add(30 * time.Second); !s.pending(false); <-tick.C {
		if time.Now().After(end) {
			t.Fatal("a signal does not stop the node")
		}
	}
	if fourth := s.request(false); s.abort() || isAborted(fourth) {
		t.Error("a stop by a signal can be aborted")
	}
}

// TestShutdownAfterAbort checks that a shutdown after an aborted one restarts the handover, even if the first is still
// ending.
func TestShutdownAfterAbort(t *testing.T) {
	signalled, signal := context.WithCancel(t.Context())
	s := newShutdown(signalled, t.Context())
	s.request(false)
	<-s.requested
	_, _, done := s.begin(time.Hour)
	if !s.abort() {
		t.Fatal("the stop cannot be aborted")
	}
	s.request(false)
	if s.pending(true) {
		t.Error("the node ends by a stop that was aborted")
	}
	done()
	select {
	case <-s.requested:
	default:
		t.Error("the second stop is forgotten")
	}
	_, _, done = s.begin(time.Hour)
	defer done()
	if !s.abort() {
		t.Error("the second stop cannot be aborted")
	}
	signal()
	if s.pending(true) {
		t.Error("the node ends by a signal that came when its stop had been aborted")
	}
}

func TestZeroTimeoutIsQuick(t *testing.T) {
	s := newShutdown(t.Context(), t.Context())
	s.request(false)
	_, _, done := s.begin(0)
	defer done()
	if !s.isQuick() {
		t.Error("the shutdown waits for replicas")
	}
}
