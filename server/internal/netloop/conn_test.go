package netloop

import (
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestReserveGrowsLargeOutputs checks that appending small replies to a large backlog takes amortized linear time.
func TestReserveGrowsLargeOutputs(t *testing.T) {
	testenv.SkipUnderRace(t, "it copies megabytes")
	g, addr := start(t, Options{Loops: 1, NewConn: always(&funcs{data: echo})})
	nc := dial(t, addr)
	send(t, nc, "x")
	expect(t, nc, "x")
	on(t, g.Loops()[0], func() {
		g.Loops()[0].Each(func(c *Conn) {
			const total, piece = 32 << 20, 100
			moves, size := 0, cap(c.Out)
			for len(c.Out) < total {
				c.Reserve(piece)
				if cap(c.Out) != size {
					size, moves = cap(c.Out), moves+1
				}
				c.Out = append(c.Out, make([]byte, piece)...)
			}
			if moves > 50 {
				t.Errorf("the output was moved %d times", moves)
			}
			c.Out = nil
		})
	})
}
