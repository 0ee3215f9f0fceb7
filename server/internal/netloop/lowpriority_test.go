//go:build linux && !front_portable

package netloop

import (
	"net"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

// TestLowPriority checks that a batch serves normal connections first and then a few low-priority ones, that none
// starves, and that the priority can be restored.
func TestLowPriority(t *testing.T) {
	const lowCount = 5 * lowPriorityPerBatch
	var all []*Conn // the loop owns all, order and batches
	var order []int // indexes of the connections served in this batch
	var batches [][]int
	index := map[*Conn]int{}
	g, addr := start(t, Options{
		Loops: 1,
		NewConn: func(c *Conn) Handler {
			index[c] = len(all)
			all = append(all, c)
			return &funcs{data: func(c *Conn, p []byte) { order = append(order, index[c]); echo(c, p) }}
		},
		BatchEnd: func(*Loop) {
			if len(order) > 0 {
				batches, order = append(batches, order), nil
			}
		},
	})
	l := g.Loops()[0]
	conns := make([]net.Conn, lowCount+1) // the last one keeps normal priority
	for i := range conns {
		conns[i] = dial(t, addr)
		eventually(t, "accepted", func() (ok bool) { on(t, l, func() { ok = len(all) == i+1 }); return ok })
	}
	talk := func() [][]int {
		on(t, l, func() { batches = nil })
		entered, unblock := make(chan struct{}), make(chan struct{})
		l.Post(func() { close(entered); <-unblock })
		wait(t, entered)
		for _, nc := range conns {
			send(t, nc, "x")
		}
		eventually(t, "all of it to arrive", func() bool { // the loop waits meanwhile
			return !slices.ContainsFunc(all, func(c *Conn) bool {
				n, err := unix.IoctlGetInt(int(c.sock.fd), unix.SIOCINQ)
				return err != nil || n == 0
			})
		})
		close(unblock)
		for _, nc := range conns {
			expect(t, nc, "x")
		}
		var seen [][]int
		on(t, l, func() { seen = batches })
		return seen
	}

	on(t, l, func() {
		for _, c := range all[:lowCount] {
			c.SetLowPriority(true)
		}
	})
	seen := talk()
	if first := seen[0]; first[0] != lowCount || len(first) > 1+lowPriorityPerBatch {
		t.Errorf("the first batch served %v, want %d first and %d others at most", first, lowCount, lowPriorityPerBatch)
	}
	on(t, l, func() {
		for _, c := range all {
			c.SetLowPriority(false)
		}
	})
	if seen := talk(); len(seen[0]) != len(conns) {
		t.Errorf("%d connections were served at once, want all %d", len(seen[0]), len(conns))
	}
}
