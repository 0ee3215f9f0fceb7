package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"
)

// Bounds of the exponential retry backoff.
const (
	minBackoff = 5 * time.Millisecond
	maxBackoff = 500 * time.Millisecond
)

// retryConn sends requests with retries over a muxConn, which it dials on demand and replaces after a failure.
type retryConn struct {
	cache  *Cache
	tracks bool

	mu     sync.Mutex // guards latest
	latest *connectAttempt
}

// connectAttempt is one pass over the known nodes, shared by all callers that need a connection meanwhile.
type connectAttempt struct {
	done chan struct{} // closed when the other fields are set
	conn *muxConn
	err  error
	at   time.Duration // uptime when the attempt failed
}

// expired reports whether a new attempt is due. Failures are cached briefly, to prevent a tight dial loop.
func (a *connectAttempt) expired() bool {
	select {
	case <-a.done:
		if a.err != nil {
			return uptime()-a.at > maxBackoff/10
		}
		return a.conn.ended.Load()
	default:
		return false
	}
}

// ensureConnected returns the current connection, dialing if needed.
func (rc *retryConn) ensureConnected(ctx context.Context) (*muxConn, error) {
	rc.mu.Lock()
	a := rc.latest
	if a == nil || a.expired() {
		a = &connectAttempt{done: make(chan struct{})}
		if !rc.cache.goroutines.start(func() { rc.connect(a) }) {
			rc.mu.Unlock()
			return nil, ErrClosed
		}
		rc.latest = a
	}
	rc.mu.Unlock()
	select {
	case <-a.done:
		return a.conn, a.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (rc *retryConn) connect(a *connectAttempt) {
	defer close(a.done)
	c := rc.cache
	var errs []error
	for _, to := range c.nodes.inOrder() {
		l, err := c.openMuxConn(to, rc.tracks)
		if err != nil && c.lifetime.Err() != nil {
			errs = []error{ErrClosed}
			break
		}
		if hook := c.opt.Hooks.Connect; hook != nil {
			hook(to.addr, err)
		}
		if err == nil {
			a.conn = l
			return
		}
		c.nodes.markFailed(to.addr)
		errs = append(errs, &connectError{to.addr, err})
	}
	a.err, a.at = errors.Join(errs...), uptime()
}

// connectError is a failure to connect. It has no Unwrap, so that callers cannot mistake a dial timeout for their own
// context's deadline.
type connectError struct {
	addr string
	err  error
}

func (e *connectError) Error() string { return e.addr + ": " + e.err.Error() }

// As exposes a server error such as WRONGPASS.
func (e *connectError) As(target any) bool { return errors.As(e.err, target) }

// request is one logical operation. Each attempt to send it is a call.
type request struct {
	name       string // operation name passed to Hooks
	commands   [][]string
	build      func(*muxConn) [][]string // if set, builds the commands for each attempt
	adjust     func(error) bool          // optional; returns true if it fixed the error's cause: retry now
	onReply    func(*muxConn, *call)
	track      bool // request an invalidation for the first command's key
	writes     bool // wrap errors in ErrUnsure when inDoubt
	atMostOnce bool // do not retry when inDoubt
	inDoubt    bool // an attempt may have been applied
}

// send retries r until a node replies. An error reply becomes a *ServerError.
func (rc *retryConn) send(ctx context.Context, r *request) (*call, error) {
	began := uptime()
	k, err := rc.sendWithRetry(ctx, r)
	if err != nil && r.writes && r.inDoubt {
		err = fmt.Errorf("%w: %w", ErrUnsure, err)
	}
	if hook := rc.cache.opt.Hooks.Request; hook != nil {
		hook(r.name, uptime()-began, err)
	}
	return k, err
}

func (rc *retryConn) sendWithRetry(ctx context.Context, r *request) (*call, error) {
	c := rc.cache
	retryCtx, cancel := context.WithTimeout(ctx, c.opt.Patience)
	defer cancel()
	last := errors.New("no node responded")
	for pause := minBackoff; retryCtx.Err() == nil && c.lifetime.Err() == nil; pause = min(2*pause, maxBackoff) {
		k, again, err := rc.try(retryCtx, r)
		if err != nil && r.adjust != nil && r.adjust(err) {
			continue
		}
		if !again {
			return k, err
		}
		if retryCtx.Err() != nil || c.lifetime.Err() != nil {
			break
		}
		if r.atMostOnce && r.inDoubt {
			return nil, err
		}
		last = err
		if hook := c.opt.Hooks.Retry; hook != nil {
			hook(r.name, err)
		}
		select {
		case <-time.After(pause/2 + rand.N(pause/2)):
		case <-retryCtx.Done():
		case <-c.lifetime.Done():
		}
	}
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case c.lifetime.Err() != nil:
		return nil, ErrClosed
	}
	return nil, fmt.Errorf("%w after %v: %w", ErrUnavailable, c.opt.Patience, last)
}

// try makes one attempt. On error, again reports whether a retry may succeed.
func (rc *retryConn) try(ctx context.Context, r *request) (k *call, again bool, err error) {
	l, err := rc.ensureConnected(ctx)
	if err != nil {
		return nil, true, err
	}
	k = &call{commands: r.commands, track: r.track && l.tracking.Load(), onReply: r.onReply, done: make(chan struct{})}
	if r.build != nil {
		k.commands = r.build(l)
	}
	if sent, err := l.roundTrip(ctx, k); err != nil {
		r.inDoubt = r.inDoubt || sent
		return nil, !errors.Is(err, ErrProtocol), err
	}
	for _, v := range k.replies {
		if v.Kind != KindError {
			continue
		}
		t := classifyError(v.Str)
		r.inDoubt = r.inDoubt || t.inDoubt
		if t.switchNode {
			l.fail(errors.New(v.Str))
		}
		return nil, t.retryable, v.Err()
	}
	return k, false, nil
}

// errorClass says how to handle an error reply.
type errorClass struct {
	retryable  bool
	inDoubt    bool // a write may have been applied anyway
	switchNode bool // another node may succeed
}

// transientErrors maps each retryable error code to a substring that its message must contain. The code alone is not
// enough: a script may write and then return its own error with that code.
var transientErrors = map[string]string{
	"BUSY":       "is busy running a script",
	"LOADING":    "is loading the dataset",
	"NOREPLICAS": "Not enough good replicas",
	"TRYAGAIN":   "Multiple keys request",
}

// classifyError classifies an error reply. Released clients match the same phrases, so the server must keep them.
func classifyError(text string) errorClass {
	switch code, rest, _ := strings.Cut(text, " "); {
	case code == "CLUSTERDOWN":
		return errorClass{retryable: true, inDoubt: true, switchNode: rest == "The cluster is down"}
	case code == "TRYAGAIN" && strings.HasPrefix(rest, "Too many requests are queued"):
		// If the command was split across nodes, some of them may have applied their share.
		return errorClass{retryable: true, inDoubt: true}
	case transientErrors[code] != "" && strings.Contains(rest, transientErrors[code]):
		// If the error was raised inside a script, the script may already have written.
		return errorClass{retryable: true, inDoubt: strings.Contains(rest, "script: "), switchNode: code == "LOADING"}
	case text == "ERR internal error":
		return errorClass{retryable: true, inDoubt: true}
	case code == "ERR":
		for _, words := range []string{"may or may not have been done", "may have been done", "too long to be kept", "script was interrupted"} {
			// Skip "unknown command" errors: they echo the arguments, which could contain these words.
			if strings.Contains(rest, words) && !strings.HasPrefix(rest, "unknown ") {
				return errorClass{retryable: true, inDoubt: true}
			}
		}
	}
	return errorClass{}
}
