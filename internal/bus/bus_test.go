package bus

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.RunAndCheckLeaks(m) }

const testTimeout = 30 * time.Second

func identity(node, cluster, secret string) Identity {
	return Identity{ClusterID: func() string { return cluster }, NodeID: node, Secret: []byte(secret)}
}

// safeLog is a log buffer that is safe for concurrent use.
type safeLog struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *safeLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(p)
}

func (l *safeLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.String()
}

func listen(t *testing.T, id Identity) (*Listener, *safeLog) {
	t.Helper()
	log := &safeLog{}
	l, err := Listen("127.0.0.1:0", id, slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug})))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Close)
	return l, log
}

// echo returns a handler that reports its peer and echoes all bytes.
func echo(peers chan<- Peer) func(net.Conn, Peer) {
	return func(nc net.Conn, p Peer) {
		defer nc.Close()
		peers <- p
		_, _ = io.Copy(nc, nc)
	}
}

func dial(t *testing.T, l *Listener, k Kind, id Identity, want string) (net.Conn, Peer, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	nc, p, err := Dial(ctx, l.Addr().String(), k, id, want)
	if nc != nil {
		t.Cleanup(func() { _ = nc.Close() })
	}
	return nc, p, err
}

func TestDial(t *testing.T) {
	tests := []struct {
		name             string
		listener, dialer Identity
		kind             Kind
		want             string
		err              error
	}{
		{"no secret", identity("a", "c", ""), identity("b", "c", ""), KindProxy, "", nil},
		{"one secret", identity("a", "c", "s"), identity("b", "c", "s"), KindProxy, "a", nil},
		{"other secret", identity("a", "c", "s"), identity("b", "c", "x"), KindProxy, "", ErrSecret},
		{"secret here only", identity("a", "c", "s"), identity("b", "c", ""), KindProxy, "", ErrSecret},
		{"secret there only", identity("a", "c", ""), identity("b", "c", "s"), KindProxy, "", ErrSecret},
		{"other cluster", identity("a", "c", "s"), identity("b", "d", "s"), KindProxy, "", ErrCluster},
		{"joining", identity("a", "c", "s"), identity("b", "", "s"), KindControl, "", nil},
		{"joining by another kind", identity("a", "c", "s"), identity("b", "", "s"), KindProxy, "", ErrCluster},
		{"joining without the secret", identity("a", "c", "s"), identity("b", "", "t"), KindControl, "", ErrSecret},
		{"nobody serves the kind", identity("a", "c", ""), identity("b", "c", ""), KindRaft, "", ErrKind},
		{"another node answers", identity("a", "c", ""), identity("b", "c", ""), KindProxy, "z", ErrNode},
		{"itself", identity("a", "c", "s"), identity("a", "c", "s"), KindProxy, "", ErrSelf},
		{"both without a cluster", identity("a", "", ""), identity("b", "", ""), KindProxy, "", ErrCluster},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			l, log := listen(t, tt.listener)
			peers := make(chan Peer, 1)
			l.Handle(KindProxy, echo(peers))
			l.Handle(KindControl, echo(peers))
			nc, p, err := dial(t, l, tt.kind, tt.dialer, tt.want)
			if !errors.Is(err, tt.err) {
				t.Fatalf("the error is %v, not %v", err, tt.err)
			}
			if err != nil {
				if !errors.Is(err, ErrNode) {
					waitLog(t, log, "refused")
					// ErrKind is normal during startup, and ErrSelf if --join lists all nodes.
					if warned := strings.Contains(log.String(), "level=WARN"); warned == (errors.Is(err, ErrKind) || errors.Is(err, ErrSelf)) {
						t.Errorf("warned: %v: %s", warned, log)
					}
				}
				return
			}
			if p.NodeID != tt.listener.NodeID || p.ClusterID != tt.listener.ClusterID() {
				t.Errorf("the dialler sees %+v", p)
			}
			if from := <-peers; from.NodeID != tt.dialer.NodeID || from.ClusterID != tt.dialer.ClusterID() {
				t.Errorf("the listener sees %+v", from)
			}
			if _, ok := nc.(*net.TCPConn); !ok {
				t.Errorf("the connection is a %T", nc)
			}
			// The first byte after the handshake is the caller's.
			if _, err := nc.Write([]byte("x")); err != nil {
				t.Fatal(err)
			}
			var b [1]byte
			if _, err := io.ReadFull(nc, b[:]); err != nil || b[0] != 'x' {
				t.Fatalf("echo %q, %v", b, err)
			}
		})
	}
}

// A connection that closes without sending anything must not cause a warning.
func TestPortCheck(t *testing.T) {
	l, log := listen(t, identity("a", "c", "s"))
	nc, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	nc.Close()
	waitLog(t, log, "closed before the handshake")
	if strings.Contains(log.String(), "level=WARN") {
		t.Error(log)
	}
}

func waitLog(t *testing.T, log *safeLog, what string) {
	t.Helper()
	deadline := time.After(testTimeout)
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for !strings.Contains(log.String(), what) {
		select {
		case <-deadline:
			t.Fatalf("the log never says %q: %s", what, log)
		case <-tick.C:
		}
	}
}

func TestForeignProtocolsAreRefused(t *testing.T) {
	l, log := listen(t, identity("a", "c", "s"))
	for _, say := range []string{"GET / HTTP/1.1\r\n\r\n", "*1\r\n$4\r\nPING\r\n", "RCBS\x02PPPPPPPP", "RCBS\x01P\x01\xff\xff" + strings.Repeat("n", 600)} {
		nc, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.WriteString(nc, say); err != nil {
			t.Fatal(err)
		}
		_ = nc.SetDeadline(time.Now().Add(testTimeout))
		if _, err := io.ReadAll(nc); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%.10q keeps its connection", say)
		}
		_ = nc.Close()
	}
	waitLog(t, log, "does not speak")
	if n := strings.Count(log.String(), "\n"); n > 2 {
		t.Errorf("%d lines for unauthenticated peers within a second", n)
	}
}

func TestHandshakeTimeout(t *testing.T) {
	l, _ := listen(t, identity("a", "c", "s"))
	l.mu.Lock()
	l.mu.handshake = 50 * time.Millisecond
	l.mu.Unlock()
	nc, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	_ = nc.SetDeadline(time.Now().Add(testTimeout))
	if _, err := nc.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("Read returned %v", err)
	}
}

// dialIdle opens connections from a local address and sends nothing on them.
func dialIdle(t *testing.T, l *Listener, from string, count int) []net.Conn {
	t.Helper()
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	held := make([]net.Conn, count)
	for i := range held {
		nc, err := d.DialContext(t.Context(), "tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = nc.Close() })
		held[i] = nc
	}
	return held
}

func waitClosed(t *testing.T, nc net.Conn) {
	t.Helper()
	_ = nc.SetDeadline(time.Now().Add(testTimeout))
	if _, err := nc.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("Read returned %v", err)
	}
}

// listenWithoutTimeout returns a listener that closes idle connections only by eviction.
func listenWithoutTimeout(t *testing.T) *Listener {
	t.Helper()
	l, _ := listen(t, identity("a", "c", "s"))
	l.mu.Lock()
	l.mu.handshake = time.Hour
	l.mu.Unlock()
	l.Handle(KindProxy, func(nc net.Conn, _ Peer) { _ = nc.Close() })
	return l
}

func TestIdleConnectionsAreEvicted(t *testing.T) {
	l := listenWithoutTimeout(t)
	held := dialIdle(t, l, "127.0.0.1", maxPending)
	more := dialIdle(t, l, "127.0.0.3", 10)
	for _, nc := range held[:len(more)] {
		waitClosed(t, nc)
	}
	if _, _, err := dial(t, l, KindProxy, identity("b", "c", "s"), ""); err != nil {
		t.Fatal(err)
	}
}

func TestEvictionPicksBusiestSource(t *testing.T) {
	l := listenWithoutTimeout(t)
	dialIdle(t, l, "127.0.0.1", 1)
	many := dialIdle(t, l, "127.0.0.2", maxPending+4)
	for _, nc := range many[:5] {
		waitClosed(t, nc)
	}
	l.pending.Lock()
	defer l.pending.Unlock()
	if n := len(l.pending.conns); n != maxPending || l.pending.conns[0].from != netip.MustParsePrefix("127.0.0.1/32") {
		t.Errorf("%d connections are left, the oldest from %v", n, l.pending.conns[0].from)
	}
}

// All nodes of one machine may dial at once, so there must be no per-source limit.
func TestNoEvictionBelowLimit(t *testing.T) {
	l := listenWithoutTimeout(t)
	for i, nc := range dialIdle(t, l, "127.0.0.1", maxPending) {
		_ = nc.SetDeadline(time.Now().Add(testTimeout))
		if _, err := clientHandshake(nc, KindProxy, identity("b", "c", "s"), []byte("s")); err != nil {
			t.Fatalf("connection %d: %v", i, err)
		}
	}
}

func TestSourcePrefix(t *testing.T) {
	for addr, want := range map[string]string{"10.0.0.4:1": "10.0.0.4/32", "[::ffff:10.0.0.4]:1": "10.0.0.4/32", "[2001:db8::5%eth0]:1": "2001:db8::/64"} {
		if got := sourcePrefix(net.TCPAddrFromAddrPort(netip.MustParseAddrPort(addr))); got.String() != want {
			t.Errorf("%s counts as %v, not %s", addr, got, want)
		}
	}
}

// A listener without the secret cannot authenticate by reflecting the dialer's proof.
func TestReflection(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	go func() {
		nc, err := ln.Accept()
		if err != nil {
			return
		}
		defer nc.Close()
		h, _, err := readHello(nc)
		if err != nil {
			return
		}
		c := challenge{Auth: true, Nonce: h.Nonce}
		_, _ = nc.Write(c.bytes())
		var theirs [proofSize]byte
		_, _ = io.ReadFull(nc, theirs[:])
		w := welcome{Cluster: h.Cluster, Node: "x"}
		_, _ = nc.Write(append(w.append(nil), theirs[:]...))
		_, _ = io.Copy(io.Discard, nc)
	}()
	ctx, cancel := context.WithTimeout(context.Background(), testTimeout)
	defer cancel()
	if _, _, err := Dial(ctx, ln.Addr().String(), KindProxy, identity("b", "c", "s"), ""); !errors.Is(err, ErrSecret) {
		t.Fatalf("the error is %v", err)
	}
}

func TestDialIsBounded(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close() // the kernel completes the connection, but nothing is ever sent
	ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer cancel()
	if _, _, err := Dial(ctx, ln.Addr().String(), KindProxy, identity("b", "c", "s"), ""); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("the error is %v", err)
	}
}

// loopConn reads from a Reader and counts the bytes written.
type loopConn struct {
	net.Conn
	io.Reader
	wrote int
}

func (c *loopConn) Read(p []byte) (int, error)  { return c.Reader.Read(p) }
func (c *loopConn) Write(p []byte) (int, error) { c.wrote += len(p); return len(p), nil }

func FuzzServerHandshake(f *testing.F) {
	good := hello{Kind: KindRaft, Cluster: "c", Node: "b"}
	f.Add(good.bytes(), false)
	good.Auth = true
	f.Add(append(good.bytes(), make([]byte, proofSize)...), true)
	f.Add([]byte("GET / HTTP/1.1\r\n\r\n"), false)
	f.Fuzz(func(t *testing.T, p []byte, secret bool) {
		id := identity("a", "c", "")
		if secret {
			id.Secret = []byte("s")
		}
		c := &loopConn{Reader: bytes.NewReader(p)}
		h, _, err := serverHandshake(c, id, func(hello) error { return nil })
		if err == nil {
			if secret {
				t.Fatal("a proof was guessed")
			}
			if !bytes.HasPrefix(p, h.bytes()) {
				t.Fatalf("%+v was read from %q", h, p)
			}
		}
		if c.wrote > 1024 {
			t.Fatalf("%d bytes were written to an unauthenticated peer", c.wrote)
		}
	})
}

func FuzzClientHandshake(f *testing.F) {
	c, w := challenge{}, welcome{Cluster: "c", Node: "a"}
	f.Add(w.append(c.bytes()), false)
	c.Auth = true
	f.Add(append(w.append(c.bytes()), make([]byte, proofSize)...), true)
	f.Fuzz(func(t *testing.T, p []byte, secret bool) {
		id := identity("b", "c", "")
		if secret {
			id.Secret = []byte("s")
		}
		_, err := clientHandshake(&dialConn{loopConn{Reader: bytes.NewReader(p)}}, KindRaft, id, id.Secret)
		if err == nil && secret {
			t.Fatal("a proof was guessed")
		}
	})
}

// dialConn adds the RemoteAddr that clientHandshake needs.
type dialConn struct{ loopConn }

func (*dialConn) RemoteAddr() net.Addr { return &net.TCPAddr{} }

func FuzzParseHeader(f *testing.F) {
	f.Add(AppendHeader(nil, Header{Type: FrameRequest, Bytes: 5, Slot: 7}))
	f.Add(AppendHeader(nil, Header{Type: FrameReply, ID: 9, Flags: FlagMoved}))
	f.Add(AppendHeader(nil, Header{Type: FrameCancel, ID: 9, Flags: FlagTimedOut}))
	f.Add(AppendHeader(nil, Header{Type: FrameCancel, Bytes: 1}))
	f.Fuzz(func(t *testing.T, p []byte) {
		h, ok, err := ParseHeader(p)
		if err != nil || !ok {
			return
		}
		again, ok, err := ParseHeader(AppendHeader(nil, h))
		if err != nil || !ok || again != h {
			t.Fatalf("%+v became %+v (%v, %v)", h, again, ok, err)
		}
	})
}

func TestCancelHasNoPayload(t *testing.T) {
	if _, ok, err := ParseHeader(AppendHeader(nil, Header{Type: FrameCancel, ID: 1})); !ok || err != nil {
		t.Errorf("a cancel: %v, %v", ok, err)
	}
	if _, _, err := ParseHeader(AppendHeader(nil, Header{Type: FrameCancel, ID: 1, Bytes: 1})); !errors.Is(err, ErrFrame) {
		t.Errorf("a cancel with a payload: %v", err)
	}
	for _, typ := range []FrameType{0, 4, 255} {
		if _, _, err := ParseHeader(AppendHeader(nil, Header{Type: typ})); !errors.Is(err, ErrFrame) {
			t.Errorf("type %d: %v", typ, err)
		}
	}
}
