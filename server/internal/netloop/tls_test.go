package netloop

import (
	"crypto/tls"
	"io"
	"net"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/tlsconn"
)

var serverConfig, clientConfig = testenv.TLSConfigs()

// overTLS reports whether start, dial and pipe use TLS, which they do in every test whose name starts with TestTLS.
func overTLS(t testing.TB) bool { return strings.HasPrefix(t.Name(), "TestTLS") }

// repeat runs top-level tests as subtests of t.
func repeat(t *testing.T, tests ...func(*testing.T)) {
	for _, test := range tests {
		_, name, _ := strings.Cut(runtime.FuncForPC(reflect.ValueOf(test).Pointer()).Name(), ".Test")
		t.Run(name, test)
	}
}

// TestTLS checks that handlers see no difference between TLS and plaintext.
func TestTLS(t *testing.T) {
	testenv.CheckOnly(t, "it repeats other tests over TLS")
	repeat(t, TestEcho, TestConnsBalanced, TestSlowReader, TestNotifyDrained, TestNotifyDrainedSlowPeer, TestPauseResume,
		TestPausedPeerGone, TestHalfClosedPeerGetsItsReplies, TestHalfClose, TestCloseAfterFlush, TestSlowReaderGetsItsLastBytes,
		TestRefused, TestCloseEverywhere, TestHold, TestHoldAtRandom, TestGroupClose, TestAdopt, TestAdoptRevocable, TestDirtyOthers,
		TestCoalesceDelay, TestCoalesceEndsEarly, TestCoalesceClosedConn, TestWriteOnPanic, TestHeldZeroCopySlowReader,
		TestInputOutlivesReset, TestEarlyWritesKeepHolds, TestRelay)
}

// tlsPeer is a TLS client. Its CloseWrite sends close_notify, but no FIN.
type tlsPeer struct{ *tls.Conn }

func (p tlsPeer) SetLinger(sec int) error { return p.NetConn().(*net.TCPConn).SetLinger(sec) }

// corkedConn collects its output until the next Read, and then writes it in pieces of a given size.
type corkedConn struct {
	net.Conn
	piece int
	out   []byte
}

func (c *corkedConn) Write(p []byte) (int, error) {
	c.out = append(c.out, p...)
	return len(p), nil
}

func (c *corkedConn) Read(p []byte) (int, error) {
	for len(c.out) > 0 {
		n, err := c.Conn.Write(c.out[:min(c.piece, len(c.out))])
		if c.out = c.out[n:]; err != nil {
			return 0, err
		}
	}
	return c.Conn.Read(p)
}

// SetWriteDeadline ignores the deadline with which CloseWrite would fail the delayed write.
func (c *corkedConn) SetWriteDeadline(time.Time) error { return nil }

// TestTLSRequestWithHandshake sends the end of the handshake and the first requests in one segment, so that no event
// announces the requests. It also sends all of that byte by byte.
func TestTLSRequestWithHandshake(t *testing.T) {
	_, addr := start(t, Options{NewConn: func(c *Conn) Handler {
		if !c.IsTLS() || c.PeerName() != "alice" {
			t.Errorf("IsTLS is %v, PeerName is %q", c.IsTLS(), c.PeerName())
		}
		return &funcs{data: echo}
	}})
	for _, piece := range []int{1 << 20, 1} {
		for _, second := range []string{"two", strings.Repeat("long", 1500)} {
			for _, halfClose := range []bool{false, true} {
				nc := tls.Client(&corkedConn{Conn: dialTCP(t, addr), piece: piece}, clientConfig)
				send(t, nc, "one")
				if send(t, nc, second); halfClose {
					nc.CloseWrite()
				}
				if expect(t, nc, "one"+second); halfClose {
					expectEnd(t, nc)
				}
			}
		}
	}
}

func TestTLSAdoptWithUnreadInput(t *testing.T) {
	g, _ := start(t, Options{})
	a, b := pipe(t)
	send(t, b, "hello world")
	expect(t, a, "hello ")
	g.Loops()[0].Adopt(a, always(&funcs{data: echo}))
	expect(t, b, "world")
}

func TestTLSCorruptRecord(t *testing.T) {
	closed := make(chan error, 1)
	_, addr := start(t, Options{NewConn: always(&funcs{data: echo, close: func(_ *Conn, err error) { closed <- err }})})
	nc := dial(t, addr).(tlsPeer)
	send(t, nc.NetConn(), "\x17\x03\x03\x00\x20"+strings.Repeat("x", 32))
	_, alert := nc.Read(make([]byte, 1))
	for _, err := range []error{alert, wait(t, closed)} {
		if err == nil || !strings.Contains(err.Error(), "bad record MAC") {
			t.Errorf("got %v", err)
		}
	}
}

// TestTLSEndOfStream checks that a FIN without close_notify is a normal EOF, and that the loop sends close_notify.
func TestTLSEndOfStream(t *testing.T) {
	closed := make(chan error, 1)
	_, addr := start(t, Options{NewConn: always(&funcs{data: echo, close: func(_ *Conn, err error) { closed <- err }})})
	tcp := dialTCP(t, addr)
	nc := tlsconn.Client(tcp, clientConfig)
	send(t, nc, "ping")
	send(t, tcp, "\x17\x03") // a truncated record
	tcp.CloseWrite()
	codec, got, _ := nc.Detach()
	got = codec.Decrypt(got, []byte(expectEnd(t, tcp)))
	if err := wait(t, closed); string(got) != "ping" || codec.Err() != io.EOF || err != io.EOF {
		t.Errorf("the client got %q, %v; the handler got %v", got, codec.Err(), err)
	}
}

func TestTLSCloseAbortsHandshakes(t *testing.T) {
	g, addr := start(t, Options{})
	nc := dialTCP(t, addr)
	eventually(t, "a handshake", func() bool { return g.TLSStats().Pending == 1 })
	g.Close()
	if expectEnd(t, nc); g.TLSStats() != (tlsconn.Stats{}) {
		t.Errorf("got %+v", g.TLSStats())
	}
}
