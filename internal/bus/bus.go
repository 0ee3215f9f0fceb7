// Package bus provides authenticated connections between the nodes of one cluster.
//
// Each node has one TCP listener. A connection starts with an HMAC challenge-response handshake, which states its Kind
// and rejects unauthenticated peers and nodes of other clusters. Only then does the handler of that kind get it. The
// package also redials (Channel) and frames forwarded requests (Header), but never interprets those requests.
//
// A Policy lists the accepted secrets, and says whether the handshake and all that follows run inside TLS.
package bus

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/tlsconn"
)

// Kind says what a connection is for.
type Kind byte

// The kinds of connections.
const (
	KindProxy       Kind = 'P' // requests forwarded to a primary; see Header
	KindRaft        Kind = 'R' // Raft RPCs
	KindGossip      Kind = 'G' // gossip push/pull and fallback pings
	KindControl     Kind = 'C' // control RPCs; the only kind open to a node that has no cluster yet
	KindReplication Kind = 'S' // replication streams
	KindTxn         Kind = 'T' // distributed transactions
	KindEvents      Kind = 'N' // pub/sub messages and other events for clients
)

// String names the kind for log lines.
func (k Kind) String() string {
	switch k {
	case KindProxy:
		return "proxy"
	case KindRaft:
		return "raft"
	case KindGossip:
		return "gossip"
	case KindControl:
		return "control"
	case KindReplication:
		return "replication"
	case KindTxn:
		return "transactions"
	case KindEvents:
		return "news"
	}
	return fmt.Sprintf("kind %#x", byte(k))
}

const (
	// handshakeTimeout bounds a whole handshake: it costs a few round trips, so only a hung peer takes longer.
	handshakeTimeout = 3 * time.Second
	// acceptBackoff is the delay after a failed accept, for example for lack of file descriptors.
	acceptBackoff = 50 * time.Millisecond
	// logInterval rate-limits warnings about refused connections, so that a port scanner cannot fill the disk.
	logInterval = time.Second
)

// Identity holds a node's IDs and credentials for handshakes, and the network that it uses.
type Identity struct {
	ClusterID func() string // "" while the node has no cluster
	NodeID    string
	Guard     *Guard  // holds the node's Policy
	Secret    []byte  // without a Guard: the only cluster secret, and there is no TLS
	Keys      Keys    // used in place of NoSecret; if nil, that means no authentication
	KeysOnly  bool    // dial with Keys even if there is a secret
	Network   Network // nil: the system's TCP and UDP
}

// Peer is the other side of a connection after the handshake.
type Peer struct {
	NodeID    string
	ClusterID string // "" when the peer has no cluster yet (KindControl only)
	Addr      string // remote host:port
	Proof     Proof  // how the peer authenticated; set only for accepted connections
}

// Listener accepts the connections of other nodes on one TCP port and hands each to the handler of its kind.
type Listener struct {
	ln       net.Listener
	id       Identity
	log      *slog.Logger
	pending  pending
	tls      *tlsconn.Acceptor // limits the CPU time and memory of TLS handshakes
	done     chan struct{}
	wg       sync.WaitGroup // the accept loop and the handshakes
	handlers sync.WaitGroup // running handlers

	mu struct {
		sync.Mutex
		handlers  map[Kind]func(net.Conn, Peer)
		closed    bool
		lastLog   time.Time // when a refusal was last logged
		unlogged  int       // refusals since lastLog
		handshake time.Duration
	}
}

// Listen opens the bus port. Connections are accepted at once; a kind without a handler is refused with ErrKind.
func Listen(addr string, id Identity, log *slog.Logger) (*Listener, error) {
	if id.ClusterID == nil || id.NodeID == "" || len(id.NodeID) > MaxID {
		return nil, fmt.Errorf("an identity needs a node id of 1 to %d bytes and a cluster id function", MaxID)
	}
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	ln, err := id.Net().Listen(addr)
	if err != nil {
		return nil, fmt.Errorf("opening the bus port: %w", err)
	}
	l := &Listener{ln: ln, id: id, log: log, done: make(chan struct{})}
	l.tls = tlsconn.NewAcceptor(tlsconn.AcceptorOptions{MaxPending: func() int { return maxPending }, Logger: log})
	l.mu.handlers = map[Kind]func(net.Conn, Peer){}
	l.mu.handshake = handshakeTimeout
	l.wg.Add(1)
	go l.accept()
	return l, nil
}

// Addr returns the address that the listener is bound to.
func (l *Listener) Addr() net.Addr { return l.ln.Addr() }

// Identity returns this node's identity, which the node also uses to dial.
func (l *Listener) Identity() Identity { return l.id }

// Handle registers fn for connections of kind k, or refuses that kind if fn is nil. fn runs on its own goroutine after
// the handshake, and owns the connection, which has no deadline.
func (l *Listener) Handle(k Kind, fn func(nc net.Conn, from Peer)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if fn == nil {
		delete(l.mu.handlers, k)
		return
	}
	l.mu.handlers[k] = fn
}

// Close stops accepting, aborts pending handshakes and waits for them. Connections that handlers own stay open.
func (l *Listener) Close() {
	l.mu.Lock()
	if l.mu.closed {
		l.mu.Unlock()
		return
	}
	l.mu.closed = true
	l.mu.Unlock()
	close(l.done)
	_ = l.ln.Close()
	l.pending.close()
	l.tls.Close()
	l.wg.Wait()
}

// Wait blocks until all handlers have returned. Call it after Close, once the owners of the handlers have stopped.
func (l *Listener) Wait() { l.handlers.Wait() }

func (l *Listener) accept() {
	defer l.wg.Done()
	for {
		nc, err := l.ln.Accept()
		if err != nil {
			select {
			case <-l.done:
				return
			case <-time.After(acceptBackoff):
				l.logRefusal("", fmt.Errorf("accepting: %w", err))
				continue
			}
		}
		l.mu.Lock()
		deadline := time.Now().Add(l.mu.handshake)
		l.mu.Unlock()
		c := l.pending.add(nc, deadline)
		if c == nil {
			l.logRefusal(nc.RemoteAddr().String(), ErrBusy)
			_ = nc.Close()
			continue
		}
		l.wg.Add(1)
		go l.handshake(c)
	}
}

// handshake authenticates an accepted connection and passes it to its handler.
func (l *Listener) handshake(c *pendingConn) {
	defer l.wg.Done()
	var (
		fn   func(net.Conn, Peer)
		h    hello
		cred credential
	)
	policy := l.id.Policy()
	during, nc, err := l.negotiate(c.nc, policy)
	if err == nil {
		h, cred, err = serverHandshake(during, l.id, func(h hello) (err error) {
			if !l.pending.markAuthenticated(c) {
				return ErrBusy
			}
			fn, err = l.admit(h)
			return err
		})
	}
	evicted, closed := l.pending.finish(c)
	switch {
	case closed:
		_ = c.nc.Close()
		return
	case evicted:
		err = ErrBusy
	case err == nil:
		err = nc.SetDeadline(time.Time{})
	}
	if err == nil {
		nc, err = l.id.Guard.watch(&guardedConn{Conn: nc, secret: cred.secret}, policy)
	}
	if err != nil {
		_ = c.nc.Close()
		l.logRefusal(c.nc.RemoteAddr().String(), err)
		return
	}
	from := Peer{NodeID: h.Node, ClusterID: h.Cluster, Addr: nc.RemoteAddr().String(), Proof: cred.level}
	l.handlers.Go(func() { fn(nc, from) })
}

var errNoCluster = fmt.Errorf("%w: this node has no cluster yet", ErrKind)

// admit returns the handler for an authenticated peer, or the reason for refusing the peer.
func (l *Listener) admit(h hello) (func(net.Conn, Peer), error) {
	mine := l.id.ClusterID()
	switch {
	case h.Node == l.id.NodeID:
		return nil, ErrSelf
	case h.Kind == KindControl && h.Cluster == "":
		// A node that asks to join has no cluster yet.
	case h.Cluster == "":
		return nil, fmt.Errorf("%w: the connecting node has no cluster yet", ErrCluster)
	case mine == "":
		return nil, errNoCluster
	case h.Cluster != mine:
		return nil, fmt.Errorf("%w: cluster %s, not %s", ErrCluster, mine, h.Cluster)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	fn := l.mu.handlers[h.Kind]
	if fn == nil {
		return nil, fmt.Errorf("%w: %s", ErrKind, h.Kind)
	}
	return fn, nil
}

// logRefusal logs a refused connection, with at most one warning per logInterval. Refusals that are normal while nodes
// start, stop and turn on TLS are logged at debug level.
func (l *Listener) logRefusal(from string, err error) {
	normal := []error{ErrKind, errNoHello, ErrSelf, errNoTLS, errMembershipQuery}
	if slices.ContainsFunc(normal, func(e error) bool { return errors.Is(err, e) }) {
		l.log.Debug("bus connection refused", "from", from, "err", err)
		return
	}
	l.mu.Lock()
	now := time.Now()
	if now.Sub(l.mu.lastLog) < logInterval {
		l.mu.unlogged++
		l.mu.Unlock()
		return
	}
	unlogged := l.mu.unlogged
	l.mu.lastLog, l.mu.unlogged = now, 0
	l.mu.Unlock()
	l.log.Warn("bus connection refused", "from", from, "err", err, "unlogged_before", unlogged)
}
