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
	maxOwed     = 1024     // calls awaiting replies
	writeBuffer = 32 << 10 // bytes written at a time

	idlePing = 15 * time.Second // maximum interval between pings, which also read the server's clock
)

// trackNext requests an invalidation for the key that the next command reads.
var trackNext = []string{"CLIENT", "CACHING", "YES"}

// call is one attempt of a request on one connection.
type call struct {
	commands [][]string
	track    bool               // send trackNext first; its reply is not added to replies
	onReply  func(*line, *call) // optional; runs on the reader goroutine, before the next message is read
	taken    atomic.Bool        // set by the writer, or by a caller that cancels first
	done     chan struct{}      // closed when the following fields are set

	sent    time.Duration // uptime just before the write
	tracked bool          // the server accepted trackNext
	replies []Value
	err     error // the reply could not be read
}

// muxConn pipelines the calls of many goroutines over one connection, using a writer, a reader and a watchdog
// goroutine. It is not reused after a failure.
type line struct {
	cache  *Cache
	node   node
	nc     net.Conn
	tracks bool // whether to enable CLIENT TRACKING

	unsent chan *call
	owed   chan *call

	owing    atomic.Int32 // calls claimed by the writer that have no reply yet
	progress atomic.Int64 // uptime of the last I/O progress, for the watchdog
	current  atomic.Int64 // send time (uptime) of the latest call that got a reply
	tracking atomic.Bool  // the server accepted CLIENT TRACKING; older versions do not
	offset   atomic.Int64 // the node's clock minus uptime, in ms

	alive context.Context // canceled with the reason when the connection ends
	end   context.CancelCauseFunc
	ended atomic.Bool
}

// dial connects to a node and logs in.
func (c *Cache) dial(ctx context.Context, n node) (*Conn, error) {
	conn, err := Dial(ctx, n.addr, Options{User: c.opt.User, Password: c.opt.Password, Proto: 3, MaxReply: c.opt.MaxReply})
	if err != nil || n.id == "" {
		return conn, err
	}
	id, err := conn.cluster(ctx, "MYID")
	if err == nil && id.Str != n.id {
		err = errors.New("this is not the node that the cluster has named")
	}
	if err != nil {
		_ = conn.Close() // report the original error instead
		return nil, err
	}
	return conn, nil
}

// openMuxConn connects to n and starts the connection's goroutines.
func (c *Cache) openLine(n node, tracks bool) (*line, error) {
	ctx, cancel := context.WithTimeout(c.open, c.opt.Timeout)
	defer cancel()
	conn, err := c.dial(ctx, n)
	if err != nil {
		return nil, err
	}
	l := &line{cache: c, node: n, nc: conn.nc, tracks: tracks, unsent: make(chan *call, maxUnsent), owed: make(chan *call, maxOwed)}
	if err := l.prepare(ctx, conn); err != nil {
		_ = conn.Close() // report the original error instead
		return nil, err
	}
	l.alive, l.end = context.WithCancelCause(c.open)
	if !c.crew.start(func() { l.run(conn) }) {
		_ = conn.Close() // nothing was sent
		return nil, ErrClosed
	}
	return l, nil
}

// prepare selects the database, reads the clock and turns tracking on.
func (l *line) prepare(ctx context.Context, conn *Conn) error {
	if db := l.cache.opt.DB; db != 0 {
		if _, err := conn.Do(ctx, "SELECT", strconv.Itoa(db)); err != nil {
			return fmt.Errorf("select database %d: %w", db, err)
		}
	}
	k := l.ping()
	k.sent = uptime()
	var err error
	if k.replies, err = conn.Pipeline(ctx, k.commands...); err != nil {
		return err
	}
	if _, err := clockOf(k.replies[0]); err != nil {
		return err
	}
	k.onReply(l, k)
	l.current.Store(int64(k.sent))
	return l.nc.SetDeadline(time.Time{}) // clear a deadline that a late cancellation may have set
}

// ping returns a call that reads the server's clock, and enables tracking if that has not succeeded yet.
func (l *line) ping() *call {
	k := &call{commands: [][]string{{"TIME"}}, done: make(chan struct{})}
	if l.tracks && !l.tracking.Load() {
		// Without OPTIN, the cluster would also track all keys of each script.
		k.commands = append(k.commands, []string{"CLIENT", "TRACKING", "ON", "OPTIN"})
	}
	k.onReply = func(l *line, k *call) {
		if ms, err := clockOf(k.replies[0]); err == nil {
			l.offset.Store(ms - k.sent.Milliseconds())
		}
		if len(k.replies) > 1 && k.replies[1].Err() == nil {
			l.tracking.Store(true)
		}
	}
	return k
}

// readClock refreshes clockOffset.
func (l *line) readClock(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, l.cache.opt.Timeout)
	defer cancel()
	_, _ = l.exchange(ctx, l.ping()) // on failure, the next connection reads the clock anyway
}

// parseTime converts a TIME reply to Unix milliseconds.
func clockOf(v Value) (int64, error) {
	const latest = 1 << 40 // seconds; no sum overflows below this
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
func (l *line) trusted(now time.Duration) bool {
	return now-time.Duration(l.current.Load()) < l.cache.opt.Timeout && !l.ended.Load()
}

// fail ends the connection. Only the first reason is kept.
func (l *line) fail(why error) {
	if !l.ended.Swap(true) {
		l.cache.nodes.failed(l.node.addr)
		l.end(fmt.Errorf("connection to %s: %w", l.node.addr, why))
	}
}

// roundTrip sends k and waits for its replies. On error, sent reports whether the server may have received it.
func (l *line) exchange(ctx context.Context, k *call) (sent bool, err error) {
	select {
	case l.unsent <- k:
	case <-l.alive.Done():
		return false, context.Cause(l.alive)
	case <-ctx.Done():
		return false, ctx.Err()
	}
	select {
	case <-k.done:
	case <-l.alive.Done():
		err = context.Cause(l.alive)
	case <-ctx.Done():
		err = ctx.Err()
	}
	select {
	case <-k.done: // prefer a reply to a concurrent error
		return true, k.err
	default:
		return k.taken.Swap(true), err
	}
}

func (l *line) run(conn *Conn) {
	var parts sync.WaitGroup
	parts.Go(func() { l.fail(l.write()) })
	parts.Go(func() { l.fail(l.read(conn)) })
	parts.Go(func() { l.fail(l.guard()) })
	<-l.alive.Done()
	if tcp, ok := l.nc.(*net.TCPConn); ok && l.owing.Load() > 0 {
		_ = tcp.SetLinger(0) // stop the kernel from delivering abandoned requests
	}
	_ = l.nc.Close() // the cause is already recorded
	parts.Wait()
	if l.tracks {
		l.cache.local.dropAll()
	}
	if hook := l.cache.opt.Hooks.Disconnect; hook != nil {
		why := context.Cause(l.alive)
		if l.cache.open.Err() != nil {
			why = ErrClosed
		}
		hook(l.node.addr, why)
	}
}

// write sends calls until the connection ends, batching those that are queued.
func (l *line) write() error {
	w := bufio.NewWriterSize(progressWriter{l}, writeBuffer)
	for {
		if len(l.unsent) == 0 || len(l.owed) == cap(l.owed) {
			if err := w.Flush(); err != nil {
				return err
			}
		}
		var k *call
		select {
		case k = <-l.unsent:
		case <-l.alive.Done():
			return ErrClosed
		}
		if k.taken.Swap(true) {
			continue
		}
		k.sent = uptime()
		if l.owing.Load() == 0 {
			l.progress.Store(int64(k.sent))
		}
		l.owing.Add(1)
		select {
		case l.owed <- k:
		case <-l.alive.Done():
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
func (l *line) read(conn *Conn) error {
	r := replyReader{r: bufio.NewReaderSize(progressReader{l, conn.r.r}, readBuffer), max: conn.r.max}
	var k *call   // the call whose replies are being read
	var skip bool // the next reply belongs to trackNext
	for {
		v, err := r.read()
		if err != nil && !errors.Is(err, ErrProtocol) {
			return err
		}
		if v.Kind == KindPush {
			l.cache.local.hear(v)
			continue
		}
		if k == nil {
			select {
			case k = <-l.owed:
				skip = k.track
			default:
				return errors.Join(err, bad("nobody has asked for it"))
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
		l.current.Store(int64(k.sent))
		l.owing.Add(-1)
		if k.onReply != nil {
			k.onReply(l, k)
		}
		close(k.done)
		k = nil
	}
}

// watchdog pings the node while cached values depend on it, and returns an error when it stops responding. A healthy
// node also stalls while it holds a request during a failover, so a second connection probes it first.
func (l *line) guard() error {
	timeout := l.cache.opt.Timeout
	longest := 4 * timeout // limit even if probes succeed, since this connection alone may be dead
	if !l.tracks {
		longest = max(longest, l.cache.opt.Patience) // Do commands may be slow, and cannot be retried
	}
	tick := time.NewTicker(timeout / 4)
	defer tick.Stop()
	for pinged := uptime(); ; {
		select {
		case <-tick.C:
		case <-l.alive.Done():
			return ErrClosed
		}
		now, owes := uptime(), l.owing.Load() > 0
		since := l.progress.Load()
		if silence := now - time.Duration(since); owes && silence >= timeout/2 {
			if (silence >= longest || !l.nodeAnswers(timeout/2)) && l.progress.Load() == since {
				return fmt.Errorf("no answer for %v", (uptime() - time.Duration(since)).Round(time.Millisecond))
			}
			continue
		}
		if now-pinged >= idlePing || !owes && l.tracks && now-time.Duration(l.current.Load()) >= timeout/4 && l.cache.local.inUse() {
			select {
			case l.unsent <- l.ping():
				pinged = now
			default: // the queue is full
			}
		}
	}
}

// probe reports whether the node replies on a new connection, even with an error.
func (l *line) nodeAnswers(within time.Duration) bool {
	ctx, cancel := context.WithTimeout(l.alive, within)
	defer cancel()
	conn, err := Dial(ctx, l.node.addr, Options{MaxReply: maxLine})
	if err != nil {
		return false
	}
	defer conn.Close()
	_, err = conn.Pipeline(ctx, []string{"PING"})
	return err == nil
}

// progressReader notes when bytes arrive, so that a long reply does not count as silence.
type progressReader struct {
	line *line
	from io.Reader
}

func (p progressReader) Read(b []byte) (int, error) {
	n, err := p.from.Read(b)
	p.line.progress.Store(int64(uptime()))
	return n, err
}

// progressWriter counts a long write as progress if no earlier call is pending. Short writes prove nothing, because the
// kernel buffers them even for a hung node.
type progressWriter struct{ line *line }

func (p progressWriter) Write(b []byte) (int, error) {
	n, err := p.line.nc.Write(b)
	if n >= writeBuffer && p.line.owing.Load() == 1 {
		p.line.progress.Store(int64(uptime()))
	}
	return n, err
}
