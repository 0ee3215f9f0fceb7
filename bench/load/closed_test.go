package load

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"sync"
	"testing"
	"time"
)

// Each request is sent and measured exactly once.
func TestClosed(t *testing.T) {
	var mu sync.Mutex
	seen := map[uint64]int{}
	const n, conns = 1003, 3
	addr := serve(t, "+OK\r\n", func(int) {})
	w, took, err := Closed(t.Context(), Options{Addrs: []string{addr}, Conns: conns, Request: func(b []byte, i uint64) []byte {
		mu.Lock()
		defer mu.Unlock()
		seen[i]++
		return line(b, i)
	}}, 10, n)
	if err != nil || w.Errors != 0 || took <= 0 || w.Latency.TotalCount() != n || len(seen) != n {
		t.Errorf("%d requests, %d measured, %d errors in %v; %v", len(seen), w.Latency.TotalCount(), w.Errors, took, err)
	}
	for i, times := range seen {
		if times != 1 {
			t.Errorf("request %d was sent %d times", i, times)
		}
	}
}

// Error replies are counted. A malformed or missing reply ends the load.
func TestClosedFails(t *testing.T) {
	o := Options{Addrs: []string{serve(t, "-ERR no\r\n", func(int) {})}, Conns: 2, Request: line}
	if w, _, err := Closed(t.Context(), o, 4, 20); err != nil || w.Errors != 20 || w.FirstError != "ERR no" {
		t.Errorf("%d errors of 20, the first %q; %v", w.Errors, w.FirstError, err)
	}
	o.Addrs[0] = serve(t, "what?\r\n", func(int) {})
	if _, _, err := Closed(t.Context(), o, 4, 20); err == nil || !strings.Contains(err.Error(), "what?") {
		t.Errorf("no reply gave %v", err)
	}
	o.Addrs[0] = serve(t, "", func(int) {})
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, _, err := Closed(ctx, o, 4, 20); err == nil {
		t.Error("silence gave no error")
	}
	o.Timeout = 50 * time.Millisecond
	if _, _, err := Closed(t.Context(), o, 4, 20); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("silence gave %v", err)
	}
	if _, _, err := Closed(t.Context(), o, 0, 1); err == nil {
		t.Error("a pipeline of none")
	}
}

func TestMemcached(t *testing.T) {
	for reply, want := range map[string]string{
		"STORED\r\n": "", "END\r\n": "", "VALUE key:1 0 5\r\nEND\r\n\r\nEND\r\n": "", "SERVER_ERROR out of memory\r\n": "SERVER_ERROR out of memory",
		"ERROR\r\n": "ERROR",
	} {
		rd := bufio.NewReader(strings.NewReader(reply + "next"))
		if message, err := Memcached(rd); err != nil || message != want {
			t.Errorf("%q: %q, %v", reply, message, err)
		}
		if rest, _ := io.ReadAll(rd); string(rest) != "next" {
			t.Errorf("%q: %q is left", reply, rest)
		}
	}
	for _, bad := range []string{"", "+OK\r\n", "VALUE\r\n", "VALUE k 0 -1\r\n", "VALUE k 0 99999999999\r\n", "VALUE k 0 9\r\nabc"} {
		if message, err := Memcached(bufio.NewReader(strings.NewReader(bad))); err == nil {
			t.Errorf("%q: %q and no error", bad, message)
		}
	}
}

func FuzzMemcached(f *testing.F) {
	f.Add("VALUE k 0 3\r\nabc\r\nEND\r\n")
	f.Add("SERVER_ERROR x\r\n")
	f.Fuzz(func(_ *testing.T, reply string) {
		_, _ = Memcached(bufio.NewReader(strings.NewReader(reply)))
	})
}
