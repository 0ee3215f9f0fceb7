package boot

import (
	"context"
	"log/slog"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/node"
)

// watched is a running node, for the parts that show it to people.
type watched struct {
	server   *node.Server
	control  *control.Plane
	survey   *rpc.Registry
	settings *config.Store
	log      *slog.Logger
}

// show starts these parts: logs, resources and the HTTP port. stop ends them and waits for them. It is to be called after an error, too.
func (w watched) show(ctx context.Context, o *Options, handler *nodeLog) (stop func(), err error) {
	o.OnStarted(w.log)
	stopLogs, stopResources := shareLogs(w, handler), recordResources(w)
	offerPageViews(w)
	answerSurvey(w.control, w.survey)
	stopHTTP, err := serveHTTP(ctx, w)
	return func() {
		if err == nil {
			stopHTTP()
		}
		stopResources()
		stopLogs()
	}, err
}
