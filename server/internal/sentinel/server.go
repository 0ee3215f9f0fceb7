// Package sentinel answers as a Redis Sentinel, so that clients without cluster support find a live node.
//
// Every node serves every key, so any node can be a client's "master". Package control assigns the masters. This
// package serves no keys and is not on the path of requests, so it uses one goroutine for each connection instead of
// the event loops. Its clients may be unauthenticated: limits.go bounds what they can use.
package sentinel

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/tlsconn"
	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/resp"
)

// Settings are the settings that may change while the node runs.
type Settings struct {
	Password      string
	ExtraPassword string // is accepted too, unless it is empty
	MaxClients    int
	Hold          time.Duration // the longest wait of a lookup
}

// Options configure a [Server].
type Options struct {
	Cluster     Cluster
	Names       []string // the master names
	Settings    func() Settings
	NodeTimeout time.Duration
	Log         *slog.Logger

	Users  func() *acl.Users // the cluster's; call UsersChanged after a change
	ACLLog *acl.Log

	// ReplaceLoopback names, instead of a node's loopback address, the address to which the client has connected.
	ReplaceLoopback bool

	// DisconnectClients closes the connections of the client ports, and logs why.
	DisconnectClients func(why string)

	RedisVersion, Version string // for HELLO and INFO
}

// Server serves the sentinel ports of one node.
type Server struct {
	opt        Options
	commands   map[string]row // through the Server, because COMMAND reads the table that it is in
	started    time.Time
	ctx        context.Context // ends at Close
	cancel     context.CancelFunc
	wg         sync.WaitGroup
	handshakes *tlsconn.Acceptor

	mu        sync.Mutex // guards what follows
	listeners []net.Listener
	conns     map[*conn]struct{}
	lastID    int64
	probes    map[string]*probe // by node ID
	changed   chan struct{}     // closed and replaced by Refresh

	announcing sync.Mutex // serializes announcements, and guards announced
	announced  *Topology
}

// New returns a Server without listeners. The caller must close it.
func New(opt Options) *Server {
	s := &Server{
		opt: opt, commands: commands, started: time.Now(), conns: map[*conn]struct{}{}, probes: map[string]*probe{}, changed: make(chan struct{}),
		announced: opt.Cluster.Topology(),
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.handshakes = tlsconn.NewAcceptor(tlsconn.AcceptorOptions{
		MaxPending: func() int { return max(minHandshakes, opt.Settings().MaxClients-s.clients()) }, Logger: opt.Log,
		NotTLSReply: "-ERR this sentinel port requires TLS\r\n",
	})
	s.wg.Go(s.watch)
	return s
}

// Serve accepts clients at l in the background, with TLS unless config is nil. Close closes l.
func (s *Server) Serve(l net.Listener, config func() *tls.Config) {
	s.mu.Lock()
	s.listeners = append(s.listeners, l)
	s.mu.Unlock()
	s.wg.Go(func() {
		for s.ctx.Err() == nil {
			if s.handshakes.Congested() {
				s.sleep(time.Millisecond)
				continue
			}
			switch nc, err := l.Accept(); {
			case errors.Is(err, net.ErrClosed):
				return
			case err != nil: // the process may be out of descriptors
				s.opt.Log.Debug("could not accept a Sentinel client", "err", err)
				s.sleep(acceptRetry)
			case config == nil:
				s.admit(nc, false)
			default:
				s.handshakes.Accept(nc, config, func(c *tlsconn.Conn) { s.admit(c, true) })
			}
		}
	})
}

func (s *Server) clients() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}

// connections returns the clients, oldest first.
func (s *Server) connections() []*conn {
	s.mu.Lock()
	conns := slices.Collect(maps.Keys(s.conns))
	s.mu.Unlock()
	slices.SortFunc(conns, func(a, b *conn) int { return cmp.Compare(a.id, b.id) })
	return conns
}

// admit starts serving nc, or refuses it.
func (s *Server) admit(nc net.Conn, isTLS bool) {
	s.mu.Lock()
	if s.ctx.Err() == nil && (len(s.conns) < s.opt.Settings().MaxClients || s.evictLocked()) {
		s.lastID++
		c := newConn(s, nc, s.lastID, isTLS)
		s.conns[c] = struct{}{}
		s.wg.Go(func() {
			c.serve()
			s.mu.Lock()
			delete(s.conns, c)
			s.mu.Unlock()
		})
		s.mu.Unlock()
		return
	}
	s.mu.Unlock()
	if s.ctx.Err() == nil {
		_ = nc.SetWriteDeadline(time.Now().Add(closeTimeout))
		_, _ = nc.Write([]byte("-" + resp.ErrMaxClients + "\r\n"))
	}
	_ = nc.Close()
}

// evictLocked closes the oldest unauthenticated connection, so that idle ones cannot lock clients out. It reports
// whether there was one.
func (s *Server) evictLocked() bool {
	var oldest *conn
	for c := range s.conns {
		if !c.loggedIn.Load() && (oldest == nil || c.id < oldest.id) {
			oldest = c
		}
	}
	if oldest != nil {
		delete(s.conns, oldest)
		_ = oldest.nc.Close()
	}
	return oldest != nil
}

// Refresh tells the server that the topology or the lease may have changed. It does not block.
func (s *Server) Refresh() {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.changed)
	s.changed = make(chan struct{})
}

// nextRefresh returns a channel that the next Refresh closes.
func (s *Server) nextRefresh() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.changed
}

// Close sends subscribers the last changes, and closes all listeners and connections.
func (s *Server) Close() {
	s.announce()
	s.mu.Lock()
	s.cancel()
	for _, l := range s.listeners {
		_ = l.Close()
	}
	s.mu.Unlock()
	s.handshakes.Close()
	s.wg.Wait()
}

// sleep waits for d, or until the server closes.
func (s *Server) sleep(d time.Duration) {
	select {
	case <-s.ctx.Done():
	case <-time.After(d):
	}
}
