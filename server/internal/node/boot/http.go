package boot

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"syscall"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/ports"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/observe/health"
	"github.com/ringcache/ringcache/server/internal/observe/httpd"
	"github.com/ringcache/ringcache/server/internal/observe/metrics"
)

// awaitHTTPPort waits until the HTTP port is free. It runs before joining, so that a busy port causes no failover.
func awaitHTTPPort(ctx context.Context, log *slog.Logger, cfg *config.Config) error {
	addrs, err := cfg.HTTPAddrs()
	if err != nil {
		return err
	}
	if err := ports.Await(ctx, log, addrs); errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("--http-port %d: %w; choose another port (each node on a machine needs its own)", cfg.HTTPPort, err)
	} else if err != nil {
		return fmt.Errorf("--http-port %d: %w", cfg.HTTPPort, err)
	}
	return nil
}

// serveHTTP opens the HTTP port, if configured, until stop is called. ctx is canceled when shutdown is signalled.
func serveHTTP(ctx context.Context, w runningNode) (stop func(), err error) {
	// Other nodes query the checker, so it is needed even without an HTTP port.
	checker := health.New(func() health.State { return healthState(ctx, w) }, w.topics, w.control.IsCurrentIncarnation)
	cfg := w.settings.Load()
	addrs, err := cfg.HTTPAddrs()
	if err != nil || len(addrs) == 0 {
		return func() {}, err
	}
	hosts, guesses := httpd.ParseHosts(cfg.HTTPHosts), new(httpd.LoginLimiter)
	s := httpd.New(requireTLS(w.settings, &httpd.Routes{
		Metrics:   metrics.Handler(w.server.Table(), func() *metrics.Snapshot { return metricsSnapshot(ctx, w) }),
		Dashboard: newDashboard(w, hosts, guesses), Ready: checker, Access: w.users, Hosts: hosts, Limiter: guesses,
	}), w.log)
	handshakes := newHTTPSAcceptor(w.log)
	for _, addr := range addrs {
		var l net.Listener
		if err := ports.Listen(ctx, w.log, addr, func() (err error) {
			l, err = net.Listen("tcp", addr)
			return err
		}); err != nil {
			s.Close()
			return nil, fmt.Errorf("--http-port %d: %w", cfg.HTTPPort, err)
		}
		s.Serve(httpsListener{l, w.settings, w.server.Certificates(), handshakes})
		w.log.Info("serving HTTP", "addr", l.Addr().String())
	}
	return s.Close, nil
}

// healthState collects the inputs of the health checks.
func healthState(ctx context.Context, w runningNode) health.State {
	self, view := w.control.Self(), w.control.View()
	s := health.State{
		Self: string(self), Listening: w.server.HasListened(), Stopping: ctx.Err() != nil || view.Nodes[self].Leaving,
		Leased: control.Mono() < w.control.LeaseUntil(), Status: new(client.Status), Journal: w.server.Journal(),
		Degraded: view.Nodes[self].Degraded, TakingOver: w.server.TakingOver(),
		// older nodes have no scripts to sync
		SyncingScripts: w.control.Level() >= feature.Scripts && !w.server.HasScripts(),
	}
	select {
	case <-w.control.Removed():
		s.Removed = true
	default:
	}
	for _, n := range view.Nodes {
		if n.Leaving && n.State != control.StateDown {
			s.Leaving++
		}
	}
	_ = json.Unmarshal(w.server.Node().StatusJSON(), s.Status) // our own JSON; on error the node counts as a non-member
	return s
}

func metricsSnapshot(ctx context.Context, w runningNode) *metrics.Snapshot {
	state := healthState(ctx, w)
	s := &metrics.Snapshot{
		Snapshot: w.server.Node().Stats(), Cluster: state.Status, Serving: state.NotServing() == "",
		Self: client.NodeStatus{ID: state.Self, Addr: w.topics.Self().Addr, Zone: w.settings.Load().Zone},
	}
	for _, n := range state.Status.Nodes {
		if n.ID == state.Self {
			s.Self = n
		}
	}
	return s
}
