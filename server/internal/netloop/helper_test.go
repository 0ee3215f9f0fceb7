package netloop

import (
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// testTimeout limits every wait in these tests. A passing test never reaches it.
const testTimeout = 60 * time.Second

func TestMain(m *testing.M) {
	if childMain() {
		return
	}
	testenv.RunAndCheckLeaks(m)
}

// funcs is a Handler made of functions; nil ones do nothing.
type funcs struct {
	data    func(c *Conn, p []byte)
	close   func(c *Conn, err error)
	drained func(c *Conn)
}

func (f *funcs) Data(c *Conn, p []byte) {
	if f.data != nil {
		f.data(c, p)
	}
}

func (f *funcs) Close(c *Conn, err error) {
	if f.close != nil {
		f.close(c, err)
	}
}

func (f *funcs) Drained(c *Conn) {
	if f.drained != nil {
		f.drained(c)
	}
}

func echo(c *Conn, p []byte) {
	c.Out = append(c.Out, p...)
	c.Dirty()
}

func always(h Handler) func(*Conn) Handler { return func(*Conn) Handler { return h } }

// start returns a group that listens, and its address.
func start(t testing.TB, opts Options) (*Group, string) {
	t.Helper()
	if opts.Loops == 0 {
		opts.Loops = 2
	}
	if opts.Logger == nil {
		opts.Logger = slog.New(slog.DiscardHandler)
	}
	g, err := New(opts)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(g.Close)
	listen := g.ListenTCP
	if overTLS(t) {
		listen = func(addr string) (net.Addr, error) {
			return g.ListenTLS(addr, func() *tls.Config { return serverConfig })
		}
	}
	addr, err := listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return g, addr.String()
}

// peer is the client's end of a connection.
type peer interface {
	net.Conn
	CloseWrite() error
	SetLinger(sec int) error
}

// connected returns both ends of a connection to a new group.
func connected(t testing.TB, h Handler) (*Conn, peer) {
	t.Helper()
	conns := make(chan *Conn, 1)
	_, addr := start(t, Options{Loops: 1, NewConn: func(c *Conn) Handler { conns <- c; return h }})
	nc := dial(t, addr)
	return wait(t, conns), nc
}

func dial(t testing.TB, addr string) peer {
	t.Helper()
	if !overTLS(t) {
		return dialTCP(t, addr)
	}
	nc := tls.Client(dialTCP(t, addr), clientConfig)
	if err := nc.Handshake(); err != nil {
		t.Fatal(err)
	}
	return tlsPeer{nc}
}

func dialTCP(t testing.TB, addr string) *net.TCPConn {
	t.Helper()
	nc, err := net.DialTimeout("tcp", addr, testTimeout)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { nc.Close() })
	nc.SetDeadline(time.Now().Add(testTimeout))
	return nc.(*net.TCPConn)
}

func send(t testing.TB, nc net.Conn, s string) {
	t.Helper()
	if _, err := io.WriteString(nc, s); err != nil {
		t.Fatal(err)
	}
}

func expect(t testing.TB, nc net.Conn, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if n, err := io.ReadFull(nc, got); err != nil || string(got) != want {
		t.Fatalf("read %.200q, %v; want %.200q", got[:n], err, want)
	}
}

// expectEnd reads nc until EOF or a reset, and returns the data.
func expectEnd(t testing.TB, nc net.Conn) string {
	t.Helper()
	rest, err := io.ReadAll(nc)
	if ne, ok := err.(net.Error); ok && ne.Timeout() {
		t.Fatal("connection stays open")
	}
	return string(rest)
}

func wait[T any](t testing.TB, ch <-chan T) T {
	t.Helper()
	select {
	case v := <-ch:
		return v
	case <-time.After(testTimeout):
		t.Fatal("timed out")
		panic("unreachable")
	}
}

// on runs fn on the loop and waits for it.
func on(t testing.TB, l *Loop, fn func()) {
	t.Helper()
	done := make(chan struct{})
	if !l.Post(func() { fn(); close(done) }) {
		t.Fatal("post refused")
	}
	wait(t, done)
}

func eventually(t testing.TB, what string, cond func() bool) {
	t.Helper()
	for deadline := time.Now().Add(testTimeout); !cond(); {
		if time.Now().After(deadline) {
			t.Fatal("not in time:", what)
		}
		time.Sleep(time.Millisecond)
	}
}
