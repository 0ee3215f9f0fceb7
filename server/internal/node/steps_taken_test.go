package node

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// collector keeps the replies to requests that a test gives to a loop.
type collector struct {
	replies chan string
	asked   func() // is called when the loop asks whether it has gone; may be nil
}

func newCollector() *collector { return &collector{replies: make(chan string, 2)} }

func (c *collector) Complete(_ uint32, reply []byte) { c.replies <- string(reply) }
func (c *collector) By(tag uint32) request.ID        { return request.ID{To: c, Tag: tag} }

func (c *collector) Gone() bool {
	if c.asked != nil {
		c.asked()
	}
	return false
}

// ask makes a request. It is called on the loop.
func (c *collector) ask(l *loop, line string) *request.Request {
	raw := []byte(cmd(line))
	args, _ := l.req.Parse(raw)
	return &request.Request{Row: l.req.Lookup(args), Args: args, Raw: raw, Caller: command.Caller{Proto: 2}, To: c}
}

func (c *collector) want(t *testing.T, want string) {
	t.Helper()
	waitFor(t, "a reply", func() bool { return len(c.replies) > 0 })
	if got := <-c.replies; got != want {
		t.Fatalf("got %d bytes that begin with %.30q, want %d that begin with %.30q", len(got), got, len(want), want)
	}
}

// listInSteps makes a list whose LRANGE is written in steps, and returns that reply.
func listInSteps(t *testing.T, nd *testNode, key string) string {
	t.Helper()
	elements := make([]string, 40_000)
	for i := range elements {
		elements[i] = fmt.Sprint("e", i)
	}
	nd.client(t).want("RPUSH "+key+" "+strings.Join(elements, " "), ":40000|")
	return encode(elements...)
}

// setTaken does to the slot of a key what a transaction does when it begins, or ends.
func setTaken(nd *testNode, key string, taken bool) {
	slot := slotOf(key)
	nd.ks.LockSlot(slot)
	defer nd.ks.UnlockSlot(slot)
	if taken {
		nd.ks.Take(slot)
	} else {
		nd.ks.GiveBack(slot)
	}
}

// TestReplyInStepsOutlivesTransaction: a write wants a long reply to be finished first, but a transaction has the slot just then. It ends before the next step. The
// reply must still have its beginning.
func TestReplyInStepsOutlivesTransaction(t *testing.T) {
	nd := startNodes(t, 1, 1)[0]
	l, reader, whole := nd.loops[0], newCollector(), listInSteps(t, nd, "list")
	onLoop(t, l, func() {
		l.router.Dispatch(reader.ask(l, "LRANGE list 0 -1"))
		if !l.own.HasMore() {
			t.Error("the reply is not written in steps")
			return
		}
		l.own.ReadOn()
		setTaken(nd, "list", true)
		if l.own.RunNow(newCollector().ask(l, "RPUSH list more"), slotOf("list")) != request.MustHold {
			t.Error("the write has not waited")
		}
		setTaken(nd, "list", false)
	})
	reader.want(t, whole)
}

// TestReplyInStepsKeepsItsPlace: a long read and a write of one client have been held. A transaction takes the slot when the read has begun, so both are held again. The
// read must not see the write.
func TestReplyInStepsKeepsItsPlace(t *testing.T) {
	nd := startNodes(t, 1, 1)[0]
	l, c, between, whole := nd.loops[0], newCollector(), newCollector(), listInSteps(t, nd, "list")
	between.asked = func() { setTaken(nd, "list", true) }
	onLoop(t, l, func() {
		until := l.ev.Mono() + time.Hour
		l.router.Hold(c.ask(l, "LRANGE list 0 -1"), until)
		l.router.Hold(between.ask(l, "GET other"), until)
		l.router.Hold(c.ask(l, "RPUSH list more"), until)
		l.router.RetryHeld()
		between.asked = nil
		setTaken(nd, "list", false)
		l.router.RetryHeld()
	})
	c.want(t, ":40001\r\n") // the read is whole by then, but is given at the end of the batch
	c.want(t, whole)
}
