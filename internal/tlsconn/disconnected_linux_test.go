package tlsconn

import (
	"crypto/tls"
	"errors"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !done(); <-time.After(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("timed out waiting until", what)
		}
	}
}

func TestNoSignatureForDisconnectedClient(t *testing.T) {
	for _, want := range []error{nil, errAbandoned} {
		a := NewAcceptor(AcceptorOptions{})
		release := a.holdPermits(allPermits())
		sc, cc := testenv.TLSConfigs()
		answered := false
		sc.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
			answered = true
			return nil, nil
		}
		accepted, dialed := sockets(t)
		server, done := Server(accepted, sc), make(chan error)
		if want == nil {
			go Client(dialed, cc).Handshake()
		} else {
			dialed.Write(clientHello(cc))
			dialed.Close()
			await(t, "the FIN arrives", func() bool { return disconnected(server.raw) })
		}
		go func() { done <- a.Handshake(server) }()
		await(t, "the handshake is queued", func() bool {
			a.mu.Lock()
			defer a.mu.Unlock()
			return len(a.mu.permits.starting) == 1
		})
		release()
		if err := <-done; !errors.Is(err, want) || answered != (want == nil) || a.heldPermits() != 0 {
			t.Errorf("got %v, want %v; answered %v, %d permits held", err, want, answered, a.heldPermits())
		}
	}
}
