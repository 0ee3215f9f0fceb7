// Package boot starts the parts of a node in order, connects them, and stops them in reverse order.
//
// It must not change process-wide state or keep any of its own, because several nodes can run in one process. Whatever
// belongs to the process goes through [process.Options]. When [Run] returns, with or without an error, everything that
// it has started or opened is gone.
package boot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/cgroup"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/ports"
	"github.com/ringcache/ringcache/internal/process"
	"github.com/ringcache/ringcache/internal/sizing"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
	"github.com/ringcache/ringcache/server/internal/storage/persistence"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// maxStarts limits how often a node is started again because it was removed, or because a backup had been restored.
// Each can be the reason only once.
const maxStarts = 4

// Options configure [Run].
type Options struct {
	process.Options
	Log slog.Handler
	// JournalFS, if set, replaces the journal's directory.
	JournalFS journal.FS
	// Network, if set, carries the bus and the plain client ports, so that tests can run nodes in virtual time.
	Network bus.Network

	// Serving is called when the client ports are open, and Ready when the node is a member and has had a lease.
	// Both are called again after the node has restarted itself.
	Serving func(Addrs)
	Ready   func()

	hasJoin   bool   // the user has set Config.Join, which an automatic rejoin also does
	password  string // Config.RequirePass before any CONFIG SET
	machine   string // Config.Machine, or its default
	restarted bool   // the node has restarted itself, without reading Config again
}

// Run runs a node until it stops. The end of ctx begins a graceful shutdown. The end of aborted, from which ctx must be
// derived, stops the node without a handover.
func Run(ctx, aborted context.Context, o Options) (err error) {
	assumeSaveRules(&o.Config)
	if o.DryRun != nil {
		return dryRun(ctx, &o.Config, o.DryRun)
	}
	o.LogLevel.Set(o.Config.SlogLevel())
	handler := newNodeLog(&o)
	log := slog.New(handler)
	o.Config.Log(log)
	resolveZone(ctx, log, &o.Config)
	o.machine = cmp.Or(o.Config.Machine, defaultMachine(os.DirFS("/")))
	o.hasJoin, o.password = len(o.Config.Join) > 0, o.Config.RequirePass
	for starts := 0; starts < maxStarts; starts++ {
		if err = runNode(ctx, aborted, &o, handler); errors.Is(err, errAutoRemoved) {
			starts = 0 // every long partition may end like this
		} else if !shouldRestart(err) {
			break
		}
		o.restarted = true
	}
	if errors.Is(err, errTakeoverStopped) {
		return nil
	}
	if errors.Is(err, control.ErrDirState) {
		err = withDamageAdvice(err, &o.Config)
	}
	if err != nil && !o.QuietFailure {
		log.Error("the node is exiting", "err", err)
	}
	return err
}

// errRemovedWhileRunning ends a node that must not join again by itself, because an operator has just removed it.
var errRemovedWhileRunning = fmt.Errorf("%w", control.ErrRemoved)

// errRejoin is returned by runNode if the cluster had removed the node before this start. If the node is started again,
// it joins like a new one.
var errRejoin = errors.New("the cluster has removed this node")

// errAutoRemoved is like errRejoin, for a node that was removed under --auto-remove-after.
var errAutoRemoved = errors.New("the cluster has removed this node while it was unreachable")

func shouldRestart(err error) bool {
	return errors.Is(err, errRejoin) || errors.Is(err, control.ErrRestartRequired)
}

// runNode runs one node until ctx is done. It starts these parts in order, and stops them in reverse:
//   - the data directory, which holds the node's identity and locks out a second process
//   - the bus, which refuses each kind of connection until its handler is registered
//   - the journal, which is loaded once there is a cluster map
//   - the keyspace and the command table
//   - the control plane, which looks for the cluster; nothing is served without a lease
//   - the server, which follows the cluster map, and its bus handlers
//   - monitoring: logs, resource history and the HTTP port
//   - the client sockets, once the node has joined or found its cluster down (see admission.go)
//   - the sentinel ports, which close after the client sockets
//   - the loading of Redis's files, if the node is alone (see takeover.go)
func runNode(ctx, aborted context.Context, o *Options, handler *nodeLog) (err error) {
	cfg, log, stopper := o.Config, slog.New(handler), newShutdown(ctx, aborted)
	if err := checkMemory(log, cgroup.Current().Memory); err != nil {
		return err
	}
	settings := config.NewStore(cfg)
	defer settings.CopyLocal(&o.Config) // a node that restarts itself must not lose a password from CONFIG SET
	certs, stopReloading, err := loadCertificates(ctx, log, settings)
	if err != nil {
		return err
	}
	defer stopReloading()
	dir, err := openDataDir(log, &cfg)
	if err != nil {
		return withAccessAdvice(err, cfg.DataDir())
	}
	if err := rememberSaveRules(log, &cfg); err != nil {
		return errors.Join(err, dir.Close())
	}
	self, err := selfNode(&cfg, dir.NodeID())
	if err != nil {
		return errors.Join(err, dir.Close())
	}
	log = log.With("self", self.Addr)
	table, err := newCommandTable(&cfg)
	if err != nil {
		return errors.Join(err, dir.Close())
	}
	access, err := openUsers(o, settings, dir, table, log)
	if err == nil {
		err = checkProtectedMode(settings.Load(), access.Unprotected())
	}
	if err != nil {
		return errors.Join(config.Mistake(err), dir.Close())
	}

	security := newBusSecurity(log, settings, certs)
	defer security.start()()
	identity := bus.Identity{ClusterID: dir.ClusterID, NodeID: string(self.ID), Guard: security.guard, Network: o.Network}
	identity.Keys = dir.Keys(func() string { return settings.Load().RequirePass })
	if !awaitOwnName(ctx, log, self.Bus) {
		return dir.Close()
	}
	if err := awaitOthers(ctx, log, dir, identity, &cfg); err != nil {
		return errors.Join(err, dir.Close())
	}
	clients, err := awaitClientPorts(ctx, log, &cfg, dir, &self)
	if err != nil {
		return errors.Join(err, dir.Close())
	}
	if err := awaitHTTPPort(ctx, log, &cfg); err != nil {
		return errors.Join(err, dir.Close())
	}
	sentinels, err := awaitSentinelPorts(ctx, log, settings, dir, self)
	if err != nil {
		return errors.Join(err, dir.Close())
	}
	var listener *bus.Listener
	busAddr := cfg.BusAddrs()[0]
	if err := ports.Listen(ctx, log, busAddr, func() (err error) {
		listener, err = bus.Listen(busAddr, identity, log)
		return err
	}); err != nil {
		return errors.Join(withShardPortHint(err, busAddr), dir.Close())
	}
	defer listener.Wait()
	defer listener.Close()
	defer o.OnBusOpen(log)()

	// Only now that the ports are free has a stopping Redis finished its files.
	takeover, err := planLoad(log, &cfg, o.journalFS(&cfg))
	if err != nil {
		return errors.Join(err, dir.Close())
	}
	defer takeover.close()
	if err = takeover.checkFirst(ctx); err == nil {
		err = takeover.prepare(dir)
	}
	if err != nil {
		return errors.Join(err, dir.Close())
	}
	disk, err := openJournal(o, log, &cfg, dir)
	if err != nil {
		return errors.Join(err, dir.Close())
	}
	stopper.journal, stopper.onProgress = disk, o.OnHandoffProgress
	closeJournal := sync.OnceFunc(func() {
		if lost := disk.Close(); err == nil && stopper.needsJournal && aborted.Err() == nil {
			err = lost
		}
	})
	defer closeJournal()

	peers := peerDialer{identity: identity}
	sink := replicator.New(replicator.Options{
		Self: self.ID, Incarnation: dir.Incarnation(), NodeTimeout: cfg.NodeTimeout.Std(), Buffer: int(cfg.ReplicaBuffer),
		Dial: peers.dialer(bus.KindReplication), Journal: disk.Journal(),
	})
	// ring.Hash is a placeholder: OnFirstMap installs the cluster's hash function before the first key is stored.
	keyspace := store.New(store.Options{Hash: ring.Hash, Sink: sink})
	var srv atomic.Pointer[node.Server]
	defer func() {
		if s := srv.Load(); s != nil {
			s.Close() // waits for the tasks that the control plane has started since the first Close
		}
		const all = ^store.LockSet(0) // a request for statistics that has timed out may still be reading
		keyspace.Lock(all)
		defer keyspace.Unlock(all)
		keyspace.Close()
	}()
	if err := reserveAddressSpace(log, keyspace); err != nil {
		return errors.Join(err, dir.Close())
	}
	memory := cgroup.Current().Memory
	defer o.OnKeyspace(func() (offHeap, expected int64) {
		offHeap = keyspace.Footprint()
		// The overhead is on the heap, and takes its part of maxmemory from the keys.
		return offHeap, max(offHeap, sizing.FullFootprint(memory, int64(settings.Load().MaxMemory))-keyspace.Overhead().Total())
	})()

	var warn busWarning
	ctl, err := control.Start(control.Config{
		Self: self, Dir: dir, Join: cfg.Join, Replicas: cfg.Replicas, Settings: sharedFlags(&cfg), NodeFlags: nodeFlags(&cfg),
		NewClusterSettings: sharedDefaults(&cfg),
		NodeTimeout:        cfg.NodeTimeout.Std(), Bus: listener, Logger: log,
		LostSlotsAfter: cfg.LostAfter.Std(), RepairAfter: cfg.RepairAfter.Std(), AutoRebalance: cfg.AutoRebalance == config.RebalanceAlways,
		AutoColocate: cfg.AutoColocate == config.Yes, BootstrapExpect: cfg.BootstrapExpect, NewClusterDensity: cfg.WantsDensity(),
		AutoRemoveAfter: cfg.AutoRemoveAfter.Std(), RebalanceReturned: cfg.AutoRebalance == config.RebalanceReturned,
		AutoRecover: cfg.AutoRecover == config.Yes, Isolated: func() bool { return o.isIsolated(busAddr, self.Bus) },
		Report: func() control.Report {
			r := report(srv.Load(), settings.Load())
			r.Version, r.AcksPrimary, r.Hostname = o.Version, cfg.Acks == config.AcksPrimary, settings.Load().Hostname
			r.Bus, r.Journal = *security.state.Load(), disk.Report()
			r.OpenBus, r.NoAppendOnly = openBus(&identity), cfg.NoAppendOnly
			r.Machine, r.HasJoin, r.UserEditsPending = o.machine, o.hasJoin, access.EditsPending()
			r.PasswordTag = passwordTag(access, identity.Keys, security.labelKey.Load())
			clients.report(&r, settings.Load())
			r.Sentinel = sentinels.member.Report()
			r.Open = settings.Load().Exposed() && access.Unprotected()
			r.IgnoresPassword = cfg.ForeignPassword && access.Unprotected()
			r.OpenBus = r.OpenBus || access.HasUsers() && settings.Load().BusExposed()
			warn.check(log, r.OpenBus, time.Now())
			return r
		},
		Costs: func() *[ring.Slots]ring.Cost {
			if s := srv.Load(); s != nil {
				return s.Costs()
			}
			return new([ring.Slots]ring.Cost)
		},
		Positions: disk.Positions, RefuseJoin: takeover.refuseJoin, LoadsFiles: takeover.active.Load,
		OnReportAcked: func(r control.Report) {
			disk.Check() // the cluster's protocol level may have risen
			sentinels.refresh()
			if s := srv.Load(); s != nil {
				s.ReportAcked(r)
			}
		},
		OnFirstMap: func(m *ring.Map) {
			keyspace.SetHash(m.HashKey.Func())
			security.setLabelKey(m.HashKey)
		},
	})
	if err != nil {
		return err
	}
	peers.control.Store(ctl)
	security.attach(ctl)
	handler.names.follow(ctl.Map)
	conf := clusterConfig{settings, ctl, log, access, srv.Load}
	conf.follow()
	followImports(ctl, keyspace)
	followCompression(ctl, keyspace)
	defer func() {
		bounded, cancel := context.WithTimeout(aborted, leaveTimeout)
		defer cancel()
		if err := ctl.Stop(bounded); err != nil {
			log.Warn("the control plane did not stop cleanly", "err", err)
		}
	}()

	if err := tune(keyspace, &cfg); err != nil {
		return err
	}
	exe, _ := os.Executable()
	all := newTopicRegistry(ctl, &self)
	s, err := node.New(node.Options{
		Self: self, Loops: o.Loops, KeptLinks: keptLinks, Table: table, Keyspace: keyspace, Replicator: sink, Cluster: ctl,
		Functions: functionCatalog{ctl}, Persistence: disk, PersistenceConfig: func() persistence.Config { return journalConfig(ctl, settings.Load()) },
		Dial: peers.dialer(bus.KindProxy), DialTransactions: peers.dialer(bus.KindTxn), DialEvents: peers.dialer(bus.KindEvents),
		Settings: takeover.clientSettings(settings.Load()), Config: conf, SetCluster: conf.SetCluster,
		Stop: stopper.request, AbortShutdown: stopper.abort, Logger: log, RemoteEvict: remoteEvictionCaller(ctl),
		CallScripts: scriptsCaller(ctl), RPC: all, UserStore: access, Certificates: certs, RDBConfig: rdbConfig(settings),
		HasSentinel: cfg.HasSentinel(),
		Info:        node.Info{Version: o.Version, ConfigFile: cfg.File, Executable: exe, Port: cfg.Port},
	})
	if err != nil {
		return err
	}
	defer closeJournal() // before the control plane unlocks the data directory
	defer s.Close()
	srv.Store(s)
	defer startUsers(ctx, access, s, ctl, all)()
	defer watchPasswords(settings, access, log)()
	settings.Watch(func(now *config.Config) { // the cluster map may already have changed settings
		if err := tune(keyspace, now); err != nil {
			log.Error("cannot apply the eviction settings", "err", err)
		}
		takeover.apply(s, func() *config.Config { return now })
		disk.Check()
		s.SetNotifications(string(now.Notify))
	})
	serveRemoteEviction(ctl, s)
	serveScripts(ctl, s)
	warnOpen(log, settings.Load(), access)
	warnMaxMemory(log, 0, cfg.MaxMemory, cgroup.Current().Memory)
	settings.OnSet(func(old, now *config.Config) {
		now.Log(log)
		if old.Port != now.Port || old.AdvertisedTLSPort() != now.AdvertisedTLSPort() {
			ctl.Kick() // clients are told the old ports until the leader has the new ones
		}
		warnMaxMemory(log, old.MaxMemory, now.MaxMemory, cgroup.Current().Memory)
		o.LogLevel.Set(now.SlogLevel())
	})
	listener.Handle(bus.KindProxy, s.AcceptLink)
	listener.Handle(bus.KindReplication, s.AcceptStream)
	listener.Handle(bus.KindTxn, s.AcceptTransactions)
	listener.Handle(bus.KindEvents, s.AcceptEvents)

	running := runningNode{server: s, keyspace: keyspace, users: access, control: ctl, topics: all, settings: settings, log: log}
	running.redisFiles, running.rdbPath = slices.Clone(takeover.unloaded), takeover.rdbPath()
	stopMonitoring, err := running.startMonitoring(ctx, o, handler)
	defer stopMonitoring()
	admitted := err == nil && ctl.AwaitAdmission(ctx) // if false, shutdown.await returns the reason
	if admitted {
		security.serving.Store(true)
		awaitUsers(ctx, access, cfg.NodeTimeout.Std())
		err = clients.serve(ctx, s, o.Network, settings, log.With("loops", o.Loops, "version", o.Version))
	}
	if admitted && err == nil {
		err = sentinels.serve(ctx, o, &running, certs)
	}
	if admitted && err == nil {
		keyspace.BeginCopy()
		err = takeover.run(ctx, takeoverHost{s, ctl, disk, keyspace, settings, stopper.requested})
		keyspace.EndCopy()
	}
	if err == nil {
		if admitted {
			startRDB(log, s, &cfg, ctl.AppendOnly(), takeover.rdbMayBeStale())
			defer o.OnServing(log)()
			o.Serving(clientAddrs(&cfg, self.Addr))
		}
		err = stopper.await(ctx, o, s, ctl, settings, log)
	} else if !errors.Is(err, errTakeoverStopped) { // such a node has nothing to hand over
		err = errors.Join(err, stopper.leaveAfterError(s, ctl, cfg.ShutdownTimeout.Std(), log))
	}
	clients.stop()
	sentinels.stop(aborted, s.CloseClients)
	if admitted && err == nil && aborted.Err() == nil {
		finishRDB(aborted, s, settings.Load())
	}
	switch {
	case !errors.Is(err, control.ErrRemoved), errors.Is(err, errRemovedWhileRunning):
	case ctl.ShouldRejoin():
		log.Warn("rejoining as a new, empty node, because the cluster removed this one while it was unreachable")
		o.Config.Join, err = rejoinAddrs(&cfg, ctl.Map(), self.ID), errAutoRemoved
	case len(cfg.Join) > 0:
		err = errRejoin
	default:
		err = fmt.Errorf("%w %s: start it with --join and the address of a running node, to rejoin as a new, empty node", err, dir.ClusterID())
	}
	// Refuse new data connections. The listener itself stays open until the control plane has stopped.
	listener.Handle(bus.KindProxy, nil)
	listener.Handle(bus.KindReplication, nil)
	listener.Handle(bus.KindTxn, nil)
	listener.Handle(bus.KindEvents, nil)
	return err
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

// selfNode returns this node's entry for the cluster map.
func selfNode(cfg *config.Config, id ring.NodeID) (ring.Node, error) {
	addr, err := cfg.Advertised(net.InterfaceAddrs)
	if err != nil {
		return ring.Node{}, err
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return ring.Node{}, fmt.Errorf("invalid advertised address: %w", err)
	}
	p, err := strconv.Atoi(port)
	if err != nil {
		return ring.Node{}, fmt.Errorf("invalid advertised address: %w", err)
	}
	return ring.Node{
		ID: id, Addr: addr, Bus: net.JoinHostPort(host, strconv.Itoa(p+control.BusOffset)), Weight: cfg.Weight, Zone: cfg.Zone,
	}, nil
}

// report builds the node's report to the leader. s is nil until the server is ready.
func report(s *node.Server, c *config.Config) control.Report {
	r := control.Report{
		PID: os.Getpid(), MemoryLimit: int64(c.MaxMemory), MemoryCeiling: sizing.KeyCeiling(cgroup.Current().Memory), Warming: true,
	}
	if s == nil {
		return r
	}
	load, evictsAnyKey := s.Load(), strings.HasPrefix(c.MaxMemoryPolicy, "allkeys-")
	r.Keys, r.MemoryBytes, r.OpsPerSec, r.NonEmpty = load.Keys, load.MemoryBytes, load.OpsPerSec, s.NonEmpty()
	r.EvictsAnyKey, r.Meetings = &evictsAnyKey, s.CoAccesses()
	s.Report(&r)
	return r
}

// clientSettings extracts the server's run-time settings from c.
func clientSettings(c *config.Config) node.Settings {
	normal, subscribers := c.OutputLimits[config.ClassNormal], c.OutputLimits[config.ClassPubSub]
	return node.Settings{
		AskedDatabases: c.AskedDatabases,
		Access:         node.Access{UsersUnknown: true}, // only the initial value; see startUsers
		CertLogin:      c.LoginByCertificate(),
		MaxClients:     c.MaxClients, Timeout: c.Timeout.Std(), KeepAlive: c.TCPKeepAlive.Std(), Hold: c.Hold.Std(), BatchDelay: c.BatchDelay.Std(),
		QueryBuffer: int(c.QueryBufferLimit), MaxBulk: int(c.ProtoMaxBulkLen), OutputHard: int(normal.Hard), OutputSoft: int(normal.Soft),
		OutputSoftFor: time.Duration(normal.SoftSeconds) * time.Second, MaxMemory: int64(c.MaxMemory),
		AcksPrimary: c.Acks == config.AcksPrimary, Policy: c.Policy(), MinReplicas: c.MinReplicas, Debug: c.EnableDebug, BusyAfter: int64(c.BusyAfter),
		TrackedKeys: c.TrackedKeys, Standalone: c.ClientMode == config.ClientModeStandalone, Hostname: c.Hostname, EndpointType: c.EndpointType,
		AtomicMultiKey: c.AtomicMultiKey == config.Yes, Memory: cgroup.Current().Memory, MaxMemoryClients: c.MaxMemoryClients.Of(c.MaxMemory),
		DropIn:      c.DropIn == config.Yes,
		Subscribers: node.Limit{Hard: int(subscribers.Hard), Soft: int(subscribers.Soft), SoftFor: time.Duration(subscribers.SoftSeconds) * time.Second},
	}
}

// tune applies the settings of encodings and eviction to the keyspace. It fails only if config accepts a policy that
// store does not know.
func tune(ks *store.Keyspace, c *config.Config) error {
	policy, err := store.ParsePolicy(c.Policy())
	if err != nil {
		return err
	}
	ks.SetThresholds(store.Thresholds{
		HashEntries: c.HashEntries, HashValue: int(c.HashValue), SetIntset: c.SetIntset, SetEntries: c.SetEntries, SetValue: int(c.SetValue),
		ZsetEntries: c.ZsetEntries, ZsetValue: int(c.ZsetValue), ListSize: c.ListSize, StreamBytes: int(c.StreamBytes),
		StreamLength: c.StreamEntries, HLLSparse: int(c.HLLSparse),
		StreamIdmp: store.IdmpConfig{Seconds: int64(c.IdmpDuration), Size: int64(c.IdmpMaxSize)},
	})
	ks.SetLFU(c.LFULogFactor, c.LFUDecayTime)
	ks.SetEviction(policy, c.MaxMemorySamples)
	return nil
}

// keptLinks lets all loops of a small cluster stay connected, such as nine nodes with 16 loops. Their requests then
// never wait for a dial, and still work if new connections fail, as with an expired certificate.
const keptLinks = 128
