package netloop

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestEcho echoes random data, written in random pieces, for many concurrent clients.
func TestEcho(t *testing.T) {
	clients, size := 2*testenv.Iterations(1000, 50), 20_000 // equally many for both loops
	var open atomic.Int64
	h := &funcs{data: echo, close: func(*Conn, error) { open.Add(-1) }}
	g, addr := start(t, Options{NewConn: func(*Conn) Handler { open.Add(1); return h }})
	seed := testenv.Seed(t)
	var wg sync.WaitGroup
	limit := make(chan struct{}, 64) // limits the active clients; the others stay connected
	conns := make([]net.Conn, clients)
	for i := range conns {
		conns[i] = dial(t, addr)
	}
	eventually(t, "all open", func() bool { return open.Load() >= int64(clients) })
	for i, nc := range conns {
		wg.Go(func() {
			limit <- struct{}{}
			defer func() { <-limit }()
			r := rand.New(rand.NewPCG(seed, uint64(i)))
			want := make([]byte, r.IntN(size))
			for k := range want {
				want[k] = byte(r.Uint32())
			}
			go func() {
				for rest := want; len(rest) > 0; {
					n := min(len(rest), 1+r.IntN(3000))
					nc.Write(rest[:n])
					rest = rest[n:]
				}
			}()
			got := make([]byte, len(want))
			if n, err := io.ReadFull(nc, got); err != nil || !bytes.Equal(got, want) {
				t.Errorf("client %d: %d of %d bytes came back, or others: %v", i, n, len(want), err)
			}
		})
	}
	wg.Wait()
	if n := open.Load(); n != int64(clients) {
		t.Errorf("%d connections open, want %d", n, clients)
	}
	for _, l := range g.Loops() {
		on(t, l, func() {
			if n := l.Conns(); n != clients/2 {
				t.Errorf("loop %d serves %d connections, want %d", l.Index, n, clients/2)
			}
		})
	}
	for _, nc := range conns {
		nc.Close()
	}
	eventually(t, "all closed", func() bool { return open.Load() == 0 })
}

// TestConnsBalanced checks that even a few connections are spread evenly over the loops.
func TestConnsBalanced(t *testing.T) {
	used := make(chan int, 8)
	_, addr := start(t, Options{Loops: 4, NewConn: func(c *Conn) Handler {
		used <- c.Loop().Index
		return &funcs{data: echo}
	}})
	seen := map[int]int{}
	for range 8 {
		dial(t, addr)
		seen[wait(t, used)]++
	}
	for i := range 4 {
		if seen[i] != 2 {
			t.Errorf("8 connections spread as %v over 4 loops, want 2 each", seen)
			break
		}
	}
}

// TestSlowReader checks that blocked output is delivered intact, and that Drained is called once.
func TestSlowReader(t *testing.T) {
	testenv.SkipUnderRace(t, "it copies tens of megabytes")
	const size = 48 << 20
	var drained atomic.Int32
	conns := make(chan *Conn, 1)
	h := &funcs{
		data: func(c *Conn, p []byte) {
			for i := range size / 4096 {
				c.Out = append(c.Out, bytes.Repeat([]byte{byte(i)}, 4096)...)
			}
			c.Dirty()
		},
		drained: func(c *Conn) {
			drained.Add(1)
			c.Out = append(c.Out, "done"...)
			c.Dirty()
		},
	}
	_, addr := start(t, Options{NewConn: func(c *Conn) Handler { conns <- c; return h }})
	nc := dial(t, addr)
	send(t, nc, "x")
	c := wait(t, conns)
	backlog := 0
	eventually(t, "a backlog", func() bool {
		on(t, c.Loop(), func() { backlog = c.Backlog() })
		return backlog > size/2
	})
	// Appending to a backlog must not disturb it.
	on(t, c.Loop(), func() { c.Out = append(c.Out, "tail"...); c.Dirty() })
	got := make([]byte, size)
	if _, err := io.ReadFull(nc, got); err != nil {
		t.Fatal(err)
	}
	for i := 0; i < size; i += 4096 {
		if got[i] != byte(i/4096) || got[i+4095] != byte(i/4096) {
			t.Fatalf("wrong byte in block %d", i/4096)
		}
	}
	expect(t, nc, "taildone")
	eventually(t, "no backlog", func() bool {
		on(t, c.Loop(), func() { backlog = c.Backlog() + len(c.Out) })
		return backlog == 0
	})
	if n := drained.Load(); n != 1 {
		t.Errorf("Drained called %d times, want once", n)
	}
}

// TestNotifyDrained checks that NotifyDrained triggers Drained even if no write blocks.
func TestNotifyDrained(t *testing.T) {
	const pieces = 100
	left := pieces
	piece := func(c *Conn) {
		if left--; left >= 0 {
			c.Out = append(c.Out, "piece"...)
			c.Dirty()
			c.NotifyDrained()
		}
	}
	h := &funcs{data: func(c *Conn, _ []byte) { piece(c) }, drained: piece}
	_, addr := start(t, Options{NewConn: always(h)})
	nc := dial(t, addr)
	send(t, nc, "x")
	expect(t, nc, strings.Repeat("piece", pieces))
}

func TestPauseResume(t *testing.T) {
	conns := make(chan *Conn, 1)
	got := make(chan string, 100)
	h := &funcs{data: func(c *Conn, p []byte) {
		got <- string(p)
		c.Pause()
		c.Resume() // cancels out
		c.Pause()
	}}
	_, addr := start(t, Options{NewConn: func(c *Conn) Handler { conns <- c; return h }})
	nc := dial(t, addr)
	c := wait(t, conns)
	for i := range 20 {
		msg := fmt.Sprint("message ", i)
		send(t, nc, msg)
		if g := wait(t, got); g != msg {
			t.Fatalf("got %q, want %q", g, msg)
		}
		send(t, nc, "more")
		// Let several batches pass; each post takes at least one.
		for range 5 {
			on(t, c.Loop(), func() {})
		}
		if len(got) > 0 {
			t.Fatal("Data called while paused")
		}
		on(t, c.Loop(), c.Resume)
		if g := wait(t, got); g != "more" {
			t.Fatalf("got %q after Resume", g)
		}
		on(t, c.Loop(), c.Resume)
	}
}

// TestPausedPeerGone checks that a disconnect is noticed while reading is paused.
func TestPausedPeerGone(t *testing.T) {
	for name, leave := range map[string]func(peer){
		"close":     func(nc peer) { nc.Close() },
		"half":      func(nc peer) { nc.CloseWrite() },
		"reset":     func(nc peer) { nc.SetLinger(0); nc.Close() },
		"unread":    func(nc peer) { nc.Write([]byte("x")); nc.SetLinger(0); nc.Close() },
		"half-data": func(nc peer) { nc.Write([]byte("rest")); nc.CloseWrite() },
	} {
		t.Run(name, func(t *testing.T) {
			if portable && (name == "unread" || name == "half-data") {
				t.Skip("noticed only when reading goes on")
			}
			conns, closed := make(chan *Conn, 1), make(chan error, 1)
			h := &funcs{data: echo, close: func(_ *Conn, err error) { closed <- err }}
			_, addr := start(t, Options{NewConn: func(c *Conn) Handler { c.Pause(); conns <- c; return h }})
			nc := dial(t, addr)
			c := wait(t, conns)
			leave(nc)
			if name == "half-data" { // the peer still reads: it must get its answer
				for range 5 {
					on(t, c.Loop(), func() {})
				}
				on(t, c.Loop(), c.Resume)
				expect(t, nc, "rest")
			}
			if err := wait(t, closed); err == nil {
				t.Error("closed without an error")
			}
		})
	}
}

func TestHalfClosedPeerGetsItsReplies(t *testing.T) {
	closed := make(chan error, 1)
	h := &funcs{data: echo, close: func(_ *Conn, err error) { closed <- err }}
	_, addr := start(t, Options{NewConn: always(h)})
	nc := dial(t, addr)
	send(t, nc, "ping")
	nc.CloseWrite()
	if got := expectEnd(t, nc); got != "ping" {
		t.Errorf("got %q", got)
	}
	if err := wait(t, closed); err != io.EOF {
		t.Errorf("Close got %v, want io.EOF", err)
	}
}

func TestCloseAfterFlush(t *testing.T) {
	closed := make(chan error, 1)
	big := bytes.Repeat([]byte("0123456789abcdef"), 1<<19)
	h := &funcs{
		data: func(c *Conn, p []byte) {
			c.Out = append(c.Out, big...)
			c.CloseAfterFlush()
			c.CloseAfterFlush()
		},
		close: func(_ *Conn, err error) { closed <- err },
	}
	_, addr := start(t, Options{NewConn: always(h)})
	nc := dial(t, addr)
	send(t, nc, "go")
	if got := expectEnd(t, nc); got != string(big) {
		t.Errorf("got %d bytes, want %d", len(got), len(big))
	}
	if err := wait(t, closed); err != nil {
		t.Errorf("Close got %v, want nil", err)
	}

	// A peer that does not read is closed after FlushTimeout.
	conns := make(chan *Conn, 1)
	h2 := &funcs{data: h.data, close: h.close}
	_, addr = start(t, Options{NewConn: func(c *Conn) Handler { conns <- c; return h2 }})
	nc = dial(t, addr)
	send(t, nc, "go")
	c := wait(t, conns)
	eventually(t, "closing", func() (yes bool) {
		on(t, c.Loop(), func() {
			if yes = c.closing; yes {
				if c.deadline < c.Loop().Mono()+FlushTimeout/2 {
					t.Error("deadline too early")
				}
			}
		})
		return yes
	})
	eventually(t, "the peer to be given up", func() bool {
		on(t, c.Loop(), func() { c.deadline = c.Loop().Mono() }) // earlier progress may extend the deadline once
		return len(closed) == 1
	})
	if err := wait(t, closed); err != ErrFlushTimeout {
		t.Errorf("Close got %v, want ErrFlushTimeout", err)
	}
}

// TestSlowReaderGetsItsLastBytes checks that progress keeps extending the deadline of CloseAfterFlush.
func TestSlowReaderGetsItsLastBytes(t *testing.T) {
	big := bytes.Repeat([]byte("x"), 16<<20)
	closed, conns := make(chan error, 1), make(chan *Conn, 1)
	h := &funcs{
		data: func(c *Conn, p []byte) {
			c.Out = append(c.Out, big...)
			c.CloseAfterFlush()
		},
		close: func(_ *Conn, err error) { closed <- err },
	}
	_, addr := start(t, Options{NewConn: func(c *Conn) Handler { conns <- c; return h }})
	nc := dial(t, addr)
	send(t, nc, "go")
	c := wait(t, conns)
	buf, got, passed := make([]byte, 1<<20), 0, 0
	for len(closed) == 0 && got < len(big) {
		n, err := io.ReadFull(nc, buf)
		if got += n; err != nil {
			break
		}
		on(t, c.Loop(), func() {
			if !c.closed && c.Backlog()+c.sock.unacked() < c.unacked {
				c.deadline = 0
				c.Loop().tick()
				passed++
			}
		})
	}
	rest, _ := io.Copy(io.Discard, nc)
	if got += int(rest); got != len(big) {
		t.Errorf("got %d bytes of %d", got, len(big))
	}
	if err := wait(t, closed); err != nil {
		t.Errorf("Close got %v, want nil", err)
	}
	if passed == 0 {
		t.Error("no deadline has passed")
	}
}

// TestRefused checks that a nil Handler closes the connection after flushing its output.
func TestRefused(t *testing.T) {
	_, addr := start(t, Options{NewConn: func(c *Conn) Handler {
		c.Out = append(c.Out, "-ERR max number of clients reached\r\n"...)
		return nil
	}})
	nc := dial(t, addr)
	if got := expectEnd(t, nc); got != "-ERR max number of clients reached\r\n" {
		t.Errorf("got %q", got)
	}
}

// TestCloseEverywhere closes a connection, and others of its loop, from every callback there is. Each must get
// exactly one Close and nothing after it.
func TestCloseEverywhere(t *testing.T) {
	boom := errors.New("boom")
	var mode atomic.Int32 // which callback closes
	var opened, closed atomic.Int64
	type state struct{ dead bool }
	use := func(t *testing.T, c *Conn) {
		if c.User.(*state).dead {
			t.Error("callback after Close")
		}
	}
	closeAll := func(l *Loop) { l.Each(func(c *Conn) { c.Close(boom); c.Close(nil); c.Dirty(); c.Pause(); c.Resume() }) }
	h := &funcs{
		data: func(c *Conn, p []byte) {
			use(t, c)
			echo(c, p)
			if mode.Load() == 0 {
				closeAll(c.Loop())
				c.Out = append(c.Out, "late"...)
				c.Dirty()
				c.CloseAfterFlush()
			}
			if mode.Load() == 1 {
				c.Loop().Post(func() { closeAll(c.Loop()) })
			}
		},
		close: func(c *Conn, err error) {
			use(t, c)
			c.User.(*state).dead = true
			closed.Add(1)
			c.Loop().Each(func(o *Conn) { o.Out = append(o.Out, "bye"...); o.Dirty() })
			if mode.Load() == 4 {
				closeAll(c.Loop())
			}
			if c.LocalAddr() == "" {
				t.Error("no local address inside Close")
			}
		},
	}
	g, addr := start(t, Options{
		NewConn: func(c *Conn) Handler {
			opened.Add(1)
			c.User = &state{}
			if mode.Load() == 5 {
				c.Close(boom)
			}
			return h
		},
		BatchStart: func(l *Loop) {
			if mode.Load() == 2 {
				closeAll(l)
			}
		},
		BatchEnd: func(l *Loop) {
			if mode.Load() == 3 {
				closeAll(l)
			}
		},
		Tick: func(l *Loop) {
			if mode.Load() == 6 {
				closeAll(l)
			}
		},
	})
	rounds := int64(testenv.Iterations(5, 1))
	round := int64(0) // of mode 4
	for m := range int32(7) {
		mode.Store(m)
		for range rounds {
			eventually(t, "idle loops", func() bool { return g.loops[0].load.Load() == 0 && g.loops[1].load.Load() == 0 })
			conns := make([]peer, 20)
			for i := range conns {
				conns[i] = dial(t, addr)
				conns[i].Write([]byte("hello"))
				if m == 4 && i < 2 { // handshakes may finish in any order
					eventually(t, "served", func() bool { return opened.Load() == (4*rounds+round)*20+int64(i)+1 })
				}
			}
			if m == 4 {
				round++
				eventually(t, "all served", func() bool { return opened.Load() == (4*rounds+round)*20 })
				conns[0].Close()
				conns[1].Close() // one per loop, as both loops were idle
			}
			for i, nc := range conns {
				if m == 4 && i < 2 {
					continue
				}
				expectEnd(t, nc)
			}
		}
	}
	eventually(t, "each opened connection closed once", func() bool { return opened.Load() == closed.Load() })
	if opened.Load() != 7*rounds*20 {
		t.Errorf("%d opened", opened.Load())
	}
}

// TestReuse checks that a connection's bytes never reach a later connection that reuses its descriptor.
func TestReuse(t *testing.T) {
	rng := testenv.Rand(t)
	var wrong atomic.Int64
	h := &funcs{data: func(c *Conn, p []byte) {
		if c.User == nil {
			c.User = string(p)
		}
		for i := 0; i+8 <= len(p); i += 8 {
			if string(p[i:i+8]) != c.User.(string)[:8] {
				wrong.Add(1)
			}
		}
		echo(c, p)
		if rng.IntN(3) == 0 {
			c.Close(nil)
		}
	}}
	_, addr := start(t, Options{NewConn: always(h)})
	var wg sync.WaitGroup
	for w := range 8 {
		wg.Go(func() {
			for i := range testenv.Iterations(200, 60) {
				nc, err := net.Dial("tcp", addr)
				if err != nil {
					t.Error(err)
					return
				}
				nc.SetDeadline(time.Now().Add(testTimeout))
				msg := fmt.Sprintf("%02d-%05d", w, i)
				buf := make([]byte, 8)
				for range 4 {
					nc.Write([]byte(msg))
					if n, err := io.ReadFull(nc, buf); err != nil {
						break
					} else if string(buf[:n]) != msg {
						t.Errorf("client %s got %q", msg, buf[:n])
					}
				}
				nc.Close()
			}
		})
	}
	wg.Wait()
	if wrong.Load() > 0 {
		t.Errorf("%d messages reached the wrong connection", wrong.Load())
	}
}

// TestNotifyDrainedSlowPeer checks that Drained is not called while a backlog remains.
func TestNotifyDrainedSlowPeer(t *testing.T) {
	testenv.SkipUnderRace(t, "it copies tens of megabytes")
	const size = 16 << 20
	pieces := max(2, testenv.Iterations(20, 4))
	var early atomic.Int64
	left := pieces
	piece := func(c *Conn) {
		if c.Backlog() > 0 {
			early.Add(1)
			return // like a real handler, wait for the next call
		}
		if left--; left >= 0 {
			c.Out = append(c.Out, make([]byte, size)...)
			c.Dirty()
			c.NotifyDrained()
		}
	}
	h := &funcs{data: func(c *Conn, _ []byte) { piece(c) }, drained: piece}
	_, addr := start(t, Options{NewConn: always(h)})
	nc := dial(t, addr)
	send(t, nc, "x")
	if n, err := io.CopyN(io.Discard, nc, int64(pieces)*size); err != nil {
		t.Errorf("%d bytes came: %v", n, err)
	}
	if n := early.Load(); n > 0 {
		t.Errorf("Drained was called %d times before all was written", n)
	}
}
