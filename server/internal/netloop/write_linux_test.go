//go:build linux && !front_portable

package netloop

import (
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringcache/ringcache/internal/longcopy"
)

// TestWriteZeroCopy checks that zero-copy output stays in order, obeys the write quota, and is released once.
func TestWriteZeroCopy(t *testing.T) {
	long := strings.Repeat("0123456789", 2*maxWritePerBatch)
	var (
		conn          *Conn
		written, most atomic.Int64
		ended         atomic.Int32
	)
	_, addr := start(t, Options{
		Loops: 1,
		NewConn: always(&funcs{data: func(c *Conn, p []byte) {
			conn = c
			echo(c, p)
			c.WriteZeroCopy(&longcopy.Borrowed{Parts: [][]byte{[]byte(long[:7]), nil, []byte(long[7:])}, Release: func() { ended.Add(1) }})
			echo(c, p)
		}}),
		BatchStart: func(*Loop) {
			if conn != nil {
				most.Store(max(most.Load(), conn.Written()-written.Swap(conn.Written())))
			}
		},
	})
	nc := dial(t, addr)
	send(t, nc, "|")
	expect(t, nc, "|"+long+"|")
	if most.Load() > 2*maxWritePerBatch || ended.Load() != 1 {
		t.Errorf("%d bytes were written in one batch, and the buffer was released %d times", most.Load(), ended.Load())
	}
}

// TestLinger has a peer send a request while its last reply is still in the socket's send buffer. A closed socket would
// be reset by that, and drop the reply.
func TestLinger(t *testing.T) {
	conns, closed := make(chan *Conn, 1), make(chan error, 1)
	h := &funcs{close: func(_ *Conn, err error) { closed <- err }}
	_, addr := start(t, Options{NewConn: func(c *Conn) Handler { conns <- c; return h }})
	nc := dial(t, addr)
	c := wait(t, conns)
	l, size := c.Loop(), 0
	on(t, l, func() {
		for piece := make([]byte, 1<<10); ; { // until both socket buffers are full
			n, _ := rawSend(c.sock.fd, piece)
			if size += max(n, 0); n < len(piece) {
				break
			}
		}
		l.Linger()
		c.CloseAfterFlush()
	})
	on(t, l, func() {})
	send(t, nc, "more")
	if n, err := io.CopyN(io.Discard, nc, int64(size)); err != nil {
		t.Fatalf("got %d of %d bytes: %v", n, size, err)
	}
	eventually(t, "the connection to close", func() bool { on(t, l, l.Linger); return len(closed) == 1 })
}

// TestTryWriteFrom has another loop write until the socket is full, while input arrives. Its own loop writes the rest.
func TestTryWriteFrom(t *testing.T) {
	c, nc := connected(t, &funcs{})
	g, _ := start(t, Options{Loops: 1})
	other, piece := g.Loops()[0], strings.Repeat("0123456789", 5000)
	pieces, n := 0, len(piece)
	for ; n == len(piece); pieces++ {
		send(t, nc, "input")
		on(t, other, func() { n = c.TryWriteFrom(other, []byte(piece)) })
	}
	if pieces == 1 && n == 0 {
		t.Error("nothing was written")
	}
	on(t, c.Loop(), func() { echo(c, []byte(piece[n:]+"end")) })
	expect(t, nc, strings.Repeat(piece, pieces)+"end")
}

func TestTLSTryWriteFrom(t *testing.T) { TestTryWriteFrom(t) }
