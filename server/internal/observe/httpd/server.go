// Package httpd runs a node's HTTP port: connection limits, access control for metrics, and health endpoints.
//
// It never runs on an event loop. Its few connections use the file descriptors that the node keeps for itself. At the
// limit it closes the idlest connection, so silent clients cannot lock out a probe and cause a restart.
package httpd

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"
)

// MaxConns limits the open connections, over all listeners.
const MaxConns = 64

const (
	maxHeaderBytes = 32 << 10 // generous, as browsers also send other programs' cookies for this host
	maxBodyBytes   = 64 << 10
	readTimeout    = 10 * time.Second
	writeTimeout   = 30 * time.Second // from the request header to the end of the response
	idleTimeout    = 2 * time.Minute  // longer than the usual scrape interval
	closeTimeout   = time.Second      // grace period for requests at shutdown
)

// Server serves HTTP at any number of listeners.
type Server struct {
	http   http.Server
	log    *slog.Logger
	cancel context.CancelFunc // ends the contexts of all requests
	wg     sync.WaitGroup

	conns struct {
		sync.Mutex                        // leaf lock
		since      map[net.Conn]time.Time // when each connection last began or ended a request
	}
}

// New returns a server that passes requests to h.
func New(h http.Handler, log *slog.Logger) *Server {
	ctx, cancel := context.WithCancel(context.Background())
	s := &Server{log: log, cancel: cancel}
	s.conns.since = make(map[net.Conn]time.Time)
	s.http = http.Server{
		Handler: http.MaxBytesHandler(h, maxBodyBytes), MaxHeaderBytes: maxHeaderBytes,
		ReadTimeout: readTimeout, WriteTimeout: writeTimeout, IdleTimeout: idleTimeout,
		BaseContext: func(net.Listener) context.Context { return ctx }, ConnState: s.track,
		ErrorLog: errorLog(log),
	}
	return s
}

// Serve accepts connections on l in the background until Close, which also closes l. Closing one of
// these connections must not block, which rules out tls.Conn.
func (s *Server) Serve(l net.Listener) {
	s.wg.Go(func() {
		if err := s.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			s.log.Error("the HTTP server failed", "addr", l.Addr().String(), "err", err)
		}
	})
}

// Close closes the listeners and all connections.
func (s *Server) Close() {
	s.cancel()
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if s.http.Shutdown(ctx) != nil {
		_ = s.http.Close() // only closing a listener can fail, and those are already closed
	}
	s.wg.Wait()
}

// track enforces MaxConns. For a new connection it runs on the accept goroutine, which thus waits for the eviction.
func (s *Server) track(c net.Conn, state http.ConnState) {
	if idlest := s.updateConn(c, state); idlest != nil {
		idlest.Close()
	}
}

// updateConn records c's state, and returns the connection to evict, if any.
func (s *Server) updateConn(c net.Conn, state http.ConnState) (idlest net.Conn) {
	s.conns.Lock()
	defer s.conns.Unlock()
	since := s.conns.since
	_, known := since[c]
	switch {
	case state == http.StateClosed || state == http.StateHijacked:
		delete(since, c)
	case known:
		since[c] = time.Now()
	case state == http.StateNew:
		if len(since) >= MaxConns {
			for other, t := range since {
				if idlest == nil || t.Before(since[idlest]) {
					idlest = other
				}
			}
			delete(since, idlest)
		}
		since[c] = time.Now()
	}
	return idlest
}
