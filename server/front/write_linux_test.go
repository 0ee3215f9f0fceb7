//go:build linux && !front_portable

package front

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringcache/ringcache/internal/longcopy"
)

// TestLoansLeaveInTurns: what is lent leaves between what was said before and behind it, no more than a turn of it in a batch, and is given back once.
func TestLoansLeaveInTurns(t *testing.T) {
	long := strings.Repeat("0123456789", 2*writeTurn)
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
			c.Lend(&longcopy.Loan{Parts: [][]byte{[]byte(long[:7]), nil, []byte(long[7:])}, End: func() { ended.Add(1) }})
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
	if most.Load() > 2*writeTurn || ended.Load() != 1 {
		t.Errorf("%d bytes were written in one batch, and the loan has ended %d times", most.Load(), ended.Load())
	}
}
