package boot

import (
	"context"
	"errors"
	"io/fs"
	"os"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/cgroup"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/ports"
	"github.com/ringcache/ringcache/internal/sizing"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/storage/persistence"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// The stages of runNode, in its order.

// keptLinks lets all loops of a small cluster stay connected, such as nine nodes with 16 loops. Their requests then
// never wait for a dial, and still work if new connections fail, as with an expired certificate.
const keptLinks = 128

func (n *instance) loadSettings() error {
	if err := checkMemory(n.log, cgroup.Current().Memory); err != nil {
		return err
	}
	n.settings = config.NewStore(n.cfg)
	// A node that restarts itself must not lose a password from CONFIG SET.
	n.closers.push(func() { n.settings.CopyLocal(&n.opt.Config) })
	certs, stopReloading, err := loadCertificates(n.ctx, n.log, n.settings)
	if err != nil {
		return err
	}
	n.certs = certs
	n.closers.push(stopReloading)
	return nil
}

func (n *instance) lockDataDir() (err error) {
	if n.dir, err = openDataDir(n.log, &n.cfg); err != nil {
		return withAccessAdvice(err, n.cfg.DataDir())
	}
	n.closers.pushErr(func() error {
		if err := n.dir.Close(); !errors.Is(err, fs.ErrClosed) { // control.Start takes the directory over
			return err
		}
		return nil
	})
	if err := rememberSaveRules(n.log, &n.cfg); err != nil {
		return err
	}
	if n.self, err = selfNode(&n.cfg, n.dir.NodeID()); err != nil {
		return err
	}
	n.log = n.log.With("self", n.self.Addr)
	return nil
}

// loadUsers also builds the command table, to which their rules refer.
func (n *instance) loadUsers() (err error) {
	if n.table, err = newCommandTable(&n.cfg); err != nil {
		return err
	}
	if n.users, err = openUsers(n.opt, n.settings, n.dir, n.table, n.log); err == nil {
		err = checkProtectedMode(n.settings.Load(), n.users.Unprotected())
	}
	if err != nil {
		return config.Mistake(err)
	}
	return nil
}

// secureBus sets up the node's credentials, and waits until the running members accept them.
func (n *instance) secureBus() error {
	n.security = newBusSecurity(n.log, n.settings, n.certs)
	n.closers.push(n.security.start())
	n.identity = bus.Identity{
		ClusterID: n.dir.ClusterID, NodeID: string(n.self.ID), Guard: n.security.guard, Network: n.opt.Network,
		Keys: n.dir.Keys(func() string { return n.settings.Load().RequirePass }),
	}
	n.peers.identity = n.identity
	if !awaitOwnName(n.ctx, n.log, n.self.Bus) {
		return errStoppedEarly
	}
	return awaitOthers(n.ctx, n.log, n.dir, n.identity, &n.cfg)
}

// awaitPorts waits until the ports that serve opens are free.
func (n *instance) awaitPorts() (err error) {
	if n.clients, err = awaitClientPorts(n.ctx, n.log, &n.cfg, n.dir, &n.self); err != nil {
		return err
	}
	if err := awaitHTTPPort(n.ctx, n.log, &n.cfg); err != nil {
		return err
	}
	n.sentinels, err = awaitSentinelPorts(n.ctx, n.log, n.settings, n.dir, n.self)
	return err
}

func (n *instance) openBus() error {
	addr := n.cfg.BusAddrs()[0]
	if err := ports.Listen(n.ctx, n.log, addr, func() (err error) {
		n.listener, err = bus.Listen(addr, n.identity, n.log)
		return err
	}); err != nil {
		return withShardPortHint(err, addr)
	}
	n.closers.push(func() {
		n.listener.Close()
		n.listener.Wait()
	})
	n.closers.push(n.opt.OnBusOpen(n.log))
	return nil
}

// planLoad decides between the journal and Redis's files; see takeover.go.
func (n *instance) planLoad() (err error) {
	if n.load, err = planLoad(n.log, &n.cfg, n.opt.journalFS(&n.cfg)); err != nil {
		return err
	}
	n.closers.push(n.load.close)
	if err := n.load.checkFirst(n.ctx); err != nil {
		return err
	}
	return n.load.prepare(n.dir)
}

func (n *instance) openJournal() (err error) {
	if n.journal, err = openJournal(n.opt, n.log, &n.cfg, n.dir); err != nil {
		return err
	}
	n.stopper.journal, n.stopper.onProgress = n.journal, n.opt.OnHandoffProgress
	n.closers.pushErr(n.closeJournal)
	return nil
}

// closeJournal acts only once. Lost writes are an error only if a graceful shutdown has relied on the journal.
func (n *instance) closeJournal() error {
	if n.journalClosed {
		return nil
	}
	n.journalClosed = true
	if err := n.journal.Close(); n.stopper.needsJournal && n.aborted.Err() == nil {
		return err
	}
	return nil
}

func (n *instance) openKeyspace() error {
	n.replicator = replicator.New(replicator.Options{
		Self: n.self.ID, Incarnation: n.dir.Incarnation(), NodeTimeout: n.cfg.NodeTimeout.Std(), Buffer: int(n.cfg.ReplicaBuffer),
		Dial: n.peers.dialer(bus.KindReplication), Journal: n.journal.Journal(),
	})
	// ring.Hash is a placeholder: OnFirstMap installs the cluster's hash function before the first key is stored.
	n.keyspace = store.New(store.Options{Hash: ring.Hash, Sink: n.replicator})
	n.closers.push(n.closeKeyspace)
	if err := reserveAddressSpace(n.log, n.keyspace); err != nil {
		return err
	}
	memory := cgroup.Current().Memory
	n.closers.push(n.opt.OnKeyspace(func() (offHeap, expected int64) {
		offHeap = n.keyspace.Footprint()
		// The overhead is on the heap, and takes its part of maxmemory from the keys.
		full := sizing.FullFootprint(memory, int64(n.settings.Load().MaxMemory)) - n.keyspace.Overhead().Total()
		return offHeap, max(offHeap, full)
	}))
	return nil
}

func (n *instance) closeKeyspace() {
	if n.server != nil {
		n.server.Close() // waits for the tasks that the control plane has started since the first Close
	}
	const all = ^store.LockSet(0) // a request for statistics that has timed out may still be reading
	n.keyspace.Lock(all)
	defer n.keyspace.Unlock(all)
	n.keyspace.Close()
}

func (n *instance) startControlPlane() (err error) {
	if n.control, err = control.Start(n.controlConfig()); err != nil {
		return err
	}
	n.closers.push(n.stopControlPlane)
	n.closers.pushErr(n.closeJournal) // before the control plane unlocks the data directory
	n.peers.control.Store(n.control)
	n.security.attach(n.control)
	n.handler.names.follow(n.control.Map)
	n.cluster = clusterConfig{n.settings, n.control, n.log, n.users, n.published.Load}
	n.cluster.follow()
	followImports(n.control, n.keyspace)
	followCompression(n.control, n.keyspace)
	return nil
}

func (n *instance) stopControlPlane() {
	ctx, cancel := context.WithTimeout(n.aborted, leaveTimeout)
	defer cancel()
	if err := n.control.Stop(ctx); err != nil {
		n.log.Warn("the control plane did not stop cleanly", "err", err)
	}
}

func (n *instance) startServer() error {
	if err := tune(n.keyspace, &n.cfg); err != nil {
		return err
	}
	exe, _ := os.Executable()
	n.topics = newTopicRegistry(n.control, &n.self)
	s, err := node.New(node.Options{
		Self: n.self, Loops: n.opt.Loops, KeptLinks: keptLinks, Table: n.table, Keyspace: n.keyspace, Replicator: n.replicator,
		Cluster: n.control, Functions: functionCatalog{n.control}, Persistence: n.journal,
		PersistenceConfig: func() persistence.Config { return journalConfig(n.control, n.settings.Load()) },

		Dial: n.peers.dialer(bus.KindProxy), DialTransactions: n.peers.dialer(bus.KindTxn), DialEvents: n.peers.dialer(bus.KindEvents),
		Settings: n.load.clientSettings(n.settings.Load()), Config: n.cluster, SetCluster: n.cluster.SetCluster,
		Stop: n.stopper.request, AbortShutdown: n.stopper.abort, Logger: n.log, RemoteEvict: remoteEvictionCaller(n.control),
		CallScripts: scriptsCaller(n.control), RPC: n.topics, UserStore: n.users, Certificates: n.certs,
		RDBConfig: rdbConfig(n.settings), HasSentinel: n.cfg.HasSentinel(),
		Info: node.Info{Version: n.opt.Version, ConfigFile: n.cfg.File, Executable: exe, Port: n.cfg.Port},
	})
	if err != nil {
		return err
	}
	n.server = s
	n.closers.push(s.Close)
	n.published.Store(s)
	n.closers.push(startUsers(n.ctx, n.users, s, n.control, n.topics))
	n.closers.push(watchPasswords(n.settings, n.users, n.log))
	return nil
}

// followSettings applies each change of the settings to the running node.
func (n *instance) followSettings() error {
	n.settings.Watch(func(now *config.Config) { // the cluster map may already have changed settings
		if err := tune(n.keyspace, now); err != nil {
			n.log.Error("cannot apply the eviction settings", "err", err)
		}
		n.load.apply(n.server, func() *config.Config { return now })
		n.journal.Check()
		n.server.SetNotifications(string(now.Notify))
	})
	warnOpen(n.log, n.settings.Load(), n.users)
	warnMaxMemory(n.log, 0, n.cfg.MaxMemory, cgroup.Current().Memory)
	n.settings.OnSet(func(old, now *config.Config) {
		now.Log(n.log)
		if old.Port != now.Port || old.AdvertisedTLSPort() != now.AdvertisedTLSPort() {
			n.control.Kick() // clients are told the old ports until the leader has the new ones
		}
		warnMaxMemory(n.log, old.MaxMemory, now.MaxMemory, cgroup.Current().Memory)
		n.opt.LogLevel.Set(now.SlogLevel())
	})
	return nil
}
