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
func (n *Plane) enterCluster() error {
	if err := n.startSession(); err != nil {
		return err
	}
	n.spawn(n.recovery.run)
	return nil
}

// startSession starts Raft, gossip and the goroutines that use them.
func (n *Plane) startSession() error {
	var first *raft.Configuration
	if n.dir.phase() == phaseBootstrapping {
		id := raft.ServerID(n.Self())
		first = &raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: id, Address: raft.ServerAddress(id)}}}
	}
	f := &fsm{cur: ring.NewMap(), log: n.log, onDiverged: n.markDiverged, publish: func(m *ring.Map) {
		n.fromRaft.Store(true)
		n.publish(m)
	}}
	cons, err := openConsensus(n, f, first)
	if err != nil {
		return err
	}
	n.cons.Store(cons)
	self := n.cfg.Self
	list, err := gossip.Start(gossip.Config{
		Self: gossip.Member{
			ID: self.ID, Addr: self.Addr, Bus: self.Bus, Weight: self.Weight, Zone: self.Zone, Incarnation: n.dir.Incarnation(),
		},
		ClusterID:   n.dir.ClusterID(),
		Bus:         n.bus,
		NodeTimeout: n.cfg.NodeTimeout,
		ProbeEvery:  n.cfg.NodeTimeout * gossipProbeEvery,
		Peers:       n.peers.peerAddrs,
		Belongs:     func(id ring.NodeID) bool { return n.Map().IndexOf(id) != ring.None },
		Hint:        n.onGossipEvent,
		Logger:      n.log,
	})
	if err != nil {
		cons.close(n.log)
		return err
	}
	n.gossip.Store(list)
	p := &n.session
	p.ctx, p.cancel = context.WithCancel(n.ctx)
	p.spawn(n.observe)
	p.spawn(n.watchLeadership)
	p.spawn(n.staggerElections)
	p.spawn(n.peers.persistLoop)
	p.spawn(n.keyManager.run)
	p.spawn(func(ctx context.Context) {
		defer n.lease.watchClock()()
		n.lease.run(ctx)
	})
	return nil
}

// stopSession stops Raft first, as shutdown does, and then the session's goroutines and gossip.
func (n *Plane) stopSession() {
	n.session.cancel()
	n.cons.Load().close(n.log)
	n.session.wg.Wait()
	n.leaseUntil.Store(0)
	if err := n.gossip.Swap(nil).Stop(false); err != nil { // Swap prevents a second Stop
		n.log.Debug("stopping gossip", "err", err)
	}
}
