package boot

import (
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/internal/cgroup"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/sizing"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

// controlConfig connects the control plane to the node. Its callbacks may run before there is a server.
func (n *instance) controlConfig() control.Config {
	cfg := &n.cfg
	return control.Config{
		Self: n.self, Dir: n.dir, Bus: n.listener, Logger: n.log, Join: cfg.Join, BootstrapExpect: cfg.BootstrapExpect,
		Replicas: cfg.Replicas, Settings: sharedFlags(cfg), NodeFlags: nodeFlags(cfg),
		NewClusterSettings: sharedDefaults(cfg), NewClusterDensity: cfg.WantsDensity(),
		NodeTimeout: cfg.NodeTimeout.Std(), LostSlotsAfter: cfg.LostAfter.Std(), RepairAfter: cfg.RepairAfter.Std(),
		AutoRebalance: cfg.AutoRebalance == config.RebalanceAlways, RebalanceReturned: cfg.AutoRebalance == config.RebalanceReturned,
		AutoColocate: cfg.AutoColocate == config.Yes, AutoRecover: cfg.AutoRecover == config.Yes, AutoRemoveAfter: cfg.AutoRemoveAfter.Std(),
		Report: n.report, OnReportAcked: n.reportAcked, Costs: n.costs,
		Positions: n.journal.Positions, RefuseJoin: n.load.refuseJoin, LoadsFiles: n.load.active.Load,
		Isolated: func() bool { return n.opt.isIsolated(cfg.BusAddrs()[0], n.self.Bus) },
		OnFirstMap: func(m *ring.Map) {
			n.keyspace.SetHash(m.HashKey.Func())
			n.security.setLabelKey(m.HashKey)
		},
	}
}

// report builds the node's report to the leader.
func (n *instance) report() control.Report {
	now := n.settings.Load()
	r := control.Report{
		PID: os.Getpid(), Version: n.opt.Version, Machine: n.opt.machine, Hostname: now.Hostname, HasJoin: n.opt.hasJoin,
		MemoryLimit: int64(now.MaxMemory), MemoryCeiling: sizing.KeyCeiling(cgroup.Current().Memory),
		AcksPrimary: n.cfg.Acks == config.AcksPrimary, Warming: true,
		NoAppendOnly: n.cfg.NoAppendOnly, AppendOnlyByRules: n.cfg.Save != "" && !n.cfg.ChoseAOF,
	}
	if s := n.published.Load(); s != nil {
		load, evictsAnyKey := s.Load(), strings.HasPrefix(now.MaxMemoryPolicy, "allkeys-")
		r.Keys, r.MemoryBytes, r.OpsPerSec, r.NonEmpty = load.Keys, load.MemoryBytes, load.OpsPerSec, s.NonEmpty()
		r.EvictsAnyKey, r.Meetings = &evictsAnyKey, s.CoAccesses()
		s.Report(&r)
	}
	r.Journal, r.Sentinel = n.journal.Report(), n.sentinels.member.Report()
	n.clients.report(&r, now)
	n.reportSecurity(&r, now)
	return r
}

// reportSecurity adds to r how the node's ports are protected.
func (n *instance) reportSecurity(r *control.Report, now *config.Config) {
	r.Bus, r.UserEditsPending = *n.security.state.Load(), n.users.EditsPending()
	r.PasswordTag = passwordTag(n.users, n.identity.Keys, n.security.labelKey.Load())
	r.Open = now.Exposed() && n.users.Unprotected()
	r.IgnoresPassword = n.cfg.ForeignPassword && n.users.Unprotected()
	r.OpenBus = openBus(&n.identity) || n.users.HasUsers() && now.BusExposed()
	n.busWarning.check(n.log, r.OpenBus, time.Now())
}

func (n *instance) reportAcked(r control.Report) {
	n.journal.Check() // the cluster's protocol level may have risen
	n.sentinels.refresh()
	if s := n.published.Load(); s != nil {
		s.ReportAcked(r)
	}
}

func (n *instance) costs() *[ring.Slots]ring.Cost {
	if s := n.published.Load(); s != nil {
		return s.Costs()
	}
	return new([ring.Slots]ring.Cost)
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
