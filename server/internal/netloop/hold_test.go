package netloop

import (
	"math/rand/v2"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestHold checks that output is written exactly up to the held offset, and continues after Release.
func TestHold(t *testing.T) {
	conns := make(chan *Conn, 1)
	g, addr := start(t, Options{Loops: 1, NewConn: func(c *Conn) Handler {
		conns <- c
		return &funcs{}
	}})
	nc := dial(t, addr)
	c, l := wait(t, conns), g.Loops()[0]
	say := func(text string, held bool) (end int64) {
		on(t, l, func() {
			if held {
				c.Hold(c.Produced())
			}
			c.Out = append(c.Out, text...)
			c.Dirty()
			end = c.Produced()
		})
		return end
	}
	say("free,", false)
	expect(t, nc, "free,")
	first := say("one,", true)
	say("behind,", false)
	second := say("two,", true)
	expectNothing(t, nc)
	on(t, l, func() { c.Release(first) })
	expect(t, nc, "one,")
	expectNothing(t, nc)
	on(t, l, func() { c.Release(second) })
	expect(t, nc, "behind,two,")
	last := say("end", true)
	on(t, l, c.CloseAfterFlush)
	on(t, l, func() {
		c.deadline = 0 // held output must not time out
		l.tick()
	})
	expectNothing(t, nc)
	on(t, l, func() { c.Release(last) })
	expect(t, nc, "end")
	if rest := expectEnd(t, nc); rest != "" {
		t.Errorf("%q came after the end", rest)
	}
}

// expectNothing fails if any output arrives within 30 ms.
func expectNothing(t *testing.T, nc net.Conn) {
	t.Helper()
	nc.SetReadDeadline(time.Now().Add(30 * time.Millisecond))
	defer nc.SetReadDeadline(time.Now().Add(testTimeout))
	var b [1]byte
	if n, _ := nc.Read(b[:]); n > 0 {
		t.Fatalf("%q was written though it is held", b[0])
	}
}

// TestHoldAtRandom holds and releases output at random offsets, with a slow reader.
func TestHoldAtRandom(t *testing.T) {
	seed := testenv.Seed(t)
	rnd := rand.New(rand.NewPCG(seed, 0))
	conns := make(chan *Conn, 1)
	g, addr := start(t, Options{Loops: 1, NewConn: func(c *Conn) Handler {
		conns <- c
		return &funcs{}
	}})
	nc := dial(t, addr)
	c, l := wait(t, conns), g.Loops()[0]
	steps := 2000
	if !testenv.Soak() {
		steps = 300
	}
	var want strings.Builder
	for range steps {
		n, hold, release, ease := rnd.IntN(300), rnd.IntN(2) == 0, rnd.IntN(4) == 0, rnd.IntN(8) == 0
		if rnd.IntN(50) == 0 {
			n = 500_000
		}
		part := strings.Repeat(string('a'+rune(rnd.IntN(26))), n)
		want.WriteString(part)
		on(t, l, func() {
			if hold {
				c.Hold(c.Produced())
			}
			c.Reserve(len(part))
			c.Out = append(c.Out, part...)
			c.Dirty()
			if release && c.held {
				c.Release(c.heldFrom + rnd.Int64N(c.Produced()-c.heldFrom+1))
			}
			if ease {
				c.FlushIfLarge(LargeOutput)
			}
		})
		if rnd.IntN(10) == 0 {
			on(t, l, func() { c.Release(c.Produced()) })
			expect(t, nc, want.String())
			want.Reset()
		}
	}
	on(t, l, func() { c.Release(c.Produced()) })
	expect(t, nc, want.String())
}

// TestHeldZeroCopySlowReader combines a full socket, a zero-copy value, and holds inside and after that value.
func TestHeldZeroCopySlowReader(t *testing.T) {
	c, nc := connected(t, &funcs{})
	l, released := c.Loop(), 0
	first, value := strings.Repeat("abcdefg", 1<<20), strings.Repeat("0123456789", 1<<20)
	all := first + value + "last"
	on(t, l, func() { echo(c, []byte(first)) })
	on(t, l, func() {
		c.Hold(c.Produced())
		buf := []byte(value)
		c.WriteZeroCopy(&longcopy.Borrowed{Parts: [][]byte{buf[:5], buf[5:]}, Release: func() { clear(buf); released++ }})
		echo(c, []byte("last"))
	})
	from := 0
	for _, upTo := range []int{len(first), len(first) + len(value) - 12345, len(all) - 1, len(all)} {
		on(t, l, func() { c.Release(int64(upTo)) })
		expect(t, nc, all[from:upTo])
		on(t, l, func() {
			if c.Written() != int64(upTo) {
				t.Errorf("Written is %d after a release up to %d", c.Written(), upTo)
			}
		})
		expectNothing(t, nc)
		from = upTo
	}
	if released != 1 {
		t.Errorf("the value was released %d times", released)
	}
}

func TestWriteOnPanic(t *testing.T) {
	for held, want := range map[bool]string{false: "reply,panic", true: ""} {
		c, nc := connected(t, &funcs{})
		on(t, c.Loop(), func() {
			if c.Out = append(c.Out, "reply,"...); held {
				c.Hold(0)
			}
			c.WriteOnPanic([]byte("panic"))
			c.Close(nil)
		})
		if got := expectEnd(t, nc); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
