package netloop

import (
	"strings"
	"testing"
	"time"
)

// Each of these events must flush output that would otherwise stay corked for an hour.
func TestCorkEnds(t *testing.T) {
	long := strings.Repeat("x", coalesceMaxBytes)
	for name, test := range map[string]struct {
		then func(*Conn)
		rest string
	}{
		"uncorked":       {then: func(c *Conn) { c.Cork(false) }},
		"timeout":        {then: func(c *Conn) { c.cork.until = c.loop.mono + MaxCork }},
		"much output":    {func(c *Conn) { c.Out = append(c.Out, long...); c.Dirty() }, long},
		"its end":        {then: (*Conn).CloseAfterFlush},
		"the loop's end": {then: func(c *Conn) { c.loop.stop() }},
	} {
		t.Run(name, func(t *testing.T) {
			q := newCoalesceFixture(t, 1)
			c := q.conns[0]
			on(t, q.l, func() {
				c.Cork(true)
				c.cork.until, c.Out = q.l.Mono()+time.Hour, append(c.Out, "waits,"...)
				c.Dirty()
			})
			expectNothing(t, q.peers[0])
			on(t, q.l, func() { test.then(c) })
			expect(t, q.peers[0], "waits,"+test.rest)
		})
	}
}
