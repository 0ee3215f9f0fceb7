package control

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

const (
	// Bounds of the exponential backoff between rounds over the --join addresses.
	joinRetryMin = 50 * time.Millisecond
	joinRetryMax = 500 * time.Millisecond
	// The first warning waits briefly, because nodes that start together may not be listening yet.
	joinWarnAfter = time.Second
	joinWarnEvery = 15 * time.Second
	// joinSelfFor is how long --join may lead only to this node before it gives up. DNS may list other nodes late.
	joinSelfFor = 5 * time.Second
	// maxDiscoveryCalls limits the concurrent lookups and probes of a round.
	maxDiscoveryCalls = 64
	// formationTimeouts is how many NodeTimeouts a new cluster waits for its expected nodes before it admits clients.
	formationTimeouts = 10
)

// discovery finds a cluster for a node that has none. It joins one through --join or an invitation (invite.go), or
// forms one with other nodes (formation.go).
type discovery struct {
	plane *Plane
	found atomic.Pointer[[]ring.NodeID] // formation.found, for handleDiscover
	seeks atomic.Pointer[newcomer]      // this node after its last round, if it has Config.AutoRecover
	forms atomic.Bool                   // this node has seen enough candidates for a new cluster

	// Only run uses these.
	formation formation
	warnAt    time.Duration // Mono time of the next warning
	level     slog.Level    // of that warning; the first is Info, as other nodes may still be starting
	sawOther  time.Duration // Mono time of the last sign that there may be a cluster to join
}

// run does rounds until the node is in a cluster. It gives up only if each address leads to the node itself or has the
// wrong port. With Join but no BootstrapExpect it never bootstraps: clients would write to the wrong cluster.
func (d *discovery) run(ctx context.Context) {
	pl := d.plane
	if len(pl.cfg.Join) == 0 {
		pl.log.Info("joining a cluster that is missing a member at this address; to create a new cluster, use another --port")
	} else {
		pl.log.Info("joining a cluster", "join", strings.Join(pl.cfg.Join, ","))
	}
	d.formation = formation{self: pl.Self(), expect: pl.cfg.BootstrapExpect}
	d.warnAt, d.sawOther = Mono()+joinWarnAfter, Mono()
	for wait := joinRetryMin; ; wait = min(2*wait, joinRetryMax) {
		if done, err := d.round(ctx); done {
			if err != nil && ctx.Err() == nil {
				pl.fail(err)
			}
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
	}
}

// round probes all addresses once, and joins or bootstraps if it can. An error is fatal.
func (d *discovery) round(ctx context.Context) (done bool, err error) {
	pl := d.plane
	if addr := pl.invitations.take(); addr != "" {
		d.formation.remember(addr, Mono())
	}
	seeds, failures := resolveSeeds(ctx, pl.cfg.Join)
	addrs := d.formation.addrs(seeds, Mono())
	replies, members := d.probe(ctx, addrs, failures)
	if pl.cfg.AutoRecover {
		self := &newcomer{Hostname: pl.cfg.Report().Hostname}
		for _, r := range replies {
			self.Sees = append(self.Sees, r.ID)
		}
		d.seeks.Store(self)
	}
	for _, addr := range members {
		if failures[addr] = pl.joinVia(ctx, addr); failures[addr] == nil {
			return true, pl.enterCluster()
		}
	}
	waiting := d.formation.endRound(seeds, replies, Mono())
	switch {
	case len(seeds) == 0: // the node was invited, and waits only as long as that cluster may exist
		if len(members) > 0 || len(replies) < len(addrs) {
			d.sawOther = Mono()
		} else if Mono()-d.sawOther > joinSelfFor && !pl.invitations.await(ctx) && ctx.Err() == nil {
			return true, pl.bootstrap()
		}
		waiting = nil
	case pl.cfg.BootstrapExpect == 0:
		if len(failures) > 0 {
			d.sawOther = Mono()
		} else if Mono()-d.sawOther > joinSelfFor {
			return true, ErrJoinsItself
		}
		waiting = nil
	default:
		if waiting == nil && !pl.invitations.await(ctx) && ctx.Err() == nil {
			d.forms.Store(true)
			return true, pl.bootstrap()
		}
		found := d.formation.found
		d.found.Store(&found)
		d.forms.CompareAndSwap(false, found != nil)
	}
	err = d.warn(ctx, failures, waiting)
	return err != nil, err
}

// resolveSeeds looks up the entries of --join. failures has the errors, by entry.
func resolveSeeds(ctx context.Context, join []string) (seeds []seed, failures map[string]error) {
	seeds, failures = make([]seed, len(join)), map[string]error{}
	rpc.Broadcast(ctx, join, rpc.Limits{Timeout: joinCallTimeout, Parallel: maxDiscoveryCalls}, bus.Resolve, func(i int, addrs []string, err error) {
		if seeds[i] = (seed{join[i], addrs}); err != nil {
			failures[join[i]] = err
		}
	})
	return seeds, failures
}

// probe asks the nodes at the client addresses for their state, and adds those that cannot admit this node to failures.
// members are worth a join request. Nodes before version 0.3.0 are among them, although they reject the probe.
func (d *discovery) probe(ctx context.Context, addrs []string, failures map[string]error) (replies map[string]discoverReply, members []string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	call := func(ctx context.Context, client string) (r discoverReply, err error) {
		addr, err := busAddrOf(client)
		if err == nil {
			err = d.plane.calls.Call(ctx, addr, "", "discover", struct{}{}, &r)
		}
		return r, err
	}
	replies = map[string]discoverReply{}
	rpc.Broadcast(ctx, addrs, rpc.Limits{Timeout: joinCallTimeout, Parallel: maxDiscoveryCalls}, call, func(i int, r discoverReply, err error) {
		switch addr := addrs[i]; {
		case errors.Is(err, bus.ErrSelf):
			replies[addr] = discoverReply{ID: d.plane.Self()}
		case err == nil && r.Member:
			replies[addr], members = r, slices.Insert(members, 0, addr)
			time.AfterFunc(joinRetryMax, cancel) // stale addresses must not delay the join for long
		case err == nil:
			if replies[addr] = r; d.plane.cfg.BootstrapExpect == 0 {
				failures[addr] = errNotFounded
			}
		case errors.As(err, new(net.Error)), ctx.Err() != nil:
			failures[addr] = err
		default:
			members = append(members, addr)
		}
	})
	return replies, members
}

// warn logs why the node has no cluster yet, if a warning is due. It returns an error if all failures are wrong ports.
func (d *discovery) warn(ctx context.Context, failures map[string]error, waiting error) (fatal error) {
	log := d.plane.log
	if Mono() < d.warnAt || len(failures) == 0 && waiting == nil {
		log.Debug("joining", "failures", len(failures), "waiting", waiting)
		return nil
	}
	level := d.level
	d.warnAt, d.level = Mono()+joinWarnEvery, slog.LevelWarn
	addrs := slices.Sorted(maps.Keys(failures))
	addrs = addrs[:min(len(addrs), maxProbedPeers)]
	explained := make([]error, len(addrs))
	rpc.Broadcast(ctx, addrs, rpc.Limits{}, func(ctx context.Context, addr string) (struct{}, error) {
		return struct{}{}, d.plane.explainJoinError(ctx, addr, failures[addr])
	}, func(i int, _ struct{}, err error) { explained[i] = err })
	if len(addrs) > 0 && !slices.ContainsFunc(explained, func(err error) bool { return !errors.Is(err, errJoinPort) }) {
		return explained[0]
	}
	for i, addr := range addrs {
		log.Log(ctx, level, "still trying to join", "via", addr, "err", explained[i])
	}
	if waiting != nil {
		log.Log(ctx, level, "not creating a cluster yet", "bootstrap_expect", d.plane.cfg.BootstrapExpect, "reason", waiting)
	}
	return nil
}

func (d *discovery) handleDiscover(context.Context, bus.Peer, struct{}) (discoverReply, error) {
	return d.describe(), nil
}

func (d *discovery) describe() discoverReply {
	r := discoverReply{ID: d.plane.Self(), Member: d.plane.dir.ClusterID() != "", AutoRecover: d.plane.cfg.AutoRecover}
	if r.Member {
		return r
	}
	if found := d.found.Load(); found != nil {
		r.Found = *found
	}
	r.Newcomer = d.seeks.Load()
	return r
}

// abandonStalledJoin makes the node start over under a new ID if it was admitted, but receives no map. Its cluster may
// have vanished with the directory of its only voter, and as a member this node would block a new one for good.
func (d *discovery) abandonStalledJoin(ctx context.Context) {
	pl := d.plane
	if pl.cfg.BootstrapExpect == 0 {
		return
	}
	select {
	case <-ctx.Done():
	case <-time.After(formationTimeouts * pl.cfg.NodeTimeout):
		if pl.dir.phase() == phaseJoining && pl.Map().Epoch == 0 {
			pl.log.Warn("the cluster that admitted this node does not respond: starting over")
			pl.markRemoved(0, true)
		}
	}
}

// awaitFormed waits until a cluster that this node has helped to form has its nodes and has distributed its slots.
// Earlier writes would have no replica, and would pin their slots to the first node.
func (d *discovery) awaitFormed(ctx context.Context) {
	pl := d.plane
	ctx, cancel := context.WithTimeout(ctx, formationTimeouts*pl.cfg.NodeTimeout)
	defer cancel()
	for d.forms.Load() && !isFormed(pl.View(), pl.cfg.BootstrapExpect) {
		select {
		case <-ctx.Done():
			return
		case <-time.After(joinRetryMin):
		}
	}
}

func isFormed(v *View, nodes int) bool {
	for _, n := range v.Nodes {
		if n.Outage.Since == 0 { // the node has reported
			nodes--
		}
	}
	return nodes <= 0 && !v.Placing
}

// bootstrap creates a cluster with this node as its only member.
func (pl *Plane) bootstrap() error {
	id := newClusterID()
	pl.log.Info("bootstrapping a new cluster", "cluster", id)
	pl.invitations.bootstrapped.Store(int64(Mono()))
	if err := errors.Join(pl.keyManager.bootstrap(), pl.dir.setShardPorts(true), pl.dir.enter(id, phaseBootstrapping)); err != nil {
		return err
	}
	pl.calls.CloseIdle() // connections made without a cluster ID may only ask to join
	return pl.enterCluster()
}
