//go:build linux && !front_portable

package netloop

import (
	"bytes"
	"io"
	"net"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestPausedByAnother checks that input already read for a connection that another handler pauses is delivered only
// after Resume, in order.
func TestPausedByAnother(t *testing.T) {
	var all, others []*Conn // the loop owns these and stop
	stop, stopped := false, make(chan struct{}, 1)
	h := &funcs{data: func(c *Conn, p []byte) {
		if !stop {
			echo(c, p)
			return
		}
		stop, others = false, nil
		for _, o := range all {
			if o != c {
				o.Pause()
				others = append(others, o)
			}
		}
		stopped <- struct{}{}
	}}
	g, addr := start(t, Options{Loops: 1, NewConn: func(c *Conn) Handler { all = append(all, c); return h }})
	l := g.Loops()[0]
	conns := []net.Conn{dial(t, addr), dial(t, addr), dial(t, addr)}
	eventually(t, "accepted", func() (ok bool) { on(t, l, func() { ok = len(all) == len(conns) }); return ok })
	for range 10 {
		// Block the loop, so that all input arrives in one batch.
		entered, unblock := make(chan struct{}), make(chan struct{})
		l.Post(func() { stop = true; close(entered); <-unblock })
		wait(t, entered)
		for _, nc := range conns {
			send(t, nc, "one")
		}
		close(unblock)
		wait(t, stopped)
		for _, nc := range conns {
			send(t, nc, "two,")
		}
		on(t, l, func() {
			for _, c := range others {
				c.Resume()
			}
		})
		heard := 0
		for _, nc := range conns {
			b := make([]byte, 4)
			if _, err := io.ReadFull(nc, b); err != nil {
				t.Fatal(err)
			}
			if string(b) != "two," {
				heard++
				expect(t, nc, "wo,")
			}
		}
		if heard != len(conns)-1 {
			t.Fatalf("%d of %d have back what they sent before the pause", heard, len(conns)-1)
		}
	}
}

// TestResumedByAnother checks that saved input precedes new input when another handler resumes the connection.
func TestResumedByAnother(t *testing.T) {
	var all []*Conn // the loop owns all and does
	var does func(c *Conn)
	h := &funcs{data: func(c *Conn, p []byte) {
		if does != nil && c == all[0] {
			for _, o := range all[1:] {
				does(o)
			}
			does = nil
		}
		echo(c, p)
	}}
	g, addr := start(t, Options{Loops: 1, NewConn: func(c *Conn) Handler { all = append(all, c); return h }})
	l := g.Loops()[0]
	var conns []net.Conn
	for n := range 3 { // sequentially, to fix the order of all
		conns = append(conns, dial(t, addr))
		eventually(t, "accepted", func() (ok bool) { on(t, l, func() { ok = len(all) == n+1 }); return ok })
	}
	sendTogether := func(text string, do func(c *Conn)) {
		entered, unblock := make(chan struct{}), make(chan struct{})
		l.Post(func() { does = do; close(entered); <-unblock })
		wait(t, entered)
		for _, nc := range conns {
			send(t, nc, text)
		}
		close(unblock)
		expect(t, conns[0], text)
	}
	for range 10 {
		sendTogether("one,", (*Conn).Pause)
		sendTogether("two,", (*Conn).Resume)
		for _, nc := range conns[1:] {
			expect(t, nc, "one,two,")
		}
	}
}

// TestBatchIO echoes messages of various sizes on many connections: with io_uring, without, and when it fails midway.
func TestBatchIO(t *testing.T) {
	for _, name := range []string{"ring", "no ring", "broken ring"} {
		t.Run(name, func(t *testing.T) {
			g, addr := start(t, Options{Loops: 1, NewConn: always(&funcs{data: echo})})
			m := &g.Loops()[0].poll.batch
			on(t, g.Loops()[0], func() {
				switch {
				case m.ring == nil:
					t.Log("this system has no io_uring")
				case name == "no ring":
					m.ring.close()
					m.ring = nil
				}
			})
			var wg sync.WaitGroup
			for i := range 100 {
				nc := dial(t, addr)
				wg.Go(func() {
					for _, size := range []int{1, 100, readSize - 1, readSize, readSize + 1, readBufferSize + readSize, 300_000} {
						if size > readSize+1 && i%10 != 0 && !testenv.Soak() {
							break // the short messages fill the batches, and a few long ones run among them
						}
						want := bytes.Repeat([]byte{byte(i), byte(size)}, size/2+1)
						go func() { _, _ = nc.Write(want) }()
						got := make([]byte, len(want))
						if _, err := io.ReadFull(nc, got); err != nil || !bytes.Equal(got, want) {
							t.Errorf("%d bytes: %v", size, err)
							return
						}
						if i == 50 && size == 100 && name == "broken ring" {
							g.Loops()[0].Post(func() {
								if m.ring != nil {
									unix.Close(m.ring.fd)
									m.ring.fd = -1
								}
							})
						}
					}
				})
			}
			wg.Wait()
		})
	}
}
