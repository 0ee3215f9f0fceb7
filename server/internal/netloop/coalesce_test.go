package netloop

import (
	"net"
	"slices"
	"strings"
	"testing"
	"time"
)

// coalesceFixture is one loop with connections and their client ends.
type coalesceFixture struct {
	t     *testing.T
	group *Group
	l     *Loop
	conns []*Conn
	peers []net.Conn
}

func newCoalesceFixture(t *testing.T, n int) *coalesceFixture {
	t.Helper()
	conns := make(chan *Conn, 1)
	g, addr := start(t, Options{Loops: 1, NewConn: func(c *Conn) Handler {
		conns <- c
		return &funcs{data: echo}
	}})
	q := &coalesceFixture{t: t, group: g, l: g.Loops()[0]}
	for range n {
		q.peers = append(q.peers, dial(t, addr))
		q.conns = append(q.conns, wait(t, conns))
	}
	return q
}

// write appends text to connections with DirtySoon, after setting the remaining coalescing delay to pause.
func (q *coalesceFixture) write(pause time.Duration, text string, to ...*Conn) {
	// On the portable transport, the end of an earlier write would flush the new output.
	eventually(q.t, "no write in flight", func() (idle bool) {
		on(q.t, q.l, func() { idle = !slices.ContainsFunc(to, func(c *Conn) bool { return c.sock.inFlight() > 0 }) })
		return idle
	})
	on(q.t, q.l, func() {
		q.l.coalescer.until = q.l.Mono() + pause
		for _, c := range to {
			c.Out = append(c.Out, text...)
			c.DirtySoon()
		}
	})
}

// TestCoalesceDelay checks that the first output is sent at once, and later output when the delay expires.
func TestCoalesceDelay(t *testing.T) {
	q := newCoalesceFixture(t, 1)
	q.write(-time.Hour, "first", q.conns...)
	on(t, q.l, func() {
		if q.l.coalescer.pending() || q.l.coalescer.until <= 0 {
			t.Errorf("after a quiet time: %+v", q.l.coalescer)
		}
	})
	expect(t, q.peers[0], "first")

	q.write(time.Hour, "second,", q.conns...)
	expectNothing(t, q.peers[0])
	q.write(TickInterval/10, "third", q.conns...)
	on(t, q.l, func() {
		if q.l.coalescer.pending() && q.l.nextEvent() > q.l.coalescer.until {
			t.Error("the loop would sleep beyond the pause")
		}
	})
	expect(t, q.peers[0], "second,third")
}

// TestCoalesceEndsEarly checks each event that flushes delayed output before the delay expires.
func TestCoalesceEndsEarly(t *testing.T) {
	long := strings.Repeat("x", coalesceMaxBytes)
	for name, test := range map[string]struct {
		conns int
		then  func(*coalesceFixture)
		rest  string
	}{
		"a reply":          {1, func(q *coalesceFixture) { send(q.t, q.peers[0], "reply") }, "reply"},
		"much output":      {1, func(q *coalesceFixture) { q.write(time.Hour, long, q.conns[0]) }, long},
		"many connections": {coalesceMaxConns, func(q *coalesceFixture) { q.write(time.Hour, "more", q.conns...) }, "more"},
		"its end":          {1, func(q *coalesceFixture) { on(q.t, q.l, q.conns[0].CloseAfterFlush) }, ""},
		"the loop's end":   {1, func(q *coalesceFixture) { q.group.Close() }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			q := newCoalesceFixture(t, test.conns)
			q.write(time.Hour, "waits,", q.conns[0])
			expectNothing(t, q.peers[0])
			test.then(q)
			expect(t, q.peers[0], "waits,"+test.rest)
		})
	}
}

// TestCoalesceClosedConn checks that closing a connection with delayed output does not affect the others.
func TestCoalesceClosedConn(t *testing.T) {
	q := newCoalesceFixture(t, 2)
	q.write(time.Hour, "one,", q.conns...)
	on(t, q.l, func() { q.conns[0].Close(nil) })
	expectEnd(t, q.peers[0])
	q.write(0, "two", q.conns...)
	expect(t, q.peers[1], "one,two")
}
