package transactions

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// These tests use a long node timeout. A transaction sends each of its slots eight keep-alives per timeout, which for
// all slots under the race detector would saturate two CPUs.

// TestManyKeysCommandsInOneTransaction checks that each KEYS returns each key once, also if a primary scans in chunks.
func TestManyKeysCommandsInOneTransaction(t *testing.T) {
	nodetest.SkipHeavy(t)
	c := nodetest.Start(t, 2, 1)[1].Client(t)
	for _, n := range []struct{ keys, times int }{{100, 100}, {40_000, 2}} {
		set, want := []string{"MSET"}, []string{}
		for i := range n.keys {
			if set = append(set, fmt.Sprint("k", i), "1"); i%10 == 7 {
				want = append(want, slices.Repeat([]string{fmt.Sprint("k", i)}, n.times)...)
			}
		}
		c.Send(nodetest.Encode(set...))
		c.WantReply("+OK|")
		reply := c.Multi(slices.Repeat([]string{"KEYS *7"}, n.times)...)
		got := slices.DeleteFunc(strings.Split(reply, "|"), func(line string) bool { return !strings.HasPrefix(line, "k") })
		slices.Sort(got)
		if slices.Sort(want); !slices.Equal(got, want) {
			t.Errorf("%d keys: found %d, want %d: %.100q", n.keys, len(got), len(want), reply)
		}
	}
}

// TestLongReplyWithScript checks that a transaction with a script refuses reads once its reply is too long, but still
// writes.
func TestLongReplyWithScript(t *testing.T) {
	c := startWithLongReply(t, 1500)[0].Client(t)
	c.Want("SET "+strings.Repeat("k", 1000)+" 1", "+OK|")
	reply := c.Multi("EVAL return(1) 0", "KEYS *", "KEYS *", "KEYS *", "INCR n")
	if !strings.HasSuffix(reply, "k|-"+command.ErrLongTransaction+"|:1|") {
		t.Errorf("the reply ends with %q", reply[max(0, len(reply)-80):])
	}
}

// TestKeysBetweenWrites checks that whole-keyspace commands in a transaction see exactly the writes before them.
func TestKeysBetweenWrites(t *testing.T) {
	nodetest.SkipHeavy(t)
	c := nodetest.Start(t, 3, 1)[1].Client(t)
	c.WantMulti("*13|*0|*0|+OK|*1|$1|a|:1|$1|a|*1|$1|a|+OK|*0|:0|+OK|:1|:0|",
		"KEYS *", "KEYS *", "SET a 1", "KEYS *", "DBSIZE", "RANDOMKEY", "KEYS a", "SELECT 1", "KEYS *", "DBSIZE", "SELECT 0", "DEL a", "DBSIZE")
	c.WantMulti("*5|:0|-ERR invalid cursor|-ERR invalid cursor|:0|*2|$1|0|*0|", "DBSIZE", "SCAN x", "SCAN x", "DBSIZE", "SCAN 0")
	c.WantMulti("*3|:0|-ERR invalid cursor|+OK|", "DBSIZE", "SCAN x", "SET a 1")
}

// TestTransactionWithInvalidNumkeys runs a transaction whose commands have no keys because numkeys is invalid.
func TestTransactionWithInvalidNumkeys(t *testing.T) {
	c := nodetest.Start(t, 2, 1)[0].Client(t)
	c.WantMulti("*2|-ERR value is not an integer or out of range|-ERR syntax error|", "ZDIFFSTORE 2 a b WITHSCORES", "ZUNIONSTORE d 9223372036854775807 a")
}

// startWithLongReply starts two nodes at which a reply counts as long from limit bytes on.
func startWithLongReply(t *testing.T, limit int) []*nodetest.Node {
	t.Helper()
	return nodetest.StartWith(t, 2, 2, 1, nodetest.DefaultSettings(), func(nodes []*nodetest.Node) {
		for _, nd := range nodes {
			nd.LongReply = limit
		}
	})
}
