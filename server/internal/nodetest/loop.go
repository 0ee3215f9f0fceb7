package nodetest

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/node"
)

// OnLoop runs fn on an event loop, and waits for it to return.
func OnLoop(tb testing.TB, l *node.LoopComponents, fn func()) {
	tb.Helper()
	done := make(chan struct{})
	if !l.Events.Post(func() { fn(); close(done) }) {
		tb.Fatal("the loop has stopped")
	}
	select {
	case <-done:
	case <-time.After(Timeout):
		tb.Fatal("the loop is stuck")
	}
}

// OnLoops runs fn on each loop of the node in turn, and waits for it to return.
func (n *Node) OnLoops(fn func(*node.LoopComponents)) {
	for _, l := range n.Loops {
		done := make(chan struct{})
		if l.Events.PostWait(n.Context, func() { fn(l); close(done) }) {
			<-done
		}
	}
}

// OnSessions runs fn on the first loop of a node, once for each of that loop's clients.
func OnSessions(tb testing.TB, nd *Node, fn func(*session.Session)) {
	tb.Helper()
	OnLoop(tb, nd.Loops[0], func() {
		nd.Loops[0].Events.Each(func(fc *netloop.Conn) {
			if s, ok := fc.User.(*session.Session); ok {
				fn(s)
			}
		})
	})
}

// AllSettled reports whether the loop has no open write ID: every forwarded write was answered or abandoned.
func AllSettled(l *node.LoopComponents) bool {
	for _, waits := range []bool{false, true} {
		id := l.Proxy.NewID(waits)
		l.Proxy.Finish(DiscardSink{}, 0, id, nil)
		if id.Low != id.Number {
			return false
		}
	}
	return true
}

// CountOffloads returns a counter of the commands that the node offloads to a worker from now on.
func CountOffloads(nd *Node) *atomic.Int64 {
	n := new(atomic.Int64)
	nd.OnLoops(func(l *node.LoopComponents) {
		take := l.Executor.Ctx.ReserveOffload
		l.Executor.Ctx.ReserveOffload = func(bytes int64) command.Admission {
			answer := take(bytes)
			if answer == command.AdmitJob {
				n.Add(1)
			}
			return answer
		}
	})
	return n
}

// DiscardSink is a reply sink that drops its replies.
type DiscardSink struct{}

// Complete implements the reply sink.
func (DiscardSink) Complete(uint32, []byte) {}

// Gone implements the reply sink.
func (DiscardSink) Gone() bool { return false }

// Requester implements the reply sink.
func (n DiscardSink) Requester(tag uint32) request.ID { return request.ID{Sink: n, Tag: tag} }

// ReplyCollector is a reply sink for requests that a test gives directly to a loop.
type ReplyCollector struct {
	Replies chan string
	OnGone  func() // called by Gone; may be nil
}

// Complete implements the reply sink.
func (c *ReplyCollector) Complete(_ uint32, reply []byte) { c.Replies <- string(reply) }

// Requester implements the reply sink.
func (c *ReplyCollector) Requester(tag uint32) request.ID { return request.ID{Sink: c, Tag: tag} }

// Gone implements the reply sink.
func (c *ReplyCollector) Gone() bool {
	if c.OnGone != nil {
		c.OnGone()
	}
	return false
}

// NewReplyCollector returns a collector with capacity for two replies.
func NewReplyCollector() *ReplyCollector { return &ReplyCollector{Replies: make(chan string, 2)} }

// NewRequest returns a request whose reply goes to c. It must be called on the loop.
func (c *ReplyCollector) NewRequest(l *node.LoopComponents, line string) *request.Request {
	raw := []byte(Cmd(line))
	args, _ := l.Requests.Parse(raw)
	return &request.Request{Row: l.Requests.Lookup(args), Args: args, Raw: raw, Caller: command.Caller{Proto: 2}, Sink: c}
}

// Want checks the next reply.
func (c *ReplyCollector) Want(t *testing.T, want string) {
	t.Helper()
	WaitFor(t, "a reply", func() bool { return len(c.Replies) > 0 })
	if got := <-c.Replies; got != want {
		t.Fatalf("got %d bytes that begin with %.30q, want %d that begin with %.30q", len(got), got, len(want), want)
	}
}

// FillLongList creates a list so long that LRANGE writes its reply incrementally, and returns that reply.
func FillLongList(t *testing.T, nd *Node, key string) string {
	t.Helper()
	elements := make([]string, 40_000)
	for i := range elements {
		elements[i] = fmt.Sprint("e", i)
	}
	nd.Client(t).Want("RPUSH "+key+" "+strings.Join(elements, " "), ":40000|")
	return Encode(elements...)
}

// SetSlotLocked locks or unlocks the slot of a key, as a transaction does.
func SetSlotLocked(nd *Node, key string, locked bool) {
	slot := SlotOf(key)
	nd.Keyspace.LockSlot(slot)
	defer nd.Keyspace.UnlockSlot(slot)
	if locked {
		nd.Keyspace.TxnLock(slot)
	} else {
		nd.Keyspace.TxnUnlock(slot)
	}
}

// LogBuffer is a log that a test can read while a node writes it.
type LogBuffer struct {
	mu sync.Mutex // guards b
	b  bytes.Buffer
}

// Write implements io.Writer.
func (l *LogBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

// Count returns how often text occurs in the log.
func (l *LogBuffer) Count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.b.String(), text)
}
