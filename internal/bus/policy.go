package bus

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/tlsconn"
)

// NoSecret in Policy.Secrets stands for what a node without a cluster secret does: it authenticates with
// Identity.Keys, or not at all.
const NoSecret = ""

// TLSMode is a value of the setting tls-cluster.
type TLSMode uint8

// The TLS modes, in the order in which a running cluster goes through them.
const (
	TLSOff      TLSMode = iota
	TLSOptional         // accept both; dial with TLS, and without if that fails
	TLSRequired
)

// Policy says which connections a node makes and accepts. It is immutable.
type Policy struct {
	// Secrets are all accepted, and tried in this order when dialing. The list must not be empty.
	Secrets []string

	TLS TLSMode
	// Server and Client must check chains in VerifyConnection. They may be nil with TLSOff.
	Server, Client *tls.Config
	// CAs are the certificates that they trust. When the list changes, open connections are verified again.
	CAs []*x509.Certificate
}

// HasSecret reports whether the node has a cluster secret, even if it does not require one.
func (p *Policy) HasSecret() bool {
	return slices.ContainsFunc(p.Secrets, func(s string) bool { return s != NoSecret })
}

// RequiresSecret reports whether only a cluster secret authenticates a peer.
func (p *Policy) RequiresSecret() bool { return !slices.Contains(p.Secrets, NoSecret) }

// Policy returns the node's current policy.
func (id Identity) Policy() *Policy {
	if id.Guard != nil {
		return id.Guard.policy.Load()
	}
	return &Policy{Secrets: []string{string(id.Secret)}}
}

// SecretOf returns the cluster secret that authenticated one of this node's connections, or NoSecret.
func (id Identity) SecretOf(nc net.Conn) string {
	if c, ok := nc.(*guardedConn); ok {
		return c.secret
	}
	return string(id.Secret)
}

// Reasons for closing an established connection.
var (
	errSecretDropped = errors.New("the connection's credentials are no longer accepted")
	errPlaintext     = errors.New("the connection does not use TLS, which is now required")
)

// check returns the reason why p forbids a connection that the policy before allowed.
func (p *Policy) check(c *guardedConn, before *Policy) error {
	secured, isTLS := c.Conn.(*tlsconn.Conn)
	switch {
	case !slices.Contains(p.Secrets, c.secret):
		return errSecretDropped
	case !isTLS && p.TLS == TLSRequired:
		return errPlaintext
	case !isTLS || slices.EqualFunc(p.CAs, before.CAs, (*x509.Certificate).Equal):
		return nil
	}
	config := p.Server
	if c.dialed {
		config = p.Client
	}
	if config != nil && config.VerifyConnection != nil {
		return config.VerifyConnection(secured.ConnectionState())
	}
	return nil
}

// Guard holds a node's changeable Policy, and enforces it on established connections too. Otherwise the holder of a
// dropped secret could keep its connections forever. A Guard is safe for concurrent use.
type Guard struct {
	policy atomic.Pointer[Policy] // changes under mu

	mu struct {
		sync.Mutex
		conns       map[*guardedConn]struct{}
		certError   string
		certErrorAt time.Time
	}
}

// NewGuard returns a Guard with the initial policy p.
func NewGuard(p Policy) *Guard {
	g := new(Guard)
	g.mu.conns = map[*guardedConn]struct{}{}
	g.policy.Store(&p)
	return g
}

// Set replaces the policy, closes the connections that p forbids, and returns their number. Their owners reconnect
// and resume, as after a TCP reset.
func (g *Guard) Set(p Policy) (closed int) {
	g.mu.Lock()
	before := g.policy.Swap(&p)
	conns := make([]*guardedConn, 0, len(g.mu.conns))
	for c := range g.mu.conns {
		conns = append(conns, c)
	}
	g.mu.Unlock()
	for _, c := range conns {
		if err := p.check(c, before); err != nil {
			c.revoke(err)
			closed++
		}
	}
	return closed
}

// watch registers a connection whose handshake began under the policy began. It fails if the policy has changed
// meanwhile and forbids the connection. A nil Guard returns the bare connection.
func (g *Guard) watch(c *guardedConn, began *Policy) (net.Conn, error) {
	if g == nil {
		return c.Conn, nil
	}
	c.guard = g
	g.mu.Lock()
	g.mu.conns[c] = struct{}{}
	now := g.policy.Load()
	g.mu.Unlock()
	if err := now.check(c, began); err != nil {
		c.release()
		return nil, err
	}
	return c, nil
}

// certErrorLifetime is how long CertError reports a failure. Gossip dials often enough to renew one that persists.
const certErrorLifetime = time.Minute

// CertError returns why a certificate was rejected in one of this node's recent dials, or "". With TLSOptional such a
// dial succeeds in plaintext, so nothing else shows that TLSRequired would partition the cluster.
func (g *Guard) CertError(now time.Time) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	if now.Sub(g.mu.certErrorAt) > certErrorLifetime {
		return ""
	}
	return g.mu.certError
}

func (g *Guard) recordCertError(addr string, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.certError, g.mu.certErrorAt = clip(addr+": "+err.Error()), time.Now()
}

// guardedConn is an established connection that its Guard can close.
type guardedConn struct {
	net.Conn        // the socket, or a *tlsconn.Conn
	secret   string // the entry of Policy.Secrets that authenticated it
	dialed   bool
	guard    *Guard

	// guard.mu guards these.
	abort   func(error) // set by Handover
	revoked error
}

func (c *guardedConn) Close() error {
	c.release()
	return c.Conn.Close()
}

// Handover gives the connection to an event loop, which must call release when it has closed it. The Guard then calls
// abort instead of closing the socket itself.
func (c *guardedConn) Handover(abort func(error)) (inner net.Conn, release func()) {
	c.guard.mu.Lock()
	c.abort = abort
	revoked := c.revoked
	c.guard.mu.Unlock()
	if revoked != nil {
		abort(revoked) // the loop may duplicate the descriptor before revoke closes it
	}
	return c.Conn, c.release
}

func (c *guardedConn) release() {
	c.guard.mu.Lock()
	defer c.guard.mu.Unlock()
	delete(c.guard.mu.conns, c)
}

func (c *guardedConn) revoke(why error) {
	c.guard.mu.Lock()
	delete(c.guard.mu.conns, c)
	c.revoked = why
	abort := c.abort
	c.guard.mu.Unlock()
	if abort != nil {
		abort(why)
	} else {
		_ = Socket(c).Close()
	}
}
