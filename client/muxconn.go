package client

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

const (
	maxUnsent   = 1024     // calls queued for writing; further callers block
	maxPending  = 1024     // calls awaiting replies
	writeBuffer = 32 << 10 // bytes written at a time

	idlePing = 15 * time.Second // maximum interval between pings, which also read the server's clock
)

// trackNext requests an invalidation for the key that the next command reads.
var trackNext = []string{"CLIENT", "CACHING", "YES"}

// call is one attempt of a request on one connection.
type call struct {
	commands [][]string
	track    bool                  // send trackNext before commands, and omit its reply from replies
	onReply  func(*muxConn, *call) // optional; runs on the reader goroutine, before the next message is read
	claimed  atomic.Bool           // set by the writer, or by a caller that cancels first
	done     chan struct{}         // closed when the following fields are set

	sent    time.Duration // uptime just before the write
	tracked bool          // the server accepted trackNext
	replies []Value
	err     error // set if a reply was malformed or too large
}

// muxConn pipelines the calls of many goroutines over one connection, using a writer, a reader and a watchdog
// goroutine. It is not reused after a failure.
type muxConn struct {
	cache  *Cache
	node   node
	nc     net.Conn
	tracks bool // whether to enable CLIENT TRACKING

	unsent  chan *call
	pending chan *call

	inFlight    atomic.Int32 // calls claimed by the writer that have no reply yet
	progress    atomic.Int64 // uptime of the last I/O progress, for the watchdog
	confirmedAt atomic.Int64 // send time (uptime) of the latest call that got a reply
	tracking    atomic.Bool  // the server accepted CLIENT TRACKING; older versions do not
	clockOffset atomic.Int64 // added to uptime in ms, gives the node's Unix time in ms

	alive context.Context // canceled with the reason when the connection ends
	end   context.CancelCauseFunc
	ended atomic.Bool
}

// dial connects to a node and logs in.
func (c *Cache) dial(ctx context.Context, n node) (*Conn, error) {
	conn, err := Dial(ctx, n.addr, Options{User: c.opt.User, Password: c.opt.Password, TLSConfig: c.opt.TLSConfig, Proto: 3, MaxReply: c.opt.MaxReply})
	if err != nil || n.id == "" {
		return conn, err
	}
	id, err := conn.cluster(ctx, "MYID")
	if err == nil && id.Str != n.id {
		err = errors.New("the node at this address has an unexpected ID")
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// openMuxConn connects to n and starts the connection's goroutines.
func (c *Cache) openMuxConn(n node, tracks bool) (*muxConn, error) {
	ctx, cancel := context.WithTimeout(c.lifetime, c.opt.Timeout)
	defer cancel()
	conn, err := c.dial(ctx, n)
	if err != nil {
		return nil, err
	}
	l := &muxConn{cache: c, node: n, nc: conn.nc, tracks: tracks, unsent: make(chan *call, maxUnsent), pending: make(chan *call, maxPending)}
	if err := l.prepare(ctx, conn); err != nil {
		_ = conn.Close()
		return nil, err
	}
	l.alive, l.end = context.WithCancelCause(c.lifetime)
	if !c.goroutines.start(func() { l.run(conn) }) {
		_ = conn.Close()
		return nil, ErrClosed
	}
	return l, nil
}

// prepare selects the database, reads the clock and turns tracking on.
func (m *muxConn) prepare(ctx context.Context, conn *Conn) error {
	if err := conn.selectDB(ctx, m.cache.opt.DB); err != nil {
		return err
	}
	k := m.ping()
	k.sent = uptime()
	var err error
	if k.replies, err = conn.Pipeline(ctx, k.commands...); err != nil {
		return err
	}
	if _, err := parseTime(k.replies[0]); err != nil {
		return err
	}
	k.onReply(m, k)
	m.confirmedAt.Store(int64(k.sent))
	return m.nc.SetDeadline(time.Time{}) // clear a deadline that a late cancellation may have set
}

// ping returns a call that reads the server's clock, and enables tracking if that has not succeeded yet.
func (m *muxConn) ping() *call {
	k := &call{commands: [][]string{{"TIME"}}, done: make(chan struct{})}
	if m.tracks && !m.tracking.Load() {
		// Without OPTIN, the cluster would also track all keys of each script.
		k.commands = append(k.commands, []string{"CLIENT", "TRACKING", "ON", "OPTIN"})
	}
	k.onReply = func(l *muxConn, k *call) {
		if ms, err := parseTime(k.replies[0]); err == nil {
			l.clockOffset.Store(ms - k.sent.Milliseconds())
		}
		if len(k.replies) > 1 && k.replies[1].Err() == nil {
			l.tracking.Store(true)
		}
	}
	return k
}

// readClock refreshes clockOffset.
func (m *muxConn) readClock(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, m.cache.opt.Timeout)
	defer cancel()
	_, _ = m.roundTrip(ctx, m.ping()) // on failure, the next connection reads the clock anyway
}

// parseTime converts a TIME reply to Unix milliseconds.
func parseTime(v Value) (int64, error) {
	const latest = 1 << 40 // largest accepted Unix time, in seconds; keeps deadline arithmetic from overflowing
	if len(v.Elems) != 2 {
		return 0, v.unexpected("a time")
	}
	s, err1 := v.Elems[0].Int64()
	us, err2 := v.Elems[1].Int64()
	if err1 != nil || err2 != nil || s < 0 || s > latest || us < 0 || us >= 1e6 {
		return 0, v.unexpected("a time")
	}
	return s*1000 + us/1000, nil
}

// trusted reports whether values read on this connection may still be served. A reply proves that all invalidations
// from before its request have arrived, so the timeout counts from when the request was sent.
func (m *muxConn) trusted(now time.Duration) bool {
	return now-time.Duration(m.confirmedAt.Load()) < m.cache.opt.Timeout && !m.ended.Load()
}

// fail ends the connection. Only the first reason is kept.
func (m *muxConn) fail(why error) {
	if !m.ended.Swap(true) {
		m.cache.nodes.markFailed(m.node.addr)
		m.end(fmt.Errorf("connection to %s: %w", m.node.addr, why))
	}
}

// roundTrip sends k and waits for its replies. On error, sent reports whether the server may have received it.
func (m *muxConn) roundTrip(ctx context.Context, k *call) (sent bool, err error) {
	select {
	case m.unsent <- k:
	case <-m.alive.Done():
		return false, context.Cause(m.alive)
	case <-ctx.Done():
		return false, ctx.Err()
	}
	select {
	case <-k.done:
	case <-m.alive.Done():
		err = context.Cause(m.alive)
	case <-ctx.Done():
		err = ctx.Err()
	}
	select {
	case <-k.done: // prefer a reply to a concurrent error
		return true, k.err
	default:
		return k.claimed.Swap(true), err
	}
}

func (m *muxConn) run(conn *Conn) {
	var parts sync.WaitGroup
	parts.Go(func() { m.fail(m.write()) })
	parts.Go(func() { m.fail(m.read(conn)) })
	parts.Go(func() { m.fail(m.watchdog()) })
	<-m.alive.Done()
	if tcp, ok := conn.socket.(*net.TCPConn); ok && m.inFlight.Load() > 0 {
		_ = tcp.SetLinger(0) // stop the kernel from delivering abandoned requests
	}
	_ = conn.socket.Close()
	parts.Wait()
	if m.tracks {
		m.cache.local.dropAll()
	}
	if hook := m.cache.opt.Hooks.Disconnect; hook != nil {
		why := context.Cause(m.alive)
		if m.cache.lifetime.Err() != nil {
			why = ErrClosed
		}
		hook(m.node.addr, why)
	}
}

// write sends calls until the connection ends, batching those that are queued.
func (m *muxConn) write() error {
	w := bufio.NewWriterSize(progressWriter{m}, writeBuffer)
	for {
		if len(m.unsent) == 0 || len(m.pending) == cap(m.pending) {
			if err := w.Flush(); err != nil {
				return err
			}
		}
		var k *call
		select {
		case k = <-m.unsent:
		case <-m.alive.Done():
			return ErrClosed
		}
		if k.claimed.Swap(true) {
			continue
		}
		k.sent = uptime()
		if m.inFlight.Load() == 0 {
			m.progress.Store(int64(k.sent))
		}
		m.inFlight.Add(1)
		select {
		case m.pending <- k:
		case <-m.alive.Done():
			return ErrClosed
		}
		if k.track {
			writeRequest(w, trackNext)
		}
		for _, args := range k.commands {
			writeRequest(w, args)
		}
	}
}

// writeRequest is like appendRequest, but avoids copying long arguments. Errors surface at w.Flush.
func writeRequest(w *bufio.Writer, args []string) {
	header := func(kind byte, n int) {
		_, _ = w.Write(append(strconv.AppendInt(append(w.AvailableBuffer(), kind), int64(n), 10), '\r', '\n'))
	}
	header('*', len(args))
	for _, a := range args {
		header('$', len(a))
		_, _ = w.WriteString(a)
		_, _ = w.WriteString("\r\n")
	}
}

// read dispatches replies and push messages until the connection ends.
func (m *muxConn) read(conn *Conn) error {
	r := replyReader{r: bufio.NewReaderSize(progressReader{m, conn.r.r}, readBuffer), max: conn.r.max}
	var k *call   // the call whose replies are being read
	var skip bool // the next reply belongs to trackNext
	for {
		v, err := r.read()
		if err != nil && !errors.Is(err, ErrProtocol) {
			return err
		}
		if v.Kind == KindPush {
			m.cache.local.handlePush(v)
			continue
		}
		if k == nil {
			select {
			case k = <-m.pending:
				skip = k.track
			default:
				return errors.Join(err, protocolErrorf("no request is pending"))
			}
		}
		if err != nil { // a protocol error fails only this call; the others are retried
			k.err = err
			close(k.done)
			return errors.New("the reply to another request could not be read")
		}
		if skip {
			skip, k.tracked = false, v.Kind != KindError
			continue
		}
		if k.replies = append(k.replies, v); len(k.replies) < len(k.commands) {
			continue
		}
		m.confirmedAt.Store(int64(k.sent))
		m.inFlight.Add(-1)
		if k.onReply != nil {
			k.onReply(m, k)
		}
		close(k.done)
		k = nil
	}
}

// watchdog pings the node while cached values depend on it, and returns an error when it stops responding. A healthy
// node also stalls while it holds a request during a failover, so a second connection probes it first.
func (m *muxConn) watchdog() error {
	timeout := m.cache.opt.Timeout
	longest := 4 * timeout // silence that ends the connection even if probes succeed: it alone may be dead
	if !m.tracks {
		longest = max(longest, m.cache.opt.Patience) // Do commands may be slow, and cannot be retried
	}
	tick := time.NewTicker(timeout / 4)
	defer tick.Stop()
	for pinged := uptime(); ; {
		select {
		case <-tick.C:
		case <-m.alive.Done():
			return ErrClosed
		}
		now, waiting := uptime(), m.inFlight.Load() > 0
		since := m.progress.Load()
		if silence := now - time.Duration(since); waiting && silence >= timeout/2 {
			if (silence >= longest || !m.probe(timeout/2)) && m.progress.Load() == since {
				return fmt.Errorf("no response for %v", (uptime() - time.Duration(since)).Round(time.Millisecond))
			}
			continue
		}
		if now-pinged >= idlePing || !waiting && m.tracks && now-time.Duration(m.confirmedAt.Load()) >= timeout/4 && m.cache.local.inUse() {
			select {
			case m.unsent <- m.ping():
				pinged = now
			default: // the send queue is full; ping at a later tick
			}
		}
	}
}

// probe reports whether the node replies on a new connection, even with an error.
func (m *muxConn) probe(within time.Duration) bool {
	ctx, cancel := context.WithTimeout(m.alive, within)
	defer cancel()
	conn, err := Dial(ctx, m.node.addr, Options{TLSConfig: m.cache.opt.TLSConfig, MaxReply: maxLine})
	if err != nil {
		return false
	}
	defer conn.Close()
	_, err = conn.Pipeline(ctx, []string{"PING"})
	return err == nil
}

// progressReader notes when bytes arrive, so that a long reply does not count as silence.
type progressReader struct {
	conn *muxConn
	from io.Reader
}

func (p progressReader) Read(b []byte) (int, error) {
	n, err := p.from.Read(b)
	p.conn.progress.Store(int64(uptime()))
	return n, err
}

// progressWriter counts a long write as progress if no earlier call is pending. Short writes prove nothing, because the
// kernel buffers them even for a hung node.
type progressWriter struct{ conn *muxConn }

func (p progressWriter) Write(b []byte) (int, error) {
	n, err := p.conn.nc.Write(b)
	if n >= writeBuffer && p.conn.inFlight.Load() == 1 {
		p.conn.progress.Store(int64(uptime()))
	}
	return n, err
}
