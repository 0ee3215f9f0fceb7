package netloop

import (
	"net"
	"path/filepath"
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
