package session_test

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/dispatch/settings"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/internal/ledger"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// exchange sends a whole pipeline, and only then reads the replies. Any goroutine may call it.
func exchange(t *testing.T, c *nodetest.Client, pipeline, want string) {
	t.Helper()
	got := make([]byte, len(want))
	err := c.Conn.SetDeadline(time.Now().Add(nodetest.Timeout))
	if err == nil {
		_, err = io.WriteString(c.Conn, pipeline)
	}
	if err == nil {
		_, err = io.ReadFull(c.Reader, got)
	}
	if err != nil || string(got) != want {
		t.Errorf("%v, after %.40q", err, got)
	}
}

func bulkOf(v string) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(v), v) }

// TestParkedAndThrottledSessionGetsItsTurn has a session with two reasons to ask the ledger, and one place in its
// queue.
func TestParkedAndThrottledSessionGetsItsTurn(t *testing.T) {
	nd, value := startSmall(t, 1, 1)[0], strings.Repeat("v", 200_000)
	l, c, sent := nd.Loops[0], nd.Client(t), 0
	exchange(t, c, nodetest.Encode("SET", "k", value), "+OK\r\n")
	for unread := 0; unread < 300_000; sent++ {
		c.SendAndWaitForRead(t, nd, nodetest.Cmd("GET k"))
		eachSession(t, nd, func(s *session.Session) { unread = s.State().Unread })
	}
	const others = 11 * mb // below the hard mark
	nodetest.OnLoop(t, l, func() { l.Requests.Memory.Add(ledger.Forwarding, others) })
	const pings = 2000
	c.Send(nodetest.Cmd("GET k") + strings.Repeat(nodetest.Cmd("PING"), pings))
	nodetest.WaitFor(t, "the command to wait", func() (parked bool) {
		eachSession(t, nd, func(*session.Session) { parked = l.Requests.Queue.Len(wait.Memory, wait.SlowClient) > 0 })
		return parked
	})
	eachSession(t, nd, func(s *session.Session) { // the grant arrives just before the tick
		s.Backdate(2 * session.StallTimeout)
		l.Requests.Memory.Add(ledger.Forwarding, -others/2)
		l.Sessions.CheckThrottled()
		l.Requests.Memory.Add(ledger.Forwarding, -others/2)
	})
	exchange(t, c, "", strings.Repeat(bulkOf(value), sent+1)+strings.Repeat("+PONG\r\n", pings))
}

// TestListOfKeysAlwaysAsks fills the ledger after the event loop has last looked, as a list on another loop does.
func TestListOfKeysAlwaysAsks(t *testing.T) {
	nd := startSmall(t, 1, 1)[0]
	l, c := nd.Loops[0], nd.Client(t)
	c.Want("SET k v", "+OK|")
	var otherLoop ledger.Loop
	eachSession(t, nd, func(s *session.Session) {
		taken := int(nd.Ledger.Stats().Hard)
		nd.Ledger.AddLoop(&otherLoop)
		otherLoop.Add(ledger.Expected, taken)
		s.DataBeforeResume(nodetest.Cmd("KEYS *"))
		if waiting := l.Requests.Queue.Len(wait.Memory); waiting != 1 {
			t.Errorf("%d commands wait for memory, want 1", waiting)
		}
		otherLoop.Add(ledger.Expected, -taken)
	})
	exchange(t, c, "", "*1\r\n"+bulkOf("k"))
}

// TestListOfKeysEndsPipeline has KEYS ask the ledger while many short replies are still pending.
func TestListOfKeysEndsPipeline(t *testing.T) {
	const depth = 20
	c, far := startSmall(t, 2, 1)[0].Client(t), nodetest.KeyOn(1, 2, "far")
	c.Want("SET "+far+" v", "+OK|")
	pipeline := strings.Repeat(nodetest.Cmd("GET "+far), depth) + nodetest.Cmd("KEYS *")
	exchange(t, c, pipeline, strings.Repeat(bulkOf("v"), depth)+"*1\r\n"+bulkOf(far))
}

// TestOverfullNodeListsItsKeys has keys that cannot be evicted, which an operator must be able to find.
func TestOverfullNodeListsItsKeys(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	c := nd.Client(t)
	c.Want(fmt.Sprint("SETRANGE k ", container*3/4, " v"), fmt.Sprint(":", container*3/4+1, "|"))
	resize(t, nd, func(s *settings.Set) { s.Memory, s.MaxMemory = container, container/4 })
	if !nd.Ledger.Stats().Overfull {
		t.Fatal("the node is not overfull")
	}
	exchange(t, c, nodetest.Cmd("PING")+nodetest.Cmd("KEYS *"), "+PONG\r\n*1\r\n"+bulkOf("k"))
}

// TestAnnouncementHoldsNobodyUp has a client announce a large value, and send nothing.
func TestAnnouncementHoldsNobodyUp(t *testing.T) {
	nd := startSmall(t, 1, 1)[0]
	silent := nd.Client(t)
	silent.Send("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$16000000\r\n")
	nodetest.WaitFor(t, "the promise", func() bool { return nd.Ledger.Stats().Bytes[ledger.Promised] > 15*mb })
	c := nd.Client(t)
	c.Want("RPUSH l"+strings.Repeat(" "+strings.Repeat("x", 1000), 200), ":200|")
	c.Send("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$16000000\r\n")
	nodetest.WaitFor(t, "an eviction", func() bool {
		eachSession(t, nd, func(s *session.Session) { s.Backdate(nd.Settings.Load().Hold) })
		return nd.Ledger.Stats().Evictions > 0
	})
	silent.WantReply(noMemory)
}

func TestMessageIsChargedOnceForAllLoops(t *testing.T) {
	nd, body := startSmall(t, 1, 4)[0], strings.Repeat("m", 7*mb)
	var wg sync.WaitGroup
	defer wg.Wait()
	for range 8 {
		c := nd.Subscriber(t, "ch")
		wg.Go(func() { exchange(t, c, "", "*3\r\n$7\r\nmessage\r\n$2\r\nch\r\n"+bulkOf(body)) })
	}
	exchange(t, nd.Client(t), nodetest.Encode("PUBLISH", "ch", body), ":8\r\n")
}

// TestSharedRepliesNeedNoMemory has a client send everything before it reads replies that exceed the spare memory.
func TestSharedRepliesNeedNoMemory(t *testing.T) {
	nodetest.SkipHeavy(t)
	const depth, writes = 40, 30
	c, value := startSmall(t, 1, 1)[0].Client(t), strings.Repeat("v", mb)
	exchange(t, c, nodetest.Encode("SET", "k", value), "+OK\r\n")
	step := nodetest.Cmd("GET k") + strings.Repeat(nodetest.Encode("SET", "p", value[:30_000]), writes)
	exchange(t, c, strings.Repeat(step, depth), strings.Repeat(bulkOf(value)+strings.Repeat("+OK\r\n", writes), depth))
}

// TestClientsThatSendAllFirstTakeTurns has pipelines that each fit, but not all together. Each also fits on top of
// what the others may take while it is slow, two thirds of the hard mark.
func TestClientsThatSendAllFirstTakeTurns(t *testing.T) {
	nodetest.SkipHeavy(t)
	const clients, depth = 10, 85
	nd, value := startSmall(t, 1, 2)[0], strings.Repeat("v", 100_000)
	pipeline, want := strings.Repeat(nodetest.Encode("ECHO", value), depth), strings.Repeat(bulkOf(value), depth)
	var wg sync.WaitGroup
	for range clients {
		c := nd.Client(t)
		wg.Go(func() { exchange(t, c, pipeline, want) })
	}
	wg.Wait()
	wantSettled(t, nd)
}
