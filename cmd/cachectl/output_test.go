package main

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"
	"time"
)

// full is a writer on a full disk.
type full struct{}

func (full) Write([]byte) (int, error) { return 0, errors.New("no space left on device") }

// A failed write to stdout causes a nonzero exit code.
func TestFullDisk(t *testing.T) {
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {statusReady}, "CLUSTER SLOTS": {slotsReply}, "RANDOMKEY": {"$-1\r\n"}})
	for _, args := range []string{"status", "nodes", "slots", "wait", "-o json status", "-h", "--version"} {
		for _, tty := range []bool{false, true} {
			var stderr bytes.Buffer
			code := run(t.Context(), append([]string{"-a", n.addr}, strings.Fields(args)...), full{}, &stderr, tty)
			if code != exitFailed || stderr.String() != "cachectl: no space left on device\n" {
				t.Errorf("%s, on a terminal %v: exit %d, %q", args, tty, code, stderr.String())
			}
		}
	}
}

// A progress bar can be ended before it has drawn anything.
func TestBarEndsAtOnce(t *testing.T) {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for range 50 {
			(&env{stdout: io.Discard, tty: true}).newBar().end("")
		}
	}()
	select {
	case <-ended:
	case <-time.After(time.Minute):
		t.Fatal("a bar that was told to end goes on")
	}
}

// stopped is a paused terminal: Write blocks until on is closed.
type stopped struct{ on, written chan struct{} }

func (s *stopped) Write(p []byte) (int, error) {
	select {
	case s.written <- struct{}{}:
	default:
	}
	<-s.on
	return len(p), nil
}

// TestBarEndsOnStoppedTerminal: a command ends although the terminal was stopped with Ctrl-S.
func TestBarEndsOnStoppedTerminal(t *testing.T) {
	s := &stopped{on: make(chan struct{}), written: make(chan struct{}, 1)}
	defer close(s.on)
	view := (&env{stdout: s, tty: true}).newProgressView()
	view.show(0, "")
	<-s.written
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		view.end()
	}()
	select {
	case <-ended:
	case <-time.After(time.Minute):
		t.Fatal("the bar waits for the terminal")
	}
}

// On timeout, wait reports the cluster's state rather than its own interrupted poll.
func TestWaitSaysWhy(t *testing.T) {
	var waits sync.WaitGroup
	for range 8 {
		n := startNode(t, map[string][]string{"CLUSTER STATUS": {statusStarting, ""}}) // the second poll gets no reply
		waits.Go(func() {
			got := call(t, false, "-a", n.addr, "wait", "--timeout", "2s")
			if !strings.Contains(got, "cachectl: not ready after 2s: 1 of 2 nodes up, ") {
				t.Error(got)
			}
		})
	}
	waits.Wait()
	n := startNode(t, map[string][]string{"CLUSTER STATUS": {statusStarting, statusReady}, "RANDOMKEY": {"$-1\r\n"}})
	for _, want := range []string{"cachectl: not ready: 1 of 2 nodes up, ", "ready: 2 of 2 nodes up"} {
		if got := call(t, false, "-a", n.addr, "wait", "--timeout", "0"); !strings.Contains(got, want) {
			t.Errorf("one look: %s", got)
		}
	}
}
