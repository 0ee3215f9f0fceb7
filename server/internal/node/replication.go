package node

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
)

// replicationStats describes the outbound and inbound replication streams, for INFO and ROLE.
func (s *Server) replicationStats() stats.ReplicationStats {
	m, now := s.opt.Cluster.Map(), clock.Mono()
	good := s.replicator.GoodReplicas(m)
	r := stats.ReplicationStats{KeptAtMost: int64(s.replicator.Options().Buffer), MinReplicas: s.settings.Load().MinReplicas, Good: s.leastOfOwnSlots(m, good)}
	r.Offset, r.MinInSync = int64(s.replicator.Offset()), good.Least()
	for id, state := range s.replicator.OutStreams() {
		r.Kept += int64(state.LagBytes)
		n := m.Node(m.IndexOf(id))
		if !state.Connected || n == nil {
			continue
		}
		rep := stats.ReplicaStats{State: stats.ReplicaOnline, Offset: int64(state.LagBytes), LagSec: seconds(now - state.LastContact)}
		rep.ID = string(n.ID)
		rep.Host, rep.Port = splitAddr(n.Addr)
		switch {
		case state.Syncing > 0:
			rep.State = stats.ReplicaSyncing
		case state.Waiting > 0:
			rep.State = stats.ReplicaWaitingForSync
		}
		r.Replicas = append(r.Replicas, rep)
	}
	slices.SortFunc(r.Replicas, func(a, b stats.ReplicaStats) int {
		return cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(a.Port, b.Port))
	})
	for i := range r.Replicas {
		r.Replicas[i].Offset = max(0, r.Offset-r.Replicas[i].Offset)
	}
	for _, in := range s.replicator.InStreams() {
		src := stats.SourceStats{ID: string(in.Sender), Connected: in.Open, Copies: in.Syncing > 0, LastSec: -1, Offset: int64(in.Offset)}
		if in.LastContact > 0 {
			src.LastSec = seconds(now - in.LastContact)
		}
		r.Sources = append(r.Sources, src)
	}
	return r
}

func seconds(d time.Duration) int64 { return int64(max(0, d) / time.Second) }

// leastOfOwnSlots returns the lowest count of good replicas among this node's primary slots, or 0 if it has none.
func (s *Server) leastOfOwnSlots(m *ring.Map, good *replicator.GoodReplicas) int {
	self, least := m.IndexOf(s.opt.Self.ID), ring.MaxReplicas+1
	for slot := range m.Slots {
		if e := &m.Slots[slot]; e.Primary == self && self != ring.None {
			least = min(least, good.Of(uint16(slot)))
		}
	}
	if least > ring.MaxReplicas {
		return 0
	}
	return least
}

// adminTimeout limits administrative requests to the leader.
const adminTimeout = 5 * time.Second

// Failover hands off a node's primary slots. See [control.Plane.Failover].
func (n *node) Failover(id string) (handed, stuck int, err error) {
	return n.srv().requestHandover(func(ctx context.Context) (control.Handover, error) {
		return n.opt.Cluster.Failover(ctx, ring.NodeID(id))
	})
}

// Drain starts or stops draining a node. See [control.Plane.Drain].
func (n *node) Drain(id string, on bool) (handed, stuck int, err error) {
	return n.srv().requestHandover(func(ctx context.Context) (control.Handover, error) {
		return n.opt.Cluster.Drain(ctx, ring.NodeID(id), on)
	})
}

func (s *Server) requestHandover(fn func(context.Context) (control.Handover, error)) (handed, stuck int, err error) {
	ctx, cancel := context.WithTimeout(s.ctx, adminTimeout)
	defer cancel()
	h, err := fn(ctx)
	if err != nil {
		err = adminError(err)
	}
	return h.Slots, h.Stuck, err
}
