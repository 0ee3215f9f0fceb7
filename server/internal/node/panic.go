package node

import (
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/logs"
	"github.com/ringcache/ringcache/server/resp"
)

// errPanicked is the reply to a request that caused a panic. State may be corrupt, so the process exits, but it replies
// first. Otherwise the client's node would retry the request on the next primary, and crash that too. All other
// requests are retried.

const errPanicked = "ERR the key's primary crashed while running this request; the request is not retried"

// panicked is called on the event loop's goroutine after a panic there.
func (l *loop) panicked() {
	defer func() {
		if r := recover(); r != nil {
			l.srv.log.ErrorContext(logs.FatalContext(), "cannot report the request that caused the panic", "err", r)
		}
	}()
	c, by := l.executor.Running()
	if c == nil {
		l.logPanicWithoutRequest()
		return
	}
	if c.Conn != nil {
		by = c.Conn.(*session.Session).Current()
	}
	l.srv.reportPanic(l.ev, c, by)
}

// logPanicWithoutRequest logs a panic that no request caused, naming the replicated effect being applied, if any.
func (l *loop) logPanicWithoutRequest() {
	if effect, primary := l.replicator.Applying(); effect != "" {
		l.srv.log.ErrorContext(logs.FatalContext(), "this node has panicked while applying a replicated write, and is exiting", "effect", effect, "primary", primary)
		return
	}
	l.srv.log.ErrorContext(logs.FatalContext(), "this node has panicked and is exiting; no request was running")
}

// reportPanic logs the request, and replies with errPanicked if possible. on is the calling event loop, or nil.
func (s *Server) reportPanic(on *netloop.Loop, c *command.Ctx, by request.ID) {
	s.log.ErrorContext(logs.FatalContext(), "this node has panicked while running a request, and is exiting", "request", c.Describe())
	if by.Sink == nil {
		return // a transaction step, whose coordinator has been notified
	}
	out := resp.Writer{Proto: 2}
	out.Error(errPanicked)
	by = by.Sink.Requester(by.Tag)
	to, ok := by.Sink.(interface {
		EventLoop() *netloop.Loop
		ReplyOnPanic(tag uint32, reply []byte)
	})
	if !ok {
		return
	}
	connLoop, send := to.EventLoop(), func() { to.ReplyOnPanic(by.Tag, out.B) }
	if connLoop == on {
		send()
		return
	}
	sent := make(chan struct{})
	connLoop.Post(func() { send(); close(sent) })
	select {
	case <-sent:
	case <-time.After(panicReplyTimeout): // that loop may be blocked on a latch that the command holds
	}
}

// panicReplyTimeout is how long a panicking node waits for another loop to send the error reply.
const panicReplyTimeout = 200 * time.Millisecond
