// Package httpd is the HTTP port of a node: its limits, who may read the metrics, and the answers to health checks.
//
// It runs on goroutines of its own, never on an event loop. It has few connections, which come out of the open files that
// clients leave to the node. When there are too many, the one that has been quiet for longest is closed. So clients that
// connect and say nothing cannot keep a health check out, which would get the node restarted.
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

// Limits of the HTTP port.
const (
	maxConns       = 64               // connections at a time, at all addresses together
	maxHeaderBytes = 32 << 10         // of a request; browsers also send the cookies of other programs on the same host
	maxBodyBytes   = 64 << 10         // of a request
	readTimeout    = 10 * time.Second // for a request to arrive
	writeTimeout   = 30 * time.Second // from the header of a request to the end of its answer
	idleTimeout    = 2 * time.Minute  // between two requests; longer than the usual time between two scrapes
	closeTimeout   = time.Second      // for requests to end when the node stops
)

// Server serves HTTP at any number of listeners.
type Server struct {
	http   http.Server
	log    *slog.Logger
	cancel context.CancelFunc // ends the contexts of all requests
	wg     sync.WaitGroup

	conns struct {
		sync.Mutex                        // guards what follows; a leaf
		since      map[net.Conn]time.Time // when each last began or ended a request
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

// Serve accepts connections at l until Close, which also closes l. It does not wait.
func (s *Server) Serve(l net.Listener) {
	s.wg.Go(func() {
		if err := s.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			s.log.Error("the HTTP port has failed", "addr", l.Addr().String(), "err", err)
		}
	})
}

// Close closes the listeners and all connections.
func (s *Server) Close() {
	s.cancel()
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	if s.http.Shutdown(ctx) != nil {
		_ = s.http.Close() // it can only fail over listeners, which are closed already
	}
	s.wg.Wait()
}

// track keeps the connections within maxConns. The goroutine that accepts calls it for a new one, and so waits for the room.
func (s *Server) track(c net.Conn, state http.ConnState) {
	if quiet := s.note(c, state); quiet != nil {
		quiet.Close()
	}
}

// note records the state of a connection, and returns the connection that has to make room for it, or nil.
func (s *Server) note(c net.Conn, state http.ConnState) (quiet net.Conn) {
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
		if len(since) >= maxConns {
			for other, t := range since {
				if quiet == nil || t.Before(since[quiet]) {
					quiet = other
				}
			}
			delete(since, quiet)
		}
		since[c] = time.Now()
	}
	return quiet
}
