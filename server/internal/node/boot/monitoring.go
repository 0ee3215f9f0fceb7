package boot

import (
	"log/slog"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/node/users"
	"github.com/ringcache/ringcache/server/internal/observe/events"
	"github.com/ringcache/ringcache/server/internal/observe/keys"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// runningNode holds the parts of a node that monitoring needs.
type runningNode struct {
	server   *node.Server
	keyspace *store.Keyspace
	users    *users.Service
	control  *control.Plane
	topics   *rpc.Registry
	settings *config.Store
	log      *slog.Logger

	redisFiles []string // that the node does not load
	rdbPath    string   // of the file that SAVE writes
}

// startMonitoring starts log sharing, the views and the HTTP port.
func (n *instance) startMonitoring() error {
	n.redisFiles, n.rdbPath = slices.Clone(n.load.unloaded), n.load.rdbPath()
	n.opt.OnStarted(n.log)
	n.closers.push(shareLogs(n.runningNode, n.handler))
	n.closers.push(recordResources(n.runningNode))
	n.closers.push(n.serveKeyViews())
	n.closers.push(n.recordEvents())
	serveTopics(n.control, n.topics)
	stopHTTP, err := serveHTTP(n.ctx, n.runningNode)
	if err != nil {
		return err
	}
	n.closers.push(stopHTTP)
	n.closers.push(n.logReadyLine(n.ctx))
	return nil
}

// serveKeyViews registers the views of the keyspace.
func (n runningNode) serveKeyViews() (stop func()) {
	source := n.server.KeySource()
	keys.RegisterLoad(n.topics, n.server.Node())
	keys.RegisterLookup(n.topics, source)
	return keys.RegisterBigKeys(n.topics, source)
}

// eventPollInterval is how often the event log reads the node states, which can change without a new map.
const eventPollInterval = 500 * time.Millisecond

// recordEvents starts the event log, and registers its view.
func (n runningNode) recordEvents() (stop func()) {
	log := new(events.Log)
	events.Register(n.topics, log)
	update := func() {
		if control.Mono() < n.control.LeaseUntil() {
			log.Update(time.Now(), n.control.Map(), n.control.View())
		}
	}
	n.control.Subscribe(func(*ring.Map) { update() })
	return clock.Every(eventPollInterval, update).Stop
}
