package boot

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/ports"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/node"
)

// A node that cannot join its cluster must not look healthy: a rolling restart would go on and stop the nodes that have
// the data. So the client ports stay closed, and systemd is told nothing, until control.Plane.AwaitAdmission returns.
// Before that, awaitOthers keeps a node whose settings differ from its cluster's out of elections.

// othersRetry is the wait before a node checks again whether its settings match those of its cluster.
const othersRetry = time.Second

// awaitOwnName waits until the node's announced address resolves, and returns false if ctx ends first. DNS lists a pod
// some seconds after it has started, and until then no other node could connect to it.
func awaitOwnName(ctx context.Context, log *slog.Logger, addr string) bool {
	const warnEvery = 15 // attempts
	for attempt := 0; ; attempt++ {
		_, err := bus.Resolve(ctx, addr)
		if err == nil {
			return true
		}
		if attempt%warnEvery == 0 {
			log.Warn("waiting until this node's own name resolves; if it never will, correct --cluster-announce-ip", "err", err)
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(othersRetry):
		}
	}
}

// awaitOthers returns when this node may open its bus port. A node whose --node-timeout or secret differs from that of
// the running nodes waits until they have ended. If it became the leader, they could not rejoin with their data.
func awaitOthers(ctx context.Context, log *slog.Logger, dir *control.Dir, id bus.Identity, cfg *config.Config) error {
	for logged := false; ; logged = true {
		err := dir.CheckDuplicate(ctx, id, cfg.Join, cfg.NodeTimeout.Std())
		switch {
		case !errors.Is(err, control.ErrNodeTimeout) && !errors.Is(err, control.ErrRefused):
			return err
		case logged:
		case errors.Is(err, control.ErrNodeTimeout):
			log.Error("waiting until the nodes with another --node-timeout have stopped; if the change is unintended, restart this node with their value", "err", err)
		default:
			log.Error("waiting until the nodes with another cluster secret or password have stopped; if the change is unintended, restart this node with their value", "err", err)
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(othersRetry):
		}
	}
}

// listenForClients opens the configured TCP ports and Unix socket.
func listenForClients(ctx context.Context, s *node.Server, cfg *config.Config, log *slog.Logger) error {
	for _, addr := range cfg.ListenAddrs() {
		var bound net.Addr
		if err := ports.Listen(ctx, log, addr, func() (err error) {
			bound, err = s.ListenTCP(addr)
			return err
		}); err != nil {
			return err
		}
		log.Info("serving clients", "addr", bound.String())
	}
	if cfg.UnixSocket != "" {
		if err := s.ListenUnix(cfg.UnixSocket, fs.FileMode(cfg.UnixSocketPerm)); err != nil {
			return err
		}
		log.Info("serving clients", "socket", cfg.UnixSocket)
	}
	return nil
}

// clientAddrs returns the client address (or Unix socket) and the HTTP address, for the embedding program.
func clientAddrs(cfg *config.Config, advertised string) (addr, httpAddr string) {
	if addr = advertised; cfg.Port == 0 {
		addr = cfg.UnixSocket
	}
	if addrs, _ := cfg.HTTPAddrs(); len(addrs) > 0 { // awaitHTTPPort has already reported any error
		httpAddr = addrs[0]
	}
	return addr, httpAddr
}
