package boot

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

// serve runs a node whose stages have succeeded, until it should exit. The cluster may have given it slots by now, so
// even after an error it hands them off before the closers run.
func (n *instance) serve() error {
	n.acceptPeers()
	defer n.refusePeers()
	err := n.openToClients()
	switch {
	case err == nil:
		err = n.stopper.await(n.ctx, n.opt, n.server, n.control, n.settings, n.log)
	case !errors.Is(err, errTakeoverStopped): // such a node has nothing to hand over
		err = errors.Join(err, n.stopper.leaveAfterError(n.server, n.control, n.cfg.ShutdownTimeout.Std(), n.log))
	}
	n.clients.stop()
	n.sentinels.stop(n.aborted, n.server.CloseClients)
	if n.admitted && err == nil && n.aborted.Err() == nil {
		finishRDB(n.aborted, n.server, n.settings.Load())
	}
	return n.planRejoin(err)
}

// acceptPeers lets other nodes call the server, and connect to it.
func (n *instance) acceptPeers() {
	serveRemoteEviction(n.control, n.server)
	serveScripts(n.control, n.server)
	n.listener.Handle(bus.KindProxy, n.server.AcceptLink)
	n.listener.Handle(bus.KindReplication, n.server.AcceptStream)
	n.listener.Handle(bus.KindTxn, n.server.AcceptTransactions)
	n.listener.Handle(bus.KindEvents, n.server.AcceptEvents)
}

// refusePeers refuses new data connections. The listener itself stays open until the control plane has stopped.
func (n *instance) refusePeers() {
	for _, kind := range []bus.Kind{bus.KindProxy, bus.KindReplication, bus.KindTxn, bus.KindEvents} {
		n.listener.Handle(kind, nil)
	}
}

// openToClients opens the HTTP port and, once the node is admitted, the client and sentinel ports. It then loads
// Redis's files, if that is planned.
func (n *instance) openToClients() error {
	if err := n.startMonitoring(); err != nil {
		return err
	}
	if n.admitted = n.control.AwaitAdmission(n.ctx); !n.admitted {
		return nil // shutdown.await returns the reason
	}
	n.security.serving.Store(true)
	awaitUsers(n.ctx, n.users, n.cfg.NodeTimeout.Std())
	log := n.log.With("loops", n.opt.Loops, "version", n.opt.Version)
	if err := n.clients.serve(n.ctx, n.server, n.opt.Network, n.settings, log); err != nil {
		return err
	}
	if err := n.sentinels.serve(n.ctx, n.opt, &n.runningNode, n.certs); err != nil {
		return err
	}
	if err := n.loadFiles(); err != nil {
		return err
	}
	startRDB(n.log, n.server, &n.cfg, n.control.AppendOnly(), n.load.rdbMayBeStale())
	n.closers.push(n.opt.OnServing(n.log))
	n.opt.Serving(clientAddrs(&n.cfg, n.self.Addr))
	return nil
}

func (n *instance) loadFiles() error {
	n.keyspace.BeginCopy()
	defer n.keyspace.EndCopy()
	return n.load.run(n.ctx, takeoverHost{n.server, n.control, n.journal, n.keyspace, n.settings, n.stopper.requested})
}

// planRejoin returns err, unless that says that the cluster has removed the node in its absence. It then tells Run to
// start the node again, or else the operator how to.
func (n *instance) planRejoin(err error) error {
	switch {
	case !errors.Is(err, control.ErrRemoved), errors.Is(err, errRemovedWhileRunning):
		return err
	case n.control.ShouldRejoin():
		n.log.Warn("rejoining as a new, empty node, because the cluster removed this one while it was unreachable")
		n.opt.Config.Join = rejoinAddrs(&n.cfg, n.control.Map(), n.self.ID)
		return errAutoRemoved
	case len(n.cfg.Join) > 0:
		return errRejoin
	}
	return fmt.Errorf("%w %s: start it with --join and the address of a running node, to rejoin as a new, empty node", err, n.dir.ClusterID())
}

// rejoinAddrs returns --join, and the other members of m: the first node of a cluster has no --join, and that of other
// nodes may be out of date. With --bootstrap-expect, --join already leads to all nodes.
func rejoinAddrs(cfg *config.Config, m *ring.Map, self ring.NodeID) []string {
	addrs := slices.Clone(cfg.Join)
	for i := range m.Nodes {
		if n := &m.Nodes[i]; cfg.BootstrapExpect == 0 && n.ID != self && !slices.Contains(addrs, n.Addr) {
			addrs = append(addrs, n.Addr)
		}
	}
	return addrs
}
