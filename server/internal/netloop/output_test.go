package netloop

import (
	"bytes"
	"strings"
	"testing"
)

// Between requests the longest reply fits. Afterwards a connection keeps only a buffer of its output's size.
func TestWorkBuffer(t *testing.T) {
	l := new(Loop)
	var work *byte
	for _, size := range []int{0, 1, 600, MediumOutput - 1} {
		c, want := &Conn{loop: l}, []byte("earlier")
		c.Out = append(c.Out, want...)
		c.BeginReplies()
		if work == nil {
			work = &c.Out[0]
		}
		reply := bytes.Repeat([]byte("r"), max(0, size-len(want)))
		c.Out, want = append(c.Out, reply...), append(want, reply...)
		if c.FlushIfLarge(LargeOutput) || cap(c.Out)-len(c.Out) < MaxReply || &c.Out[0] != work {
			t.Errorf("after %d bytes: flushed, or only %d bytes are free, or the buffer is new", size, cap(c.Out)-len(c.Out))
		}
		if c.EndReplies(); !bytes.Equal(c.Out, want) || cap(c.Out) > max(2*len(want), minOutput) {
			t.Errorf("%d bytes of output became %d, in a buffer of %d", len(want), len(c.Out), cap(c.Out))
		}
	}
}

func TestEarlyWritesKeepHolds(t *testing.T) {
	c, nc := connected(t, &funcs{})
	long := strings.Repeat("x", LargeOutput)
	on(t, c.Loop(), func() {
		c.Hold(0)
		echo(c, []byte(long))
		if c.EndReplies(); c.Written() != 0 {
			t.Errorf("%d held bytes were written", c.Written())
		}
		c.Release(c.Produced())
	})
	expect(t, nc, long)
}

// After enough input, output for another node is written without waiting for the end of the batch.
func TestRelay(t *testing.T) {
	var link *Conn
	long := strings.Repeat("x", RelayOutput)
	g, _ := start(t, Options{Loops: 1, Relay: func(*Loop) { echo(link, []byte(long)) }})
	l, adopted := g.Loops()[0], make(chan *Conn, 1)
	near, far := pipe(t)
	l.Adopt(near, func(c *Conn) Handler { adopted <- c; return &funcs{} })
	link = wait(t, adopted)
	on(t, l, func() {
		client := &Conn{loop: l, handler: &funcs{}}
		if client.deliver(make([]byte, relayInterval-1)); link.Produced() != 0 {
			t.Error("relayed too early")
		}
		if client.deliver(make([]byte, 1)); link.Written() == 0 && !link.blocked {
			t.Error("nothing was written")
		}
	})
	expect(t, far, long)
}
