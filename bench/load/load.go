// Package load generates open-loop, closed-loop and pub/sub load.
//
// The open loop sends at a fixed rate, and measures latency from each request's scheduled time, even if it was sent
// later. That avoids coordinated omission, in which a client that waits for replies hides most of a server's stall.
package load

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
	"golang.org/x/sys/unix"
)

// Limits of a load.
const (
	MaxConns = 10_000
	MaxRate  = 2_000_000 // requests per second

	dialTimeout = 5 * time.Second
	maxBatch    = 32 << 10 // unsent bytes at which a connection accepts no more requests
	maxReply    = 16 << 20 // bytes of one reply

	lowest, highest = 1, int64(time.Hour / time.Microsecond) // histogram range, in microseconds
	digits          = 3
)

// Options configure a load.
type Options struct {
	Addrs []string // server addresses; connections are spread over them
	Conns int
	Rate  float64 // total requests per second
	// Request appends request i, which must have exactly one reply. Requests are assigned to connections, and
	// connections to addresses, round-robin.
	Request func(b []byte, i uint64) []byte
	Reply   Reply // reads one reply; nil means RESP
	// Timeout limits the wait for replies in Stop, and for each pipeline in Closed. 0 means DefaultTimeout.
	Timeout time.Duration

	TLS            *tls.Config // nil means plain TCP
	User, Password string      // sent with AUTH unless User is empty
}

// DefaultTimeout is the default of Options.Timeout. It is far longer than any stall worth measuring.
const DefaultTimeout = 30 * time.Second

func (o *Options) setDefaults() {
	if o.Reply == nil {
		o.Reply = RESP
	}
	if o.Timeout == 0 {
		o.Timeout = DefaultTimeout
	}
}

// Reply reads one reply. message is set only for an error reply.
type Reply func(rd *bufio.Reader) (message string, err error)

// Load is a running open-loop load. It is safe for concurrent use.
type Load struct {
	opt    Options
	cancel context.CancelFunc
	done   sync.WaitGroup // the run goroutine, which owns the fields from here to mu

	conns []*conn
	dirty []*conn // connections with unsent requests
	poll  *poller
	reading

	// mu guards the fields below. No other lock is taken while it is held.
	mu      sync.Mutex
	windows []*Window // oldest first; the last is still open
	err     error     // first fatal error
}

// Window holds the results of the requests scheduled in one interval, even if their replies arrived later.
type Window struct {
	Latency    *hdrhistogram.Histogram // microseconds from when a request was due to its reply
	Errors     uint64                  // error replies, which Latency includes
	FirstError string
	Replies    uint64 // replies that arrived in the interval, whenever they were scheduled

	from time.Time
}

func newWindow() *Window {
	return &Window{Latency: hdrhistogram.New(lowest, highest, digits), from: time.Now()}
}

// Milli returns a latency percentile (0 to 100) in milliseconds, or NaN for an empty window.
func (w *Window) Milli(quantile float64) float64 {
	if w.Latency == nil || w.Latency.TotalCount() == 0 {
		return math.NaN()
	}
	return float64(w.Latency.ValueAtQuantile(quantile)) / 1000
}

// Merge adds the results of o to w.
func (w *Window) Merge(o *Window) {
	w.Latency.Merge(o.Latency)
	w.Errors, w.FirstError, w.Replies = w.Errors+o.Errors, cmp.Or(w.FirstError, o.FirstError), w.Replies+o.Replies
}

func (w *Window) record(took time.Duration, message string) {
	_ = w.Latency.RecordValue(min(max(took.Microseconds(), lowest), highest)) // clamped, so it cannot fail
	if message != "" {
		w.Errors++
		if w.FirstError == "" {
			w.FirstError = message
		}
	}
}

// Start connects and starts an open-loop load.
func Start(ctx context.Context, o Options) (*Load, error) {
	if !(o.Rate > 0 && o.Rate <= MaxRate) {
		return nil, fmt.Errorf("rate is %g, but must be positive and at most %d", o.Rate, MaxRate)
	}
	o.setDefaults()
	ctx, cancel := context.WithCancel(ctx)
	l := &Load{opt: o, cancel: cancel, reading: newReading()}
	if err := l.open(ctx); err != nil {
		l.close()
		return nil, err
	}
	l.windows = []*Window{newWindow()}
	l.done.Go(func() { l.run(ctx) })
	return l, nil
}

// open creates the poller and the connections. The caller must call close, even after an error.
func (l *Load) open(ctx context.Context) (err error) {
	if l.poll, err = newPoller(); err != nil {
		return err
	}
	conns, err := dial(ctx, &l.opt)
	if err != nil {
		return err
	}
	for i, nc := range conns {
		c, connErr := newConn(nc) // closes nc
		if connErr != nil {
			err = connErr
			continue
		}
		l.conns = append(l.conns, c)
		if err == nil {
			err = l.poll.add(c.fd, i)
		}
	}
	return err
}

// dial opens all connections, or none.
func dial(ctx context.Context, o *Options) (conns []net.Conn, err error) {
	switch {
	case len(o.Addrs) == 0 || o.Request == nil:
		return nil, errors.New("no address, or no request")
	case o.Conns < 1 || o.Conns > MaxConns:
		return nil, fmt.Errorf("connection count is %d, but must be 1 to %d", o.Conns, MaxConns)
	}
	for i := range o.Conns {
		nc, err := o.connect(ctx, o.Addrs[i%len(o.Addrs)])
		if err != nil {
			for _, nc := range conns {
				nc.Close()
			}
			return nil, err
		}
		conns = append(conns, nc)
	}
	return conns, nil
}

// Cut closes the current window, opens a new one, and returns the closed one. Its replies may still be outstanding, so
// the caller must not read it until Stop has returned.
func (l *Load) Cut() *Window {
	l.mu.Lock()
	defer l.mu.Unlock()
	ended := l.windows[len(l.windows)-1]
	l.windows = append(l.windows, newWindow())
	return ended
}

// Stop ends the load and drains the requests already due, for at most Options.Timeout. An error means that the load
// failed or timed out, and that the windows are incomplete.
func (l *Load) Stop() error {
	l.cancel()
	l.done.Wait()
	l.close()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

func (l *Load) close() {
	l.cancel()
	for _, c := range l.conns {
		_ = unix.Close(c.fd)
	}
	if l.poll != nil {
		l.poll.close()
	}
}

// fail records the first fatal error.
func (l *Load) fail(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err == nil {
		l.err = err
	}
}

var errReply = errors.New("malformed reply")

// RESP is the [Reply] reader for RESP2 and RESP3.
func RESP(rd *bufio.Reader) (message string, err error) {
	for left := 1; left > 0; left-- {
		line, err := rd.ReadSlice('\n')
		if err != nil {
			return "", err
		}
		if len(line) < 3 || line[len(line)-2] != '\r' {
			return "", fmt.Errorf("%w: %.40q", errReply, line)
		}
		kind, text := line[0], line[1:len(line)-2]
		switch kind {
		case '+', ':', '_', '#', ',', '(':
		case '-':
			if message == "" {
				message = string(text)
			}
		case '$', '=', '!', '*', '~', '>', '%':
			n, err := strconv.Atoi(string(text))
			if err != nil || n < -1 || n > maxReply {
				return "", fmt.Errorf("%w: %.40q", errReply, line)
			}
			switch {
			case n < 0:
			case kind == '%':
				left += 2 * n
			case kind == '*' || kind == '~' || kind == '>':
				left += n
			default:
				if _, err := rd.Discard(n + 2); err != nil {
					return "", err
				}
			}
		default:
			return "", fmt.Errorf("%w: %.40q", errReply, line)
		}
	}
	return message, nil
}
