package boot

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/ring/control"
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

// awaitOthers returns when this node may open its bus port. A node whose secret or --node-timeout the running nodes do
// not accept waits until they do, or have ended. If it became the leader, they could not rejoin with their data.
func awaitOthers(ctx context.Context, log *slog.Logger, dir *control.Dir, id bus.Identity, cfg *config.Config) error {
	for logged := false; ; logged = true {
		err := dir.CheckDuplicate(ctx, id, cfg.Join, cfg.NodeTimeout.Std())
		switch {
		case !errors.Is(err, control.ErrNodeTimeout) && !errors.Is(err, control.ErrRefused):
			return err
		case logged:
		case errors.Is(err, control.ErrNodeTimeout):
			log.Error("waiting until the nodes with another --node-timeout accept a new value or have stopped; restart this node with their value, and change it after the upgrade", "err", err)
		default:
			log.Error("waiting until the nodes with another cluster secret, password or CA have changed it or stopped; if the change is unintended, restart this node with their value", "err", err)
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(othersRetry):
		}
	}
}
