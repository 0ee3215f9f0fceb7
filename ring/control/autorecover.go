package control

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// With Config.AutoRecover, each node that has lost its quorum polls the members' addresses. Once the evidence of
// autorecover_evidence.go has held for autoRecoverAfter, it does what cachectl recover --use-stale would.

const (
	// autoRecoverAfter leaves time to restart a node that was given the wrong directory.
	autoRecoverAfter = 30 * time.Second
	// Polls are censusEvery apart, or censusPerNode for each member, so that no node gets more than ten a second.
	censusEvery, censusPerNode = 2 * time.Second, 100 * time.Millisecond
	// autoRecoverTimeout limits one attempt. The next waits for autoRecoverRetry, so that its promises expire.
	autoRecoverTimeout, autoRecoverRetry = 15 * time.Second, 2 * promiseFor
	// autoRecoverLogEvery is the shortest time between two lines that say what a recovery waits for.
	autoRecoverLogEvery = 15 * time.Second
)

// quorumWatch is the state of autoRecoverQuorum.
type quorumWatch struct {
	plane   *Plane
	due     time.Duration // Mono time of the next attempt, or 0 while the evidence is lacking
	nextLog time.Duration // Mono time
}

// autoRecoverQuorum runs until the node stops.
func (pl *Plane) autoRecoverQuorum(ctx context.Context) {
	w := quorumWatch{plane: pl}
	for {
		select {
		case <-ctx.Done():
			return
		case <-pl.removed:
			return
		case <-time.After(max(censusEvery, time.Duration(len(pl.Map().Nodes))*censusPerNode)):
			w.poll(ctx)
		}
	}
}

func (w *quorumWatch) poll(ctx context.Context) {
	pl := w.plane
	canFound := pl.diskProblem() == "" && !pl.departures.leaving.Load()
	if noQuorumFor(pl.View()) < quorumLostAfter*pl.longestTimeout() || !canFound {
		w.due = 0
		return
	}
	ctx, cancel := context.WithTimeout(ctx, autoRecoverTimeout)
	defer cancel()
	switch err := pl.takeCensus(ctx, pl.mapForRecovery(), pl.voters()).check(); {
	case err != nil:
		if w.due != 0 || Mono() >= w.nextLog {
			pl.log.Warn("not recovering the quorum automatically", "reason", err)
			w.nextLog = Mono() + autoRecoverLogEvery
		}
		w.due = 0
	case w.due == 0:
		w.due = Mono() + autoRecoverAfter
		pl.log.Warn("new nodes have replaced all missing members: the quorum will be recovered automatically", "in", autoRecoverAfter)
	case Mono() >= w.due:
		w.due = Mono() + autoRecoverRetry
		if err := pl.recoverUnattended(ctx); err != nil {
			pl.log.Warn("could not recover the quorum automatically", "err", err)
		}
	}
}

// takeCensus asks who runs at the addresses of the members of m, and at those of --join.
func (pl *Plane) takeCensus(ctx context.Context, m *ring.Map, voters []ring.NodeID) *census {
	c := &census{members: m.Nodes, voters: voters, hostnames: hostnamesIn(pl.View()), replies: map[string]discoverReply{}}
	var addrs []string
	for i := range m.Nodes {
		addrs = append(addrs, m.Nodes[i].Bus)
		if moved, err := pl.peers.busAddr(m.Nodes[i].ID); err == nil {
			addrs = append(addrs, moved)
		}
	}
	c.seeds, _ = resolveSeeds(ctx, pl.cfg.Join) // a name that fails has no addresses, which check reports
	for _, s := range c.seeds {
		for k, client := range s.addrs {
			s.addrs[k], _ = busAddrOf(client) // newPlane has validated the port
		}
		addrs = append(addrs, s.addrs...)
	}
	addrs = slices.Compact(slices.Sorted(slices.Values(addrs)))
	calls := rpc.NewEndpoint(ctx, pl.clusterlessIdentity(), pl.log)
	defer calls.Close()
	ask := func(ctx context.Context, addr string) (r discoverReply, err error) {
		if err = calls.Call(ctx, addr, "", "discover", struct{}{}, &r); errors.Is(err, bus.ErrSelf) {
			return pl.discovery.describe(), nil
		}
		return r, err
	}
	rpc.Broadcast(ctx, addrs, rpc.Limits{Timeout: statusTimeout, Parallel: maxDiscoveryCalls}, ask, func(i int, r discoverReply, err error) {
		if err == nil {
			c.replies[addrs[i]] = r
		}
	})
	return c
}

// recoverUnattended plans and executes a recovery with the best remaining copies, if the evidence still holds.
func (pl *Plane) recoverUnattended(ctx context.Context) error {
	p, err := pl.recovery.plan(ctx)
	if err != nil {
		return err
	}
	old, voters := p.oldMap, p.oldVoters
	if p.withStale != nil {
		p = p.withStale
	}
	// The lost voters were a quorum, and may have accepted writes to any slot that the survivors know nothing of.
	if kept := ring.Slots - p.Lost; kept > 0 {
		s := State{Map: p.next, Level: feature.ClusterSettings, Wall: time.Now().UnixMilli()} // AutoRecover is newer
		if p.next, err = p.next.Apply(controller.RollbackChanges(&s, kept)...); err != nil {
			return err
		}
	}
	r, err := pl.recovery.execute(ctx, p, func() error {
		c := pl.takeCensus(ctx, old, voters)
		for id := range c.survivors() {
			if _, promised := p.survivors[id]; !promised {
				return errPlanChanged
			}
		}
		return c.check()
	})
	if err == nil {
		pl.log.Error("recovered the quorum automatically: lost slots restart empty, and the others may lack writes",
			"lost", r.Lost, "lost_slots", r.Where, "stale", r.Stale, "stale_slots", r.SalvagedWhere, "abandoned", p.abandoned)
	}
	return err
}
