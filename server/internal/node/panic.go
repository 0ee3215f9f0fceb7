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

// What becomes of a request over which the node panics. What the panic has left behind may be wrong, so the process ends. The request is
// answered with an error before that: its client's node would repeat it to the keys' next owner, which would end by it, too. All others are repeated.

const errPanicked = "ERR the node that owned the key has failed over this request and stopped; the request is not repeated"

// panicked is called on the loop when something on it has panicked.
func (l *loop) panicked() {
	defer func() {
		if r := recover(); r != nil {
			l.srv.log.ErrorContext(logs.LastWords(), "the request over which this node has panicked cannot be told", "err", r)
		}
	}()
	c, by := l.own.UnderWay()
	if c == nil {
		l.panickedAlone()
		return
	}
	if c.Conn != nil {
		by = c.Conn.(*session.Session).Current()
	}
	l.srv.panickedOver(l.ev, c, by)
}

// panickedAlone logs a panic that no request has brought about: maybe an effect of a primary did.
func (l *loop) panickedAlone() {
	if effect, primary := l.copies.Applying(); effect != "" {
		l.srv.log.ErrorContext(logs.LastWords(), "this node has panicked over an effect, and stops", "effect", effect, "primary", primary)
		return
	}
	l.srv.log.ErrorContext(logs.LastWords(), "this node has panicked, and stops; no request was under way")
}

// panickedOver logs the request, and answers it if its connection can take that now. It is called on a loop, or for nil on another goroutine.
func (s *Server) panickedOver(on *netloop.Loop, c *command.Ctx, by request.ID) {
	s.log.ErrorContext(logs.LastWords(), "this node has panicked over a request, and stops", "request", c.Named())
	if by.To == nil {
		return // it was a step of a transaction, whose home has been told
	}
	out := resp.Writer{Proto: 2}
	out.Error(errPanicked)
	by = by.To.By(by.Tag)
	to, ok := by.To.(interface {
		On() *netloop.Loop
		LastWords(tag uint32, reply []byte)
	})
	if !ok {
		return
	}
	home, say := to.On(), func() { to.LastWords(by.Tag, out.B) }
	if home == on {
		say()
		return
	}
	said := make(chan struct{})
	home.Post(func() { say(); close(said) })
	select {
	case <-said:
	case <-time.After(lastWait): // it may wait for a lock that the command has
	}
}

// lastWait is how long a node that has panicked waits for the loop that is to answer.
const lastWait = 200 * time.Millisecond
