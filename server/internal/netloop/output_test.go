package netloop

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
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

// The parts arrive whole and in order, whether the socket takes all, some or none of them at once.
func TestWriteParts(t *testing.T) {
	rnd := rand.New(rand.NewPCG(testenv.Seed(t), 0))
	c, nc := connected(t, &funcs{})
	total := 0
	for _, shape := range []struct{ parts, bytes int }{{0, 1}, {3, 10}, {4, 64 << 10}, {100, 4 << 10}, {20, 512 << 10}} {
		var want []byte
		for range 3 {
			parts := make([][]byte, shape.parts)
			for i := range parts {
				parts[i] = bytes.Repeat([]byte{byte(rnd.Int())}, rnd.IntN(shape.bytes))
				want = append(want, parts[i]...)
			}
			on(t, c.Loop(), func() {
				if total += c.WriteParts(parts); c.Produced() != int64(total) {
					t.Errorf("produced %d bytes, want %d", c.Produced(), total)
				}
				for _, p := range parts {
					clear(p)
				}
			})
		}
		expect(t, nc, string(want))
	}
}

func TestEarlyWritesKeepHolds(t *testing.T) {
	c, nc := connected(t, &funcs{})
	long := strings.Repeat("x", LargeOutput)
	on(t, c.Loop(), func() {
		c.Hold(0)
		c.WriteParts([][]byte{[]byte(long)})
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
