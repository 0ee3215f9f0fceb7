package bus

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/tlsconf"
	"github.com/ringcache/ringcache/internal/tlsconn"
)

// policyOf returns a policy with a self-signed certificate if certs is nil.
func policyOf(tb testing.TB, mode TLSMode, certs *testenv.Certs, secrets ...string) Policy {
	tb.Helper()
	var o tlsconf.Options
	if certs != nil {
		o.CAFile, o.Pair = certs.CAFile, tlsconf.KeyPair{CertFile: certs.CertFile, KeyFile: certs.KeyFile}
	}
	src, err := tlsconf.NewSource(o)
	if err != nil {
		tb.Fatal(err)
	}
	return Policy{Secrets: secrets, TLS: mode, Server: src.Bus().Server, Client: src.Bus().Client, CAs: src.Bus().CAs}
}

func guarded(node string, p Policy) Identity {
	id := identity(node, "c", "")
	id.Guard = NewGuard(p)
	return id
}

// connect dials a new listener, which echoes.
func connect(t *testing.T, listener, dialer Identity) (net.Conn, error) {
	t.Helper()
	l, _ := listen(t, listener)
	l.Handle(KindProxy, echo(make(chan Peer, 1)))
	nc, _, err := dial(t, l, KindProxy, dialer, "")
	if err == nil {
		if nc = WithRawSyscalls(nc); !echoes(nc) {
			t.Fatal("the connection does not work")
		}
	}
	return nc, err
}

func echoes(nc net.Conn) bool {
	got := make([]byte, 1)
	_, _ = nc.Write([]byte("x"))
	_, _ = nc.Read(got)
	return got[0] == 'x'
}

func TestNodesConnectIfTheyShareASecret(t *testing.T) {
	steps := [][]string{{NoSecret}, {NoSecret, "a"}, {"a", NoSecret}, {"a"}, {"a", "b"}, {"b", "a"}, {"b"}}
	for _, keys := range []Keys{nil, keyring{}, keyring{[]string{"k"}, true, "p"}} {
		for _, accepted := range steps {
			a := guarded("a", Policy{Secrets: accepted})
			a.Keys = keys
			l, _ := listen(t, a)
			l.Handle(KindControl, echo(make(chan Peer, len(steps))))
			for _, tried := range steps {
				b := guarded("b", Policy{Secrets: tried})
				b.Keys = keys
				nc, _, err := dial(t, l, KindControl, b, "")
				first := slices.IndexFunc(tried, func(s string) bool { return slices.Contains(accepted, s) })
				if first < 0 && !errors.Is(err, ErrSecret) || first >= 0 && (err != nil || b.SecretOf(nc) != tried[first]) {
					t.Errorf("%q to %q with %v: %v", tried, accepted, keys, err)
				}
			}
		}
	}
}

func TestNoSecretStillNeedsTheMemberKey(t *testing.T) {
	a := guarded("a", Policy{Secrets: []string{"s", NoSecret}})
	a.Keys = keyring{[]string{"k"}, true, "p"}
	if _, err := connect(t, a, identity("b", "c", "")); !errors.Is(err, ErrSecret) {
		t.Fatal(err)
	}
}

func TestTLSModes(t *testing.T) {
	for listener := range TLSRequired + 1 {
		for dialer := range TLSRequired + 1 {
			b := guarded("b", policyOf(t, dialer, nil, "s"))
			nc, err := connect(t, guarded("a", policyOf(t, listener, nil, "s")), b)
			_, isTLS := unguarded(nc).(*tlsconn.Conn)
			refused := min(listener, dialer) == TLSOff && max(listener, dialer) == TLSRequired
			if (err != nil) != refused || isTLS != (min(listener, dialer) > TLSOff) || b.Guard.CertError(time.Now()) != "" ||
				refused && !strings.Contains(err.Error(), "TLS") && !strings.Contains(err.Error(), "tls-cluster") {
				t.Errorf("mode %d to mode %d: TLS %v, %v", dialer, listener, isTLS, err)
			}
		}
	}
}

func TestTLSNeedsTheCertificateAndTheSecret(t *testing.T) {
	ours, other := testenv.NewCerts(t), testenv.NewCerts(t)
	member := policyOf(t, TLSRequired, ours, "s")
	if _, err := connect(t, guarded("a", member), guarded("b", member)); err != nil {
		t.Fatal(err)
	}
	for name, p := range map[string]Policy{
		"no secret":      policyOf(t, TLSRequired, ours, NoSecret),
		"another secret": policyOf(t, TLSRequired, ours, "x"),
		"another CA":     policyOf(t, TLSRequired, other, "s"),
		"self-signed":    policyOf(t, TLSRequired, nil, "s"),
	} {
		for _, sides := range [][2]Policy{{member, p}, {p, member}} {
			if _, err := connect(t, guarded("a", sides[0]), guarded("b", sides[1])); err == nil {
				t.Errorf("%s: connected", name)
			}
		}
	}
}

func TestOptionalTLSReportsARejectedCertificate(t *testing.T) {
	b := guarded("b", policyOf(t, TLSOptional, testenv.NewCerts(t), "s"))
	before := time.Now()
	if _, err := connect(t, guarded("a", policyOf(t, TLSOptional, nil, "s")), b); err != nil {
		t.Fatal(err)
	}
	if got := b.Guard.CertError(before); !strings.Contains(got, "x509") || b.Guard.CertError(time.Now().Add(2*certErrorLifetime)) != "" {
		t.Errorf("got %q, or it does not expire", got)
	}
}

// A proxy that terminates TLS makes two sessions, and a proof is valid in only one.
func TestProofIsBoundToTheSession(t *testing.T) {
	p := policyOf(t, TLSRequired, nil, "s")
	l, _ := listen(t, guarded("a", p))
	l.Handle(KindProxy, echo(make(chan Peer, 1)))
	back, err := tls.Dial("tcp", l.Addr().String(), p.Client)
	if err != nil {
		t.Fatal(err)
	}
	near, far := net.Pipe()
	front := tls.Server(far, p.Server)
	var copying sync.WaitGroup
	defer copying.Wait()
	defer back.Close()
	defer near.Close()
	copying.Go(func() { _, _ = io.Copy(front, back) })
	copying.Go(func() { _, _ = io.Copy(back, front) })
	_, err = clientHandshakeTLS(tlsconn.Client(near, p.Client), KindProxy, guarded("b", p), []byte("s"))
	if !errors.Is(err, ErrSecret) || errors.As(err, new(tlsError)) {
		t.Fatal(err)
	}
}

func TestPolicyAppliesToOpenConnections(t *testing.T) {
	ca, otherCA := testenv.NewCerts(t), testenv.NewCerts(t)
	plain, secured := Policy{Secrets: []string{"a"}}, policyOf(t, TLSOptional, ca, "a")
	for name, tt := range map[string]struct {
		before, after Policy
		closed        int
	}{
		"a secret is added":      {plain, Policy{Secrets: []string{"b", "a"}}, 0},
		"the secret is dropped":  {plain, Policy{Secrets: []string{"b"}}, 1},
		"none is dropped":        {Policy{Secrets: []string{NoSecret, "a"}}, plain, 1},
		"TLS becomes optional":   {plain, secured, 0},
		"plaintext is forbidden": {plain, policyOf(t, TLSRequired, ca, "a"), 1},
		"TLS was in use":         {secured, policyOf(t, TLSRequired, ca, "a"), 0},
		"the CA is dropped":      {secured, policyOf(t, TLSOptional, otherCA, "a"), 1},
		"the first CA":           {policyOf(t, TLSOptional, nil, "a"), secured, 1},
	} {
		for side := range 2 {
			ids := [2]Identity{guarded("a", tt.before), guarded("b", tt.before)}
			nc, err := connect(t, ids[0], ids[1])
			if err != nil {
				t.Fatal(err)
			}
			if closed := ids[side].Guard.Set(tt.after); closed != tt.closed || echoes(nc) != (closed == 0) {
				t.Errorf("%s on side %d: %d closed", name, side, closed)
			}
			if _ = nc.Close(); len(ids[1].Guard.mu.conns) != 0 {
				t.Errorf("%s: a closed connection is still registered", name)
			}
		}
	}
}

func TestRevocationDuringHandshakeAndHandover(t *testing.T) {
	for dropAt := range 3 {
		old := Policy{Secrets: []string{"old"}}
		g := NewGuard(old)
		socket, _ := net.Pipe()
		c := &guardedConn{Conn: socket, secret: "old"}
		var err error
		steps := []func(){
			func() { _, err = g.watch(c, &old) },
			func() { c.Handover(func(why error) { err = why }) },
		}
		for _, step := range slices.Insert(steps, dropAt, func() { g.Set(Policy{Secrets: []string{"new"}}) }) {
			step()
		}
		if !errors.Is(err, errSecretDropped) || len(g.mu.conns) != 0 {
			t.Errorf("dropped before step %d: %v", dropAt, err)
		}
	}
}

func TestTryWriterNeverBlocks(t *testing.T) {
	for _, mode := range []TLSMode{TLSOff, TLSRequired} {
		p := policyOf(t, mode, nil, "s")
		l, _ := listen(t, guarded("a", p))
		accepted := make(chan net.Conn, 1)
		l.Handle(KindTxn, func(nc net.Conn, _ Peer) { accepted <- nc })
		nc, _, err := dial(t, l, KindTxn, guarded("b", p), "")
		if err != nil {
			t.Fatal(err)
		}
		try, chunk := TryWriter(nc), bytes.Repeat([]byte("0123456"), 3000)
		var sent []byte
		for n := try(chunk); n > 0; n = try(chunk) { // until the socket is full
			sent = append(sent, chunk[:n]...)
		}
		far, got := <-accepted, make([]byte, len(sent))
		if _, err := io.ReadFull(far, got); err != nil || len(sent) == 0 || !bytes.Equal(got, sent) {
			t.Errorf("mode %d: %d bytes, %v", mode, len(sent), err)
		}
		_ = far.Close()
	}
}

// recordedConn is a dialConn that keeps what is written.
type recordedConn struct {
	dialConn
	out []byte
}

func (c *recordedConn) Write(p []byte) (int, error) { c.out = append(c.out, p...); return len(p), nil }
func (c *recordedConn) Close() error                { return nil }

func FuzzNegotiate(f *testing.F) {
	policy, client := policyOf(f, TLSOptional, nil, "a", "b"), replying(nil)
	_ = tls.Client(client, policy.Client).Handshake()
	for mode := range byte(TLSRequired + 1) {
		f.Add(client.out, mode)
		f.Add(append((&hello{Kind: KindRaft, Auth: true, Cluster: "c", Node: "b"}).bytes(), make([]byte, proofSize)...), mode)
	}
	f.Fuzz(func(t *testing.T, in []byte, mode byte) {
		p := policy
		p.TLS = TLSMode(mode) % (TLSRequired + 1)
		l := &Listener{id: guarded("a", p), tls: tlsconn.NewAcceptor(tlsconn.AcceptorOptions{})}
		defer l.tls.Close()
		if nc, _, err := l.negotiate(replying(in), &p); err == nil {
			if _, _, err := serverHandshake(nc, l.id, func(hello) error { return nil }); err == nil || p.TLS == TLSRequired {
				t.Fatal("the listener accepts fixed bytes")
			}
		}
		if _, err := clientHandshakeTLS(tlsconn.Client(replying(in), p.Client), KindRaft, l.id, []byte("a")); err == nil {
			t.Fatal("the dialer accepts fixed bytes")
		}
	})
}
