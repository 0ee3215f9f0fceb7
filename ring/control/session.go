package control

import (
	"context"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/gossip"
)

// clusterSession owns the goroutines that depend on one cluster's Raft and gossip. A node starts a new session when it
// moves to a successor cluster (recover.go), while the server keeps its data.
type clusterSession struct {
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// spawn runs fn in a goroutine that ends with the session.
func (s *clusterSession) spawn(fn func(context.Context)) {
	s.wg.Add(1)
	go func() {
		defer s.wg.Done()
		fn(s.ctx)
	}()
}

// gossipProbeEvery is the gossip probe interval in NodeTimeouts. The leader detects failures sooner through missed
// renewals, so more probes would only wake idle nodes.
const gossipProbeEvery = 1

// enterCluster starts the first session. The data directory must have the cluster ID.
func (pl *Plane) enterCluster() error {
	if err := pl.startSession(); err != nil {
		return err
	}
	pl.spawn(pl.recovery.run)
	pl.spawn(pl.recordTimeout)
	if pl.cfg.AutoRecover {
		pl.spawn(pl.autoRecoverQuorum)
	}
	return nil
}

// startSession starts Raft, gossip and the goroutines that use them.
func (pl *Plane) startSession() error {
	var first *raft.Configuration
	if pl.dir.phase() == phaseBootstrapping {
		id := raft.ServerID(pl.Self())
		first = &raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: id, Address: raft.ServerAddress(id)}}}
	}
	var sections ring.Catalog
	f := &fsm{cur: ring.NewMap(), log: pl.log, onDiverged: pl.markDiverged, publish: func(m *ring.Map) {
		pl.fromRaft.Store(true)
		pl.publish(m)
		if m.Catalog != sections {
			sections = m.Catalog
			signal(pl.catalog.applied)
		}
	}}
	cons, err := openConsensus(pl, f, first)
	if err != nil {
		return err
	}
	pl.cons.Store(cons)
	self := pl.cfg.Self
	list, err := gossip.Start(gossip.Config{
		Self: gossip.Member{
			ID: self.ID, Addr: self.Addr, Bus: self.Bus, Weight: self.Weight, Zone: self.Zone, Incarnation: pl.dir.Incarnation(),
		},
		ClusterID:   pl.dir.ClusterID(),
		Bus:         pl.bus,
		NodeTimeout: pl.cfg.NodeTimeout,
		ProbeEvery:  pl.cfg.NodeTimeout * gossipProbeEvery,
		Peers:       pl.peers.peerAddrs,
		Belongs:     func(id ring.NodeID) bool { return pl.Map().IndexOf(id) != ring.None },
		Hint:        pl.onGossipEvent,
		Suspect:     pl.links.suspect,
		Logger:      pl.log,
	})
	if err != nil {
		cons.close(pl.log)
		return err
	}
	pl.gossip.Store(list)
	p := &pl.session
	p.ctx, p.cancel = context.WithCancel(pl.ctx)
	p.spawn(pl.observe)
	p.spawn(pl.watchLeadership)
	p.spawn(pl.staggerElections)
	p.spawn(cons.disk.probeWhileIdle)
	p.spawn(pl.peers.persistLoop)
	p.spawn(pl.catalog.checkpoint)
	p.spawn(pl.recordDataLevel)
	p.spawn(pl.keyManager.run)
	p.spawn(pl.invitations.run)
	p.spawn(pl.discovery.abandonStalledJoin)
	p.spawn(func(ctx context.Context) {
		defer pl.lease.watchClock()()
		pl.lease.run(ctx)
	})
	return nil
}

// stopSession stops Raft first, as shutdown does, and then the session's goroutines and gossip.
func (pl *Plane) stopSession() {
	pl.session.cancel()
	pl.cons.Load().close(pl.log)
	pl.session.wg.Wait()
	pl.leaseUntil.Store(0)
	if err := pl.gossip.Swap(nil).Stop(false); err != nil { // Swap prevents a second Stop
		pl.log.Debug("could not stop gossip", "err", err)
	}
}
