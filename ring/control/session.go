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
type part struct {
	ctx context.Context
	end context.CancelFunc
	wg  sync.WaitGroup
}

// spawn runs fn in a goroutine that ends with the session.
func (p *part) spawn(fn func(context.Context)) {
	p.wg.Add(1)
	go func() {
		defer p.wg.Done()
		fn(p.ctx)
	}()
}

// gossipProbeEvery is the gossip probe interval in NodeTimeouts. The leader detects failures sooner through missed
// renewals, so more probes would only wake idle nodes.
const probesEvery = 1

// enterCluster starts the first session. The data directory must have the cluster ID.
func (n *Plane) enterCluster() error {
	if err := n.takePart(); err != nil {
		return err
	}
	n.spawn(n.heritage.keepCluster)
	return nil
}

// startSession starts Raft, gossip and the goroutines that use them.
func (n *Plane) takePart() error {
	var first *raft.Configuration
	if n.dir.phase() == phaseBootstrapping {
		id := raft.ServerID(n.Self())
		first = &raft.Configuration{Servers: []raft.Server{{Suffrage: raft.Voter, ID: id, Address: raft.ServerAddress(id)}}}
	}
	f := &fsm{cur: ring.NewMap(), log: n.log, foreign: n.foreign, publish: func(m *ring.Map) {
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
		ProbeEvery:  n.cfg.NodeTimeout * probesEvery,
		Peers:       n.peers.peerAddrs,
		Belongs:     func(id ring.NodeID) bool { return n.Map().IndexOf(id) != ring.None },
		Hint:        n.heard,
		Logger:      n.log,
	})
	if err != nil {
		cons.close(n.log)
		return err
	}
	n.gossip.Store(list)
	p := &n.part
	p.ctx, p.end = context.WithCancel(n.ctx)
	p.spawn(n.observe)
	p.spawn(n.watch)
	p.spawn(n.takeTurns)
	p.spawn(n.peers.keepPeers)
	p.spawn(n.keeper.keepKeys)
	p.spawn(func(ctx context.Context) {
		defer n.lease.watchClock()()
		n.lease.keepLease(ctx)
	})
	return nil
}

// stopSession stops Raft first, as shutdown does, and then the session's goroutines and gossip.
func (n *Plane) endPart() {
	n.part.end()
	n.cons.Load().close(n.log)
	n.part.wg.Wait()
	n.leaseUntil.Store(0)
	if err := n.gossip.Swap(nil).Stop(false); err != nil { // Swap prevents a second Stop
		n.log.Debug("ending the gossip", "err", err)
	}
}
