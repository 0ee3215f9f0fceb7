package session_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/ledger"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

const noMemoryForReply = "-" + request.ErrNoMemoryForReply + "|"

// wantLong checks a reply that is too long to print.
func wantLong(t *testing.T, c *nodetest.Client, line, want string) {
	t.Helper()
	if got := c.Do(line); got != want {
		t.Errorf("%.40s: got %d bytes %.70q, want %d bytes %.70q", line, len(got), got, len(want), want)
	}
}

// TestReadBeyondFreeMemory has a key of 13 MB, which leaves 9 MB.
func TestReadBeyondFreeMemory(t *testing.T) {
	const total = 13 * mb
	for name, tc := range map[string]struct {
		elements int
		add      func(element string) []string
		reads    []string
	}{
		"inline list": {
			100, func(e string) []string { return []string{"RPUSH", "k", e} },
			[]string{"LRANGE k 0 -1", "DUMP k", "SORT k ALPHA"},
		},
		"incremental list": {
			command.OffloadThreshold, func(e string) []string { return []string{"RPUSH", "k", e} },
			[]string{"LRANGE k 0 -1", "SORT_RO k ALPHA"},
		},
		"hash": {
			100, func(e string) []string { return []string{"HSET", "k", e[:8], e} },
			[]string{"HGETALL k", "HSCAN k 0 COUNT 1000", "HRANDFIELD k -100 WITHVALUES"},
		},
		"set": {
			command.OffloadThreshold, func(e string) []string { return []string{"SADD", "k", e} },
			[]string{"SMEMBERS k", "SUNION k other"},
		},
		"stream": {
			100, func(e string) []string { return []string{"XADD", "k", "*", "f", e} },
			[]string{"XRANGE k - +", "XREAD STREAMS k 0"},
		},
		"keys": {1000, func(e string) []string { return []string{"SET", e, "v"} }, []string{"KEYS *"}},
	} {
		t.Run(name, func(t *testing.T) {
			nd := startSmall(t, 1, 1)[0]
			c, padding := nd.Client(t), strings.Repeat("x", total/tc.elements-8)
			for i, batch := 0, tc.elements/100; i < tc.elements; i += batch {
				for j := range batch {
					c.Send(nodetest.Encode(tc.add(fmt.Sprintf("%08d%s", i+j, padding))...))
				}
				for range batch {
					c.Reply()
				}
			}
			nodetest.WaitFor(t, "the ledger to see the keys", func() bool {
				nodetest.OnLoop(t, nd.Loops[0], nd.Ledger.Resample)
				return nd.Ledger.Headroom() < total
			})
			for _, read := range tc.reads {
				wantLong(t, c, read, noMemoryForReply)
			}
			wantSettled(t, nd)
		})
	}
}

// TestRepliesAroundFreeMemory names a value many times, so that the keys leave nearly all of the 22 MB.
func TestRepliesAroundFreeMemory(t *testing.T) {
	value := strings.Repeat("0123456789", 50_000)
	bulk := fmt.Sprintf("$%d|%s|", len(value), value)
	near, far := nodetest.KeyOn(0, 2, "near"), nodetest.KeyOn(1, 2, "far")
	for name, tc := range map[string]struct {
		keys             string
		fitting, tooMany int
	}{
		"local":     {" " + near + " " + near, 18, 25},
		"forwarded": {" " + far + " " + far, 12, 25},
		"split":     {" " + near + " " + far, 5, 13},
	} {
		t.Run(name, func(t *testing.T) {
			c := startSmall(t, 2, 1)[0].Client(t)
			c.Send(nodetest.Encode("MSET", near, value, far, value))
			c.WantReply("+OK|")
			// The second reply fits only if the first has released its claim.
			wantLong(t, c, "MGET"+strings.Repeat(tc.keys, tc.tooMany), noMemoryForReply)
			wantLong(t, c, "MGET"+strings.Repeat(tc.keys, tc.fitting), fmt.Sprintf("*%d|%s", 2*tc.fitting, strings.Repeat(bulk, 2*tc.fitting)))
		})
	}
}

func TestLongMgetBeyondFreeMemory(t *testing.T) {
	c := startSmall(t, 1, 1)[0].Client(t)
	c.Want("SETRANGE k 1499 x", ":1500|")
	wantLong(t, c, "MGET"+strings.Repeat(" k", command.OffloadThreshold+1), noMemoryForReply)
}

func TestTransactionWritesBehindRefusedRead(t *testing.T) {
	c, value := startSmall(t, 1, 1)[0].Client(t), strings.Repeat("0123456789", 50_000)
	c.Send(nodetest.Encode("SET", "k", value))
	c.WantReply("+OK|")
	bulk := fmt.Sprintf("$%d|%s|", len(value), value)
	read := "MGET" + strings.Repeat(" k", 24)
	got := c.Multi("INCR n", read, read, "INCR n", "GETDEL k")
	if want := "*5|:1|*24|" + strings.Repeat(bulk, 24) + noMemoryForReply + ":2|" + bulk; got != want {
		t.Errorf("got %d bytes %.70q, want %d bytes", len(got), got, len(want))
	}
}

func TestScriptReadBeyondFreeMemory(t *testing.T) {
	c := startSmall(t, 1, 1)[0].Client(t)
	c.Want("SETRANGE k 499999 x", ":500000|")
	c.Send(nodetest.Encode("EVAL", "return redis.pcall('MGET'"+strings.Repeat(", KEYS[1]", 30)+")", "1", "k"))
	if got := c.Reply(); got != noMemoryForReply {
		t.Errorf("got %.70q", got)
	}
}

// TestLongReadWaitsAboveHardMark forwards the read, because the link has usually read such requests before it pauses.
func TestLongReadWaitsAboveHardMark(t *testing.T) {
	const others = 18 * mb
	nodes, key := startSmall(t, 2, 1), nodetest.KeyOn(1, 2, "far")
	c, primary := nodes[0].Client(t), nodes[1].Loops[0]
	c.Want("RPUSH "+key+strings.Repeat(" e", command.OffloadThreshold), fmt.Sprintf(":%d|", command.OffloadThreshold))
	var postponed atomic.Bool
	nodetest.OnLoop(t, primary, func() {
		admit := primary.Executor.Ctx.ReserveOffload
		primary.Executor.Ctx.ReserveOffload = func(bytes int64) command.Admission {
			primary.Executor.Ctx.ReserveOffload = admit
			primary.Requests.Memory.Add(ledger.Forwarding, others)
			defer primary.Requests.Memory.Add(ledger.Forwarding, -others)
			answer := admit(bytes)
			postponed.Store(answer == command.AdmitLater)
			return answer
		}
	})
	wantLong(t, c, "LRANGE "+key+" 0 -1", fmt.Sprintf("*%d|%s", command.OffloadThreshold, strings.Repeat("$1|e|", command.OffloadThreshold)))
	if !postponed.Load() {
		t.Error("the read has started above the hard mark")
	}
}
