package node

import (
	"strconv"
	"strings"
	"testing"
)

// TestResetWatching resets a client that watches keys, and whose node has them.
func TestResetWatching(t *testing.T) {
	c := startNodes(t, 1, 1)[0].client(t)
	c.want("WATCH a b", "+OK|")
	c.want("RESET", "+RESET|")
	c.want("WATCH a b", "+OK|")
	c.want("MULTI", "+OK|")
	c.want("GET a", "+QUEUED|")
	c.want("RESET", "+RESET|")
	c.want("EXEC", "-ERR EXEC without MULTI|")
	c.want("GET a", "$-1|")
}

// TestWatchMany watches a key more than a client may.
func TestWatchMany(t *testing.T) {
	c := startNodes(t, 1, 1)[0].client(t)
	many := make([]string, 16385)
	for i := range many {
		many[i] = strconv.Itoa(i)
	}
	c.want("WATCH "+strings.Join(many, " "), "-ERR too many keys are watched|")
	c.want("WATCH a b", "+OK|")
	c.wantMulti("*1|+PONG|", "PING")
}

// TestUnwatchInMulti has UNWATCH queued like other commands: clients count the replies.
func TestUnwatchInMulti(t *testing.T) {
	c := startNodes(t, 1, 1)[0].client(t)
	c.want("WATCH a", "+OK|")
	c.wantMulti("*3|+OK|+OK|$1|1|", "SET a 1", "UNWATCH", "GET a")
	c.want("WATCH a", "+OK|")
	c.want("SET a 2", "+OK|")
	c.wantMulti("*-1|", "UNWATCH", "GET a")
}

// TestMultiOfFailing queues commands that will fail until they take too much memory.
func TestMultiOfFailing(t *testing.T) {
	set := testSettings
	set.QueryBuffer = 1 << 20
	c := startSome(t, 1, 1, 1, set)[0].client(t)
	c.want("MULTI", "+OK|")
	const more = 1 << 20 / 128 // than there is room for
	c.send(strings.Repeat(cmd("MSET a b c"), more))
	for range more {
		if _, err := c.tryReply(); err != nil {
			return
		}
	}
	t.Error("the client may go on")
}

// TestMultiInTurns has a transaction of so many commands without keys that others have their turn in between.
func TestMultiInTurns(t *testing.T) {
	nd := startNodes(t, 1, 1)[0]
	c, other := nd.client(t), nd.client(t)
	const n = 2000
	c.send(cmd("MULTI"), cmd("SET a 1"), strings.Repeat(cmd("PING"), n), cmd("EXEC"), cmd("GET a"))
	other.want("PING", "+PONG|")
	c.wantReply("+OK|")
	for range 1 + n {
		c.wantReply("+QUEUED|")
	}
	c.wantReply("*" + strconv.Itoa(1+n) + "|+OK|" + strings.Repeat("+PONG|", n))
	c.wantReply("$1|1|")
}
