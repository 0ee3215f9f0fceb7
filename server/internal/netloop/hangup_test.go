package netloop

import (
	"errors"
	"net"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// keepOpenHandler keeps its connection open after EOF.
type keepOpenHandler struct {
	funcs
	ended chan bool
}

func (h *keepOpenHandler) OnEOF(*Conn) bool {
	h.ended <- true
	return true
}

func (h *keepOpenHandler) OnReset(_ *Conn, unread bool) bool { return unread }

// TestInputOutlivesReset resets a paused connection. Its input must still arrive, and the loop must not spin meanwhile.
func TestInputOutlivesReset(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("other kernels may discard the input")
	}
	var batches, ticks, got atomic.Int64
	conns, closed := make(chan *Conn, 1), make(chan error, 1)
	h := &keepOpenHandler{ended: make(chan bool, 1)}
	h.data = func(c *Conn, p []byte) { got.Add(int64(len(p))); echo(c, p) }
	h.close = func(_ *Conn, err error) { closed <- err }
	_, addr := start(t, Options{
		Loops: 1, NewConn: func(c *Conn) Handler { c.Pause(); conns <- c; return h },
		BatchStart: func(*Loop) { batches.Add(1) }, Tick: func(*Loop) { ticks.Add(1) },
	})
	nc := dial(t, addr)
	c := wait(t, conns)
	const size = 1000 // one segment, so none is left in the sender's socket
	send(t, nc, strings.Repeat("x", size))
	nc.Close()
	eventually(t, "the reset", func() (reset bool) {
		on(t, c.Loop(), func() { echo(c, []byte("x")); reset = c.WasReset() })
		return reset
	})
	from, at := batches.Load(), ticks.Load()
	eventually(t, "some ticks", func() bool { return ticks.Load() >= at+2 })
	if n := batches.Load() - from; n > 500 {
		t.Errorf("%d batches while idle", n)
	}
	on(t, c.Loop(), c.Resume)
	if wait(t, h.ended); got.Load() != size {
		t.Errorf("got %d bytes, want %d", got.Load(), size)
	}
	on(t, c.Loop(), c.CloseAfterFlush)
	if err := wait(t, closed); err == nil || errors.Is(err, ErrFlushTimeout) {
		t.Errorf("closed with %v, want the socket's error", err)
	}
}

// TestUnixPeerCloses checks that after a peer closes a unix socket, its input is still delivered, the connection stays
// open for the handler, and the loop does not spin.
func TestUnixPeerCloses(t *testing.T) {
	t.Run("usual", func(t *testing.T) { testUnixPeerCloses(t, false) })
	t.Run("low priority", func(t *testing.T) { testUnixPeerCloses(t, true) })
}

func testUnixPeerCloses(t *testing.T, lowPriority bool) {
	var batches, ticks atomic.Int64
	conns, got, closed := make(chan *Conn, 1), make(chan string, 1), make(chan error, 1)
	h := &keepOpenHandler{ended: make(chan bool, 1)}
	h.data = func(c *Conn, p []byte) { c.Pause(); got <- string(p) }
	h.close = func(_ *Conn, err error) { closed <- err }
	g, _ := start(t, Options{
		Loops: 1, NewConn: func(c *Conn) Handler { conns <- c; return h },
		BatchStart: func(*Loop) { batches.Add(1) }, Tick: func(*Loop) { ticks.Add(1) },
	})
	path := filepath.Join(t.TempDir(), "s")
	if err := g.ListenUnix(path, 0o600); err != nil {
		t.Fatal(err)
	}
	nc, err := net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	c := wait(t, conns)
	on(t, c.Loop(), func() { c.SetLowPriority(lowPriority) })
	batch := func() {
		for range 5 { // enough batches to handle all pending events
			on(t, c.Loop(), func() {})
		}
	}
	serve := func(want string) {
		t.Helper()
		select {
		case s := <-got:
			if s != want {
				t.Fatalf("got %q, want %q", s, want)
			}
		case err := <-closed:
			t.Fatalf("closed before %q was served: %v", want, err)
		case <-time.After(testTimeout):
			t.Fatalf("%q is not served", want)
		}
	}

	send(t, nc, "a")
	serve("a")
	send(t, nc, "bc")
	nc.Close()
	batch()
	on(t, c.Loop(), c.Resume)
	serve("bc")
	on(t, c.Loop(), c.Resume)
	wait(t, h.ended)
	batch()
	select {
	case err := <-closed:
		t.Fatalf("closed before the handler had finished: %v", err)
	default:
	}

	const few = 500 // a loop that spins on EPOLLHUP runs thousands
	from, at := batches.Load(), ticks.Load()
	eventually(t, "some ticks", func() bool { return ticks.Load() >= at+3 })
	if n := batches.Load() - from; n > few {
		t.Errorf("%d batches while idle", n)
	}
	on(t, c.Loop(), c.CloseAfterFlush)
	wait(t, closed)
}
