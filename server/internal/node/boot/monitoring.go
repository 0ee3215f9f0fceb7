package boot

import (
	"context"
	"log/slog"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/node"
)

// runningNode holds the parts of a node that monitoring needs.
type runningNode struct {
	server   *node.Server
	control  *control.Plane
	topics   *rpc.Registry
	settings *config.Store
	log      *slog.Logger
}

// startMonitoring starts log sharing, resource recording and the HTTP port. stop must be called even after an error.
func (n runningNode) startMonitoring(ctx context.Context, o *Options, handler *nodeLog) (stop func(), err error) {
	o.OnStarted(n.log)
	stopLogs, stopResources := shareLogs(n, handler), recordResources(n)
	registerDashboardViews(n)
	serveTopics(n.control, n.topics)
	stopHTTP, err := serveHTTP(ctx, n)
	return func() {
		if err == nil {
			stopHTTP()
		}
		stopResources()
		stopLogs()
	}, err
}
