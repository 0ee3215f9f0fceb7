package transactions

import (
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestResetWatching checks that RESET ends WATCH and MULTI.
func TestResetWatching(t *testing.T) {
	c := nodetest.Start(t, 1, 1)[0].Client(t)
	c.Want("WATCH a b", "+OK|")
	c.Want("RESET", "+RESET|")
	c.Want("WATCH a b", "+OK|")
	c.Want("MULTI", "+OK|")
	c.Want("GET a", "+QUEUED|")
	c.Want("RESET", "+RESET|")
	c.Want("EXEC", "-ERR EXEC without MULTI|")
	c.Want("GET a", "$-1|")
}

// TestWatchMany watches one key more than the limit.
func TestWatchMany(t *testing.T) {
	c := nodetest.Start(t, 1, 1)[0].Client(t)
	many := make([]string, 16385)
	for i := range many {
		many[i] = strconv.Itoa(i)
	}
	c.Want("WATCH "+strings.Join(many, " "), "-ERR too many keys are watched|")
	c.Want("WATCH a b", "+OK|")
	c.WantMulti("*1|+PONG|", "PING")
}

// TestUnwatchInMulti has UNWATCH queued like other commands: clients count the replies.
func TestUnwatchInMulti(t *testing.T) {
	c := nodetest.Start(t, 1, 1)[0].Client(t)
	c.Want("WATCH a", "+OK|")
	c.WantMulti("*3|+OK|+OK|$1|1|", "SET a 1", "UNWATCH", "GET a")
	c.Want("WATCH a", "+OK|")
	c.Want("SET a 2", "+OK|")
	c.WantMulti("*-1|", "UNWATCH", "GET a")
}

// TestFailingMultiCountsAgainstQueryBuffer checks that queued commands count against the query buffer limit even if
// they are bound to fail.
func TestFailingMultiCountsAgainstQueryBuffer(t *testing.T) {
	set := nodetest.DefaultSettings()
	set.QueryBuffer = 1 << 20
	c := nodetest.StartPartial(t, 1, 1, 1, set)[0].Client(t)
	c.Want("MULTI", "+OK|")
	const more = 1 << 20 / 128 // exceeds the limit
	c.Send(strings.Repeat(nodetest.Cmd("MSET a b c"), more))
	for range more {
		if _, err := c.TryReply(); err != nil {
			return
		}
	}
	t.Error("the client may go on")
}

// TestLongMultiYields runs a transaction with so many keyless commands that it yields to other clients.
func TestLongMultiYields(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	c, other := nd.Client(t), nd.Client(t)
	const n = 2000
	c.Send(nodetest.Cmd("MULTI"), nodetest.Cmd("SET a 1"), strings.Repeat(nodetest.Cmd("PING"), n), nodetest.Cmd("EXEC"), nodetest.Cmd("GET a"))
	other.Want("PING", "+PONG|")
	c.WantReply("+OK|")
	for range 1 + n {
		c.WantReply("+QUEUED|")
	}
	c.WantReply("*" + strconv.Itoa(1+n) + "|+OK|" + strings.Repeat("+PONG|", n))
	c.WantReply("$1|1|")
}
