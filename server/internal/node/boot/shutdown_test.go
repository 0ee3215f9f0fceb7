package boot

import (
	"context"
	"testing"
	"time"
)

// TestShutdownAbort checks that SHUTDOWN can be aborted until the node has left or a signal arrives.
func TestStops(t *testing.T) {
	isOff := func(off <-chan struct{}) bool {
		select {
		case <-off:
			return true
		default:
			return false
		}
	}
	signalled, signal := context.WithCancel(t.Context())
	s := newStops(signalled, t.Context())
	if s.callOff() || s.stands(false) {
		t.Error("there is a stop that nobody has asked for")
	}
	first, second := s.ask(false), s.ask(false)
	ctx, done := s.begin(time.Hour)
	if !s.stands(false) || !s.callOff() || !isOff(first) || !isOff(second) || ctx.Err() == nil || s.stands(true) || s.callOff() {
		t.Error("a stop was not aborted as a whole")
	}
	done()

	// SHUTDOWN NOW turns a running shutdown into a quick one.
	third := s.ask(false)
	ctx, done = s.begin(time.Hour)
	if s.isQuick() {
		t.Error("a stop is quick before it is told to be")
	}
	s.ask(true)
	if !s.isQuick() || ctx.Err() != nil || isOff(third) {
		t.Error("a quick shutdown ends at once, or not at all")
	}
	done()
	if !s.stands(true) || s.callOff() || isOff(third) {
		t.Error("a node that has left is called back")
	}

	s = newStops(signalled, t.Context())
	signal()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	// the signal is handled on another goroutine
	for end := time.Now().Add(30 * time.Second); !s.stands(false); <-tick.C {
		if time.Now().After(end) {
			t.Fatal("a signal does not stop the node")
		}
	}
	if fourth := s.ask(false); s.callOff() || isOff(fourth) {
		t.Error("a stop by a signal can be aborted")
	}
}

// TestShutdownAfterAbort checks that a shutdown after an aborted one restarts the handover, even if the first is still
// ending.
func TestStopAgain(t *testing.T) {
	signalled, signal := context.WithCancel(t.Context())
	s := newStops(signalled, t.Context())
	s.ask(false)
	<-s.asked
	_, done := s.begin(time.Hour)
	if !s.callOff() {
		t.Fatal("the stop cannot be aborted")
	}
	s.ask(false)
	if s.stands(true) {
		t.Error("the node ends by a stop that was aborted")
	}
	done()
	select {
	case <-s.asked:
	default:
		t.Error("the second stop is forgotten")
	}
	_, done = s.begin(time.Hour)
	defer done()
	if !s.callOff() {
		t.Error("the second stop cannot be aborted")
	}
	signal()
	if s.stands(true) {
		t.Error("the node ends by a signal that came when its stop had been aborted")
	}
}

func TestStopWithoutTime(t *testing.T) {
	s := newStops(t.Context(), t.Context())
	s.ask(false)
	_, done := s.begin(0)
	defer done()
	if !s.isQuick() {
		t.Error("the shutdown waits for replicas")
	}
}
