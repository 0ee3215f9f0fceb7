//go:build linux && !front_portable

package netloop

import (
	"io"
	"math"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestTLSEpoll(t *testing.T) {
	testenv.SkipUnderRace(t, "TestTLS runs the same goroutines")
	testenv.CheckOnly(t, "it repeats other tests over TLS")
	repeat(t, TestPausedByAnother, TestResumedByAnother, TestBatchIO, TestWriteZeroCopy, TestLowPriority)
}

// TestTLSReadShort checks that large records are delivered in short pieces, with and without pauses, before their EOF.
func TestTLSReadShort(t *testing.T) {
	for _, pause := range []bool{false, true} {
		c, nc := connected(t, &funcs{data: func(c *Conn, p []byte) {
			if len(p) > ShortRead || c.Paused() {
				t.Errorf("got %d bytes; paused: %v", len(p), c.Paused())
			}
			if echo(c, p); pause {
				c.Pause()
				c.Loop().PostAfterRead(c.Resume)
			}
			c.Loop().nextTick, c.Loop().tickBy = math.MaxInt64/2, c.Loop().Mono()+2*testTimeout // no tick may help
		}})
		on(t, c.Loop(), func() { c.ReadShort(true); c.SetLowPriority(true) })
		want := strings.Repeat("0123456789", 4000)
		send(t, nc, want)
		expect(t, nc, want)
		send(t, nc, want[:3000])
		nc.CloseWrite()
		if got := expectEnd(t, nc); got != want[:3000] {
			t.Errorf("got %d of the last 3000 bytes", len(got))
		}
	}
}

// TestTLSOffsets checks that offsets count plaintext while the socket is full, and that the peer never gets more than
// Written. The proxy relies on that to retry requests.
func TestTLSOffsets(t *testing.T) {
	const size = 8 << 20
	c, nc := connected(t, &funcs{})
	l := c.Loop()
	on(t, l, func() { echo(c, []byte("hello")) })
	expect(t, nc, "hello")
	eventually(t, "an acknowledgement", func() bool {
		var acked int64
		on(t, l, func() { acked, _ = c.Acked() })
		return acked == 5
	})
	on(t, l, func() {
		unix.SetsockoptInt(c.FD(), unix.SOL_SOCKET, unix.SO_SNDBUF, 100_000)
		echo(c, make([]byte, size))
	})
	var written int64
	eventually(t, "a full socket", func() (full bool) {
		on(t, l, func() {
			c.blocked = false
			c.flush()
			if full = c.sock.tls.out != nil; !full {
				return
			}
			if written = c.Written() - 5; written+int64(c.Backlog()) != size || cap(c.sock.tls.out) > 2*tlsChunk {
				t.Errorf("written %d, backlog %d, ciphertext buffer %d", written, c.Backlog(), cap(c.sock.tls.out))
			}
			c.Close(nil)
		})
		return full
	})
	if got, _ := io.Copy(io.Discard, nc); got > written || got < written-tlsChunk {
		t.Errorf("the peer got %d bytes, and %d count as written", got, written)
	}
}

// TestTLSLateCloseNotify checks that a paused connection notices a close_notify that follows buffered input.
func TestTLSLateCloseNotify(t *testing.T) {
	h := &shutFuncs{funcs: funcs{data: echo}, shut: make(chan bool, 1)}
	conns := make(chan *Conn, 1)
	_, addr := start(t, Options{Loops: 1, NewConn: func(c *Conn) Handler { c.Pause(); conns <- c; return h }})
	nc := dial(t, addr)
	send(t, nc, "a")
	c := wait(t, conns)
	for i, next := range []string{"b", "c"} {
		eventually(t, "buffered input", func() (done bool) {
			on(t, c.Loop(), func() { done = len(c.sock.tls.in) > i })
			return done
		})
		send(t, nc, next)
	}
	nc.CloseWrite()
	wait(t, h.shut)
	on(t, c.Loop(), c.Resume)
	expect(t, nc, "abc")
}
