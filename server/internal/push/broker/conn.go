package broker

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/netloop"
)

// maxBacklog is the number of unwritten bytes at which a connection stops taking frames from its outbox, and the size
// of the pieces of a longer frame. It bounds the time that a batch spends writing. It must exceed the size of a
// subscription, so that no acknowledgement lands inside one.
const maxBacklog = 256 << 10

// conn is a connection to another broker. An event loop reads and writes it. The goroutine that has made the handshake
// sleeps in serve, and only does the work that is too slow for a loop.
type conn struct {
	loop    *Loop                   // nil if goroutines serve the connection, because its loop was stalled
	ctx     context.Context         // ends with the connection
	close   context.CancelCauseFunc // never blocks; any goroutine may call it
	jobs    chan func() error       // holds at most one, because reading pauses until it is done
	due     atomic.Bool             // there may be new output
	receive func(p []byte) error    // handles input, on the loop

	dueTicks   atomic.Int32  // ticks for which due has been set
	wakeWriter chan struct{} // replaces due if there is no loop

	receiving sync.Mutex // held during receive, so that no call outlasts serve
	in        framer     // belongs to receive, or to the job that it has offloaded

	out *outbox // its mutex guards the next two fields
	at  uint64  // next offset of out to write
	ack uint64  // stream offset to acknowledge ahead of the queued frames; 0 if none

	sock    *netloop.Conn // loop only, except while drained
	drained atomic.Bool   // sock is open and has no backlog, so other loops may write; cleared under the mutex of out
}

// ServeConns makes the loop serve a share of the connections to other nodes. Each loop must do so before
// [Broker.Start] or [Broker.Accept]. onInput is called on each read, so that its time is not charged to a command.
func (l *Loop) ServeConns(ev *netloop.Loop, onInput func()) {
	l.ev, l.onInput = ev, onInput
	l.broker.connLoops = append(l.broker.connLoops, l)
}

// newConn returns a connection that is not attached to an outbox yet. It waits up to probeTimeout for the loop. The
// caller must close the connection.
func (b *Broker) newConn(ctx context.Context, peer ring.NodeID) *conn {
	index := uint(b.opt.Map().IndexOf(peer)) % uint(len(b.connLoops))
	c := &conn{loop: b.connLoops[index], jobs: make(chan func() error, 1)}
	if !c.loop.responds(ctx) {
		c.loop, c.wakeWriter = nil, make(chan struct{}, 1)
	}
	c.ctx, c.close = context.WithCancelCause(ctx)
	return c
}

// serve hands nc to the loop, runs offloaded jobs until the connection ends, and returns the reason. It does not wait
// for the loop to close the socket, so the clients of other loops learn of a lost stream even if that loop hangs.
func (c *conn) serve(nc net.Conn, receive func(p []byte) error) error {
	if c.receive = receive; c.loop == nil {
		return c.serveWithoutLoop(nc)
	}
	h := &handover{Conn: nc, released: func() { c.close(net.ErrClosed) }}
	c.loop.ev.Adopt(h, c.opened)
	for c.ctx.Err() == nil {
		select {
		case job := <-c.jobs:
			c.run(job)
		case <-c.ctx.Done():
		}
	}
	h.abort(net.ErrClosed)
	c.receiving.Lock()
	pending := len(c.jobs) > 0
	c.receiving.Unlock()
	if pending {
		c.run(<-c.jobs)
	}
	return context.Cause(c.ctx)
}

// handover is a [netloop.Revocable] that lets serve close an adopted socket, and notice a failed adoption.
type handover struct {
	net.Conn
	abort    func(error)
	released func()
}

func (h *handover) Handover(abort func(error)) (net.Conn, func()) {
	h.abort = abort
	guarded, ok := h.Conn.(netloop.Revocable)
	if !ok {
		return h.Conn, h.released
	}
	inner, release := guarded.Handover(abort)
	return inner, func() {
		release()
		h.released()
	}
}

// offload pauses reading until serve has run job. Only receive may call it, as its last action.
func (c *conn) offload(job func() error) {
	if c.loop == nil {
		if err := job(); err != nil {
			c.close(err)
		}
		return
	}
	c.sock.Pause()
	c.jobs <- job
}

func (c *conn) run(job func() error) {
	if err := job(); err != nil {
		c.close(err)
	}
	c.loop.ev.PostWait(c.ctx, c.sock.Resume)
}

func (c *conn) opened(sock *netloop.Conn) netloop.Handler {
	c.sock = sock
	c.loop.conns = append(c.loop.conns, c)
	c.flush()
	return c
}

// Data implements [netloop.Handler].
func (c *conn) Data(_ *netloop.Conn, p []byte) {
	if c.loop.onInput(); c.sock.Backlog() == 0 {
		c.drained.Store(true) // events are acknowledged, so input follows their write
	}
	c.receiving.Lock()
	defer c.receiving.Unlock()
	if c.ctx.Err() != nil {
		return
	}
	if err := c.receive(p); err != nil {
		c.close(err)
	}
}

// Drained implements [netloop.Handler].
func (c *conn) Drained(*netloop.Conn) { c.flush() }

// Close implements [netloop.Handler].
func (c *conn) Close(*netloop.Conn, error) {
	c.out.Lock()
	c.drained.Store(false)
	c.out.Unlock()
	c.loop.conns = slices.DeleteFunc(c.loop.conns, func(other *conn) bool { return other == c })
}

// requestFlush makes the loop's next Work call flush. It is safe for concurrent use. from is the loop whose Work is
// calling, which needs no wake-up, or nil.
func (c *conn) requestFlush(from *Loop) {
	if c.loop == nil {
		select {
		case c.wakeWriter <- struct{}{}:
		default:
		}
		return
	}
	if c.due.Load() || c.due.Swap(true) {
		return
	}
	if c.loop.flushDue.Store(true); c.loop != from {
		c.loop.wake()
	}
}

// flushConns flushes the connections that have requested it.
func (l *Loop) flushConns() {
	l.flushDue.Store(false)
	for _, c := range l.conns {
		if c.due.Load() {
			c.flush()
		}
	}
}

// flush moves output to the socket, which the loop writes at the end of the batch.
func (c *conn) flush() {
	c.due.Store(false)
	c.dueTicks.Store(0)
	for more := true; more && !c.sock.Closed(); {
		if c.sock.Backlog() >= maxBacklog {
			c.sock.NotifyDrained()
			return
		}
		var ack uint64
		var p []byte
		if ack, p, more = c.out.take(c); ack > 0 {
			c.sock.Reserve(headBytes + stampBytes)
			c.sock.Out = controlFrame(frameAck, ack, 0).appendTo(c.sock.Out)
		}
		if len(p) > maxChunk {
			c.sock.WriteZeroCopy(&longcopy.Borrowed{Parts: [][]byte{p}, Release: func() {}})
		} else {
			c.sock.Reserve(len(p))
			c.sock.Out = append(c.sock.Out, p...)
		}
		c.sock.Dirty()
	}
}
