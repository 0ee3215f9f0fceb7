package client

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// faultProxy sits between a Cache and a server and injects failures.
type faultProxy struct {
	addr   string
	server string
	// before intercepts each request. It returns a raw reply, a fault constant, or "" to forward the request.
	before atomic.Pointer[func(args []string) string]
	mute   atomic.Bool // nothing from the server gets through

	mu    sync.Mutex
	conns []net.Conn
}

// Faults that the proxy can inject.
const (
	faultCut       = "cut"        // the connection ends, and the server does not get the request
	faultLoseReply = "lose reply" // the server runs it, and then the connection ends
	faultSwallow   = "swallow"    // the request is dropped silently
)

func startProxy(t *testing.T, server string) *faultProxy {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := &faultProxy{addr: l.Addr().String(), server: server}
	var accepting, running sync.WaitGroup
	accepting.Go(func() {
		for {
			down, err := l.Accept()
			if err != nil {
				return
			}
			up, err := net.Dial("tcp", server)
			if err != nil {
				down.Close()
				continue
			}
			r.mu.Lock()
			r.conns = append(r.conns, down, up)
			r.mu.Unlock()
			running.Go(func() { r.pass(down, up) })
		}
	})
	t.Cleanup(func() {
		l.Close()
		accepting.Wait()
		r.cutAll()
		running.Wait()
	})
	return r
}

func (r *faultProxy) cutAll() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, c := range r.conns {
		c.Close()
	}
}

// pass forwards one request at a time, so that injected replies stay in order.
func (r *faultProxy) pass(down, up net.Conn) {
	defer down.Close()
	var lose atomic.Bool
	answered, gone := make(chan struct{}, 1), make(chan struct{})
	defer func() { up.Close(); <-gone }()
	go func() {
		defer close(gone)
		defer down.Close()
		var raw strings.Builder
		replies := replyReader{r: bufio.NewReader(io.TeeReader(up, &raw)), max: DefaultMaxReply}
		for {
			v, err := replies.read()
			if err != nil || v.Kind != KindPush && lose.Load() {
				return
			}
			text := raw.String()
			end := len(text) - replies.r.Buffered()
			raw.Reset()
			raw.WriteString(text[end:])
			if !r.mute.Load() {
				io.WriteString(down, text[:end])
			}
			if v.Kind != KindPush {
				answered <- struct{}{}
			}
		}
	}()
	for requests := (replyReader{r: bufio.NewReader(down), max: DefaultMaxReply}); ; {
		v, err := requests.read()
		if err != nil {
			return
		}
		var args []string
		for _, e := range v.Elems {
			args = append(args, e.Str)
		}
		fault := ""
		if before := r.before.Load(); before != nil {
			fault = (*before)(args)
		}
		switch fault {
		case faultCut:
			return
		case faultSwallow:
		case "", faultLoseReply:
			lose.Store(fault != "")
			up.Write(appendRequest(nil, args))
			select {
			case <-answered:
			case <-gone:
				return
			}
		default:
			io.WriteString(down, fault)
		}
	}
}

func (r *faultProxy) on(before func(args []string) string) { r.before.Store(&before) }

// next injects fault into the next request that has word as an argument, and sends that request on the channel.
func (r *faultProxy) next(word, fault string) <-chan []string {
	seen := make(chan []string, 1)
	var done atomic.Bool
	r.on(func(args []string) string {
		for _, a := range args {
			if a == word && !done.Swap(true) {
				seen <- args
				return fault
			}
		}
		return ""
	})
	return seen
}

// testTimeout is long enough not to fire on a busy machine.
const testTimeout = time.Minute

func openCache(t testing.TB, o CacheOptions, addresses ...string) *Cache {
	t.Helper()
	if o.Timeout == 0 {
		o.Timeout = testTimeout
	}
	c, err := Open(t.Context(), addresses, o)
	for end := time.Now().Add(time.Minute); o.Timeout != testTimeout && err != nil && time.Now().Before(end); {
		c, err = Open(t.Context(), addresses, o) // a busy machine may miss a short time-out
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// startServer starts a server that has all scripts loaded, so that each write is one request.
func startServer(t testing.TB, args ...string) string {
	t.Helper()
	addr := testenv.RedisServer(t, args...)
	for _, s := range []*script{setScript, deleteScript, lockScript, renewScript, unlockScript, storeScript} {
		doDirect(t, addr, "SCRIPT", "LOAD", s.source)
	}
	return addr
}

// doDirect sends a command on a new connection, as another client would.
func doDirect(t testing.TB, addr string, args ...string) Value {
	t.Helper()
	conn, err := Dial(context.Background(), addr, Options{})
	if err != nil {
		t.Error(err)
		return Value{}
	}
	defer conn.Close()
	v, err := conn.Do(context.Background(), args...)
	if err != nil {
		t.Errorf("%.80q: %v", args, err)
	}
	return v
}

func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(30 * time.Second); !ok(); <-tick.C {
		if time.Now().After(end) {
			t.Fatalf("never: %s", what)
		}
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

const absent = "(absent)"

func valueOf(t testing.TB, c *Cache, key string) string {
	t.Helper()
	v, err := c.Get(t.Context(), key)
	if errors.Is(err, ErrNotFound) {
		return absent
	}
	if err != nil {
		t.Errorf("Get %.40q: %v", key, err)
	}
	return v
}

func wantValue(t testing.TB, c *Cache, key, want string) {
	t.Helper()
	if got := valueOf(t, c, key); got != want {
		t.Errorf("%.40q is %.40q, want %.40q", key, got, want)
	}
}

// warm reads key until it is in the local cache.
func warm(t testing.TB, c *Cache, key string) {
	t.Helper()
	eventually(t, key+" is kept", func() bool {
		valueOf(t, c, key)
		_, ok := c.local.get(key)
		return ok
	})
}
