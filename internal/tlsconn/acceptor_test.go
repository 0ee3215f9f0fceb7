package tlsconn

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// fixture is an Acceptor in virtual time.
type fixture struct {
	*Acceptor
	t              *testing.T
	server, client *tls.Config
	log            bytes.Buffer
}

func withAcceptor(t *testing.T, maxPending int, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t}
		f.server, f.client = testenv.TLSConfigs()
		f.Acceptor = NewAcceptor(AcceptorOptions{
			MaxPending: func() int { return maxPending }, NotTLSReply: "use TLS", Logger: slog.New(slog.NewTextHandler(&f.log, nil)),
		})
		test(f)
		if f.Close(); f.heldPermits()+len(f.mu.pending)+len(f.mu.sources)+f.mu.input != 0 {
			t.Errorf("after Close: %d permits, %d handshakes, %d bytes", f.heldPermits(), len(f.mu.pending), f.mu.input)
		}
	})
}

// pipeFrom gives an in-memory pipe a source address.
type pipeFrom struct {
	net.Conn
	host byte
}

func (p pipeFrom) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, p.host)} }

// dial returns the client's end of a new connection. After a handshake, the server sends "ok" and closes.
func (f *fixture) dial(host byte) net.Conn {
	a, b := net.Pipe()
	f.Accept(pipeFrom{a, host}, func() *tls.Config { return f.server }, func(c *Conn) {
		io.WriteString(c, "ok")
		c.Close()
	})
	return b
}

func (f *fixture) served(nc net.Conn) bool {
	defer nc.Close()
	got, _ := io.ReadAll(Client(nc, f.client))
	return string(got) == "ok"
}

func (f *fixture) expect(want Stats) {
	f.t.Helper()
	if synctest.Wait(); f.Stats() != want {
		f.t.Errorf("got %+v, want %+v", f.Stats(), want)
	}
}

func clientHello(config *tls.Config) []byte {
	a, b := net.Pipe()
	defer a.Close()
	go tls.Client(b, config).Handshake()
	buf := make([]byte, MaxRecord)
	return buf[:must(a.Read(buf))]
}

// TestStalledHandshakes stalls clients at each stage. They must hold no permit, lock nobody out, and time out.
func TestStalledHandshakes(t *testing.T) {
	withAcceptor(t, 8, func(f *fixture) {
		hello, slow := clientHello(f.client), f.dial(2)
		for range 5 {
			f.dial(1)
			f.dial(1).Write(hello[:10])
			f.dial(1).Write(hello) // the server blocks in its write
			nc := f.dial(1)
			nc.Write(hello)
			go io.Copy(io.Discard, nc)
			synctest.Wait()
		}
		if f.expect(Stats{Pending: 8, Evicted: 13}); f.heldPermits() != 0 {
			f.t.Error("a stalled handshake holds a permit")
		}
		if !f.served(f.dial(1)) || !f.served(slow) {
			f.t.Error("a new client, or an old one from another host, is locked out")
		}
		f.expect(Stats{Pending: 6, Evicted: 14, Completed: 2})
		<-time.After(HandshakeTimeout)
		f.expect(Stats{TimedOut: 6, Evicted: 14, Completed: 2})
	})
}

func TestFewHandshakesCompute(t *testing.T) {
	withAcceptor(t, MaxHandshakes, func(f *fixture) {
		var computing atomic.Int64
		proceed, permits := make(chan struct{}), int64(allPermits())
		f.server.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
			computing.Add(1)
			<-proceed
			return nil, nil
		}
		for range permits + 5 {
			go f.served(f.dial(1))
		}
		if synctest.Wait(); computing.Load() != permits {
			f.t.Errorf("%d handshakes compute, want %d", computing.Load(), permits)
		}
		close(proceed)
		f.expect(Stats{Completed: permits + 5})
	})
}

func TestHandshakeMemory(t *testing.T) {
	// The record starts a ClientHello of 64 KB.
	record := append([]byte{typeHandshake, 3, 1, 0x40, 0, 1, 0, 0xff, 0xff}, make([]byte, MaxRecord-4)...)
	withAcceptor(t, MaxHandshakes, func(f *fixture) {
		nc := f.dial(1)
		nc.Write(bytes.Repeat(record, 5))
		f.expect(Stats{Failed: 1})
		small, large := f.dial(1), bytes.Repeat(record, 3)
		fit := int64(maxTotalInput / len(large))
		for range fit + 10 {
			f.dial(1).Write(large)
		}
		if f.expect(Stats{Failed: 1, Pending: fit + 1, Evicted: 10}); !f.served(small) {
			f.t.Error("a small handshake was evicted")
		}
	})
}

func TestFailuresAreExplained(t *testing.T) {
	for hint, misconfigure := range map[string]func(*fixture){
		"set tls-auth-clients":     func(f *fixture) { f.client.Certificates = nil },
		"tls-ca-cert-file":         func(f *fixture) { f.server.ClientCAs = x509.NewCertPool() },
		"trusts the CA":            func(f *fixture) { f.client.RootCAs = x509.NewCertPool() },
		"TLS versions":             func(f *fixture) { f.client.MaxVersion, f.server.MinVersion = tls.VersionTLS12, tls.VersionTLS13 },
		"no certificate is loaded": func(f *fixture) { f.server = nil },
	} {
		withAcceptor(t, 8, func(f *fixture) {
			misconfigure(f)
			nc := f.dial(1)
			if f.served(bufferedConn{nc, bufio.NewReaderSize(nc, MaxRecord)}) {
				f.t.Errorf("%s: the client is served", hint)
			}
			if f.expect(Stats{Failed: 1}); !strings.Contains(f.log.String(), hint) {
				f.t.Errorf("the log lacks %q: %s", hint, &f.log)
			}
		})
	}
}

// bufferedConn takes whole writes from a pipe, as a socket would.
type bufferedConn struct {
	net.Conn
	rd *bufio.Reader
}

func (c bufferedConn) Read(p []byte) (int, error) { return c.rd.Read(p) }

func TestPlaintextClient(t *testing.T) {
	withAcceptor(t, 8, func(f *fixture) {
		f.dial(1).Close() // a TCP health check
		for range 3 {
			nc := f.dial(1)
			io.WriteString(nc, "AUTH swordfish\r\n")
			if got, _ := io.ReadAll(nc); string(got) != "use TLS" {
				f.t.Errorf("got %q", got)
			}
		}
		f.expect(Stats{Failed: 3})
		if log := f.log.String(); !strings.Contains(log, "sent plaintext") || strings.Contains(log, "swordfish") {
			f.t.Errorf("log: %s", log)
		}
	})
}
