package boot

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/tlsconf"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/storage/persistence"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
)

// instance is one start of a node. The stages set its fields in order, on one goroutine, and each field only once. A
// callback on another goroutine may read the fields that were set before it was registered.
type instance struct {
	runningNode

	opt     *Options
	cfg     config.Config // at the start, without later changes by CONFIG SET
	handler *nodeLog
	ctx     context.Context // ends when a graceful shutdown is signalled
	aborted context.Context // ends when the node must stop without a handoff
	stopper *shutdown
	closers closers

	certs      *tlsconf.Source
	dir        *control.Dir
	self       ring.Node
	table      *command.Table
	security   *busSecurity
	identity   bus.Identity
	clients    *clientPorts
	sentinels  *sentinelPorts
	listener   *bus.Listener
	load       *fileLoad
	journal    *persistence.Manager
	peers      peerDialer
	replicator *replicator.Replicator
	cluster    clusterConfig

	admitted      bool // the node has joined its cluster, or found it down; see admission.go
	journalClosed bool

	// published is the server for the callbacks of the control plane, which starts first. It is nil until then.
	published  atomic.Pointer[node.Server]
	busWarning busWarning
}

// runNode starts a node, serves until it should stop, and releases everything. Each stage pushes a closer for what it
// has acquired, so a start that fails at any stage is undone like a complete one.
func runNode(ctx, aborted context.Context, o *Options, handler *nodeLog) (err error) {
	n := &instance{opt: o, cfg: o.Config, handler: handler, ctx: ctx, aborted: aborted, stopper: newShutdown(ctx, aborted)}
	n.log = slog.New(handler)
	defer func() { err = cmp.Or(err, n.closers.close()) }()
	for _, stage := range []func() error{
		n.loadSettings,
		n.lockDataDir, // it holds the node's identity, and locks out a second process
		n.loadUsers,   // they may change the secret of the bus
		n.secureBus,
		n.awaitPorts, // before joining, so that a busy port causes no failover
		n.openBus,    // it refuses each kind of connection until its handler is registered
		n.planLoad,   // only now that the ports are free has a stopping Redis finished its files
		n.openJournal,
		n.openKeyspace,
		n.startControlPlane, // it looks for the cluster; nothing is served without a lease
		n.startServer,       // it follows the cluster map, and loads the journal once there is one
		n.followSettings,
	} {
		if err := stage(); err != nil {
			return err
		}
	}
	return n.serve()
}
