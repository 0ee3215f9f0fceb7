package netloop

import (
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"
)

// stayer is a handler that still has work to do for a peer that sends no more.
type stayer struct {
	funcs
	ended chan bool
}

func (h *stayer) Ended(*Conn) bool {
	h.ended <- true
	return true
}

// TestUnixPeerCloses: all that a peer has sent over a unix socket is served though it has closed that, and its connection stays until the handler is through.
// Meanwhile the loop has nothing to do.
func TestUnixPeerCloses(t *testing.T) {
	t.Run("usual", func(t *testing.T) { testUnixPeerCloses(t, false) })
	t.Run("aside", func(t *testing.T) { testUnixPeerCloses(t, true) })
}

func testUnixPeerCloses(t *testing.T, aside bool) {
	var batches, ticks atomic.Int64
	conns, got, closed := make(chan *Conn, 1), make(chan string, 1), make(chan error, 1)
	h := &stayer{ended: make(chan bool, 1)}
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
	on(t, c.Loop(), func() { c.Aside(aside) })
	batch := func() {
		for range 5 { // in which all that the system has to tell is looked at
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
		case <-time.After(patience):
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
		t.Fatalf("closed before the handler was through: %v", err)
	default:
	}

	const few = 500 // a loop that is told of the end again and again has thousands
	from, at := batches.Load(), ticks.Load()
	eventually(t, "some ticks", func() bool { return ticks.Load() >= at+3 })
	if n := batches.Load() - from; n > few {
		t.Errorf("%d batches for nothing", n)
	}
	on(t, c.Loop(), c.CloseAfterFlush)
	wait(t, closed)
}
