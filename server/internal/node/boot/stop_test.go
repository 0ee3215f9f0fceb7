package boot

import (
	"context"
	"testing"
	"time"
)

// TestStops: clients may call off what clients have asked for, until the node has left, or a signal asks for the same.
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
		t.Error("a stop was not called off as a whole")
	}
	done()

	// Who waits for copies stops waiting when somebody is in a hurry.
	third := s.ask(false)
	ctx, done = s.begin(time.Hour)
	if s.isQuick() {
		t.Error("a stop is quick before it is told to be")
	}
	s.ask(true)
	if !s.isQuick() || ctx.Err() != nil || isOff(third) {
		t.Error("a stop in a hurry ends at once, or not at all")
	}
	done()
	if !s.stands(true) || s.callOff() || isOff(third) {
		t.Error("a node that has left is called back")
	}

	s = newStops(signalled, t.Context())
	signal()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(30 * time.Second); !s.stands(false); <-tick.C { // the signal is noted beside this
		if time.Now().After(end) {
			t.Fatal("a signal does not stop the node")
		}
	}
	if fourth := s.ask(false); s.callOff() || isOff(fourth) {
		t.Error("a stop by a signal can be called off")
	}
}

// TestStopAgain: a stop that follows one which was called off waits for copies anew, also where the first has not ended yet.
func TestStopAgain(t *testing.T) {
	signalled, signal := context.WithCancel(t.Context())
	s := newStops(signalled, t.Context())
	s.ask(false)
	<-s.asked
	_, done := s.begin(time.Hour)
	if !s.callOff() {
		t.Fatal("the stop cannot be called off")
	}
	s.ask(false)
	if s.stands(true) {
		t.Error("the node ends by a stop that was called off")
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
		t.Error("the second stop cannot be called off")
	}
	signal()
	if s.stands(true) {
		t.Error("the node ends by a signal that came when its stop had been called off")
	}
}

// TestStopWithoutTime: a node that is given no time to stop is in a hurry from the start.
func TestStopWithoutTime(t *testing.T) {
	s := newStops(t.Context(), t.Context())
	s.ask(false)
	_, done := s.begin(0)
	defer done()
	if !s.isQuick() {
		t.Error("it waits for copies")
	}
}
