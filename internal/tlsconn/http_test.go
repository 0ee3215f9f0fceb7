package tlsconn

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// oneConn is a listener that fails after one connection, which an http.Server goes on serving.
type oneConn struct {
	net.Listener
	nc net.Conn
}

func (*oneConn) Close() error { return nil }

func (l *oneConn) Accept() (nc net.Conn, err error) {
	if nc, l.nc = l.nc, nil; nc == nil {
		err = net.ErrClosed
	}
	return nc, err
}

// dialHTTP connects to a server that replies with the name in the client's certificate.
func (f *fixture) dialHTTP() net.Conn {
	a, b := net.Pipe()
	http.Serve(&oneConn{nc: f.ForHTTP(a, f.server)}, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Name", r.TLS.VerifiedChains[0][0].Subject.CommonName)
	}))
	return b
}

func TestFewHTTPHandshakesCompute(t *testing.T) {
	withAcceptor(t, MaxHandshakes, func(f *fixture) {
		var computing, served atomic.Int64
		proceed, permits := make(chan struct{}), int64(allPermits())
		f.server.SessionTicketsDisabled = true // a pipe has no buffer for them
		f.server.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
			computing.Add(1)
			<-proceed
			return nil, nil
		}
		for range permits + 5 {
			go func() {
				c := Client(f.dialHTTP(), f.client)
				defer c.Close()
				for range 2 { // the connection outlives the handshake's deadline
					io.WriteString(c, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
					if r, err := http.ReadResponse(bufio.NewReader(c), nil); err == nil && r.Body.Close() == nil && r.Header.Get("Name") == "alice" {
						served.Add(1)
					}
					<-time.After(2 * HandshakeTimeout)
				}
			}()
		}
		if synctest.Wait(); computing.Load() != permits {
			f.t.Errorf("%d handshakes compute, want %d", computing.Load(), permits)
		}
		close(proceed)
		if <-time.After(5 * HandshakeTimeout); served.Load() != 2*(permits+5) {
			f.t.Errorf("%d requests were served", served.Load())
		}
	})
}

func TestFailedHTTPHandshakes(t *testing.T) {
	withAcceptor(t, MaxHandshakes, func(f *fixture) {
		for input, want := range map[string]string{"\x16": "", "GET / HTTP/1.1\r\n\r\n": "use TLS"} {
			nc := f.dialHTTP()
			io.WriteString(nc, input)
			if got, _ := io.ReadAll(nc); string(got) != want {
				f.t.Errorf("%q: got %q", input, got)
			}
		}
	})
}
