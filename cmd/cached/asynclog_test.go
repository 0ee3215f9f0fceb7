package main

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

// While the reader is blocked, Write still returns. The reader later gets the number of dropped lines.
func TestAsyncLog(t *testing.T) {
	r, w := io.Pipe()
	l := newAsyncLog(w, func(lost int) []byte { return fmt.Appendf(nil, "%d lost\n", lost) })
	const lost, lineBytes = 5, 16
	write := func(i int) {
		line := fmt.Sprintf("line %010d\n", i)
		if n, err := l.Write([]byte(line)); n != len(line) || err != nil {
			t.Errorf("%q: %d, %v", line, n, err)
		}
	}
	kept := logMaxBacklog / lineBytes
	for i := range kept + lost {
		write(i)
	}
	lines := bufio.NewReader(r)
	read := func(want string) {
		t.Helper()
		if got, err := lines.ReadString('\n'); got != want || err != nil {
			t.Fatalf("%q, %v; want %q", got, err, want)
		}
	}
	for i := range kept {
		read(fmt.Sprintf("line %010d\n", i))
	}
	for behind := 1; behind > 0; runtime.Gosched() { // wait until the writer goroutine has cleared the backlog
		l.mu.Lock()
		behind = l.backlog
		l.mu.Unlock()
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		write(kept + lost)
		l.close()
		write(0) // writing after close must be safe
	}()
	read(fmt.Sprintf("%d lost\n", lost))
	read(fmt.Sprintf("line %010d\n", kept+lost))
	<-done
}

// countedWrites takes a millisecond for each write.
type countedWrites struct{ writes, lines int }

func (c *countedWrites) Write(p []byte) (int, error) {
	<-time.After(time.Millisecond)
	c.writes++
	c.lines += bytes.Count(p, []byte("\n"))
	return len(p), nil
}

// A single line is written before Write returns. A flood is batched, without blocking or losing lines.
func TestAsyncLogInFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w countedWrites
		l := newAsyncLog(&w, nil)
		single := func(want int) {
			if l.Write([]byte("single\n")); w.lines != want {
				t.Errorf("%d lines are written, want %d", w.lines, want)
			}
		}
		single(1)
		const millis, each = 3000, 17
		var waited time.Duration
		for range millis {
			began := time.Now()
			for range each {
				l.Write([]byte("flood\n"))
			}
			waited += time.Since(began)
			<-time.After(time.Millisecond)
		}
		l.flush(time.Second)
		if waited > logFloodLines*time.Millisecond || w.writes > logFloodLines+millis/10 {
			t.Errorf("%d writes, and a wait of %v", w.writes, waited)
		}
		<-time.After(3 * logFloodWindow)
		single(millis*each + 2)
		l.close()
		<-time.After(time.Second)
	})
}
