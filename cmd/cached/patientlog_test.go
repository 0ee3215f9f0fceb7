package main

import (
	"bufio"
	"fmt"
	"io"
	"testing"
	"time"
)

// TestPatientLog: nobody reads the log for a while. Its writer goes on, and the reader learns what is missing.
func TestPatientLog(t *testing.T) {
	r, w := io.Pipe()
	l := newPatientLog(w, func(lost int) []byte { return fmt.Appendf(nil, "%d lost\n", lost) })
	const lost, lineBytes = 5, 16
	write := func(i int) {
		line := fmt.Sprintf("line %010d\n", i)
		if n, err := l.Write([]byte(line)); n != len(line) || err != nil {
			t.Errorf("%q: %d, %v", line, n, err)
		}
	}
	kept := logBehind / lineBytes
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
	l.flush(time.Minute) // there is room again only when the writer has seen that all is written
	done := make(chan struct{})
	go func() {
		defer close(done)
		write(kept + lost)
		l.close()
		write(0) // somebody may still log while the process ends
	}()
	read(fmt.Sprintf("%d lost\n", lost))
	read(fmt.Sprintf("line %010d\n", kept+lost))
	<-done
}
