package node

import (
	"context"
	"time"

	"github.com/ringcache/ringcache/internal/progress"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

const (
	// drainPollInterval is how often a leaving node checks for unfinished requests and open connections.
	drainPollInterval = 5 * time.Millisecond
	// departPollInterval is how often a leaving node asks whether it may stop. Each query costs the leader about 1 ms.
	departPollInterval = 20 * time.Millisecond
	// leaseLapse is how long an empty node that loses its lease while leaving still waits for the leader, which may
	// be in the middle of moving its vote.
	leaseLapse = 3 * time.Second
)

// Leave hands over the data that only this node has. It returns when that is done and other nodes have stopped
// forwarding requests here, when no node can take over, or when ctx is done. In the result, Left is 0 if stopping now
// loses nothing. since is the [clock.Mono] time at which the shutdown began.
//
// While quick returns true, only slots that already have an in-sync replica are handed off. Leave passes the state
// of the handoff to observe, many times a second.
func (s *Server) Leave(ctx context.Context, since time.Duration, quick func() bool, observe func(progress.Sample)) control.Departure {
	s.replicator.SetLeaving(true)
	tick := time.NewTicker(departPollInterval)
	defer tick.Stop()
	last := control.Departure{Left: -1}
	var leasedAt time.Time
	for {
		if s.leased() {
			leasedAt = time.Now()
		}
		if alone := len(s.opt.Cluster.Map().Nodes) < 2; alone || time.Since(leasedAt) > leaseLapse && s.empty() {
			return control.Departure{Safe: s.empty(), Alone: alone}
		}
		d := s.opt.Cluster.Depart(ctx, since)
		if d.Left >= 0 {
			last = d
		}
		observe(s.handoffProgress(d.Left))
		v := s.opt.Cluster.View().Nodes[s.opt.Self.ID]
		d.Alone = d.Alone || d.NoQuorum && s.Journal().Complete()
		// If no leader has answered (Left < 0), keep running: an election may need this node's vote.
		stranded := !d.Safe && !d.HasSuccessors && d.Left >= 0
		switch {
		case last.YieldingVote && !d.Alone:
		case d.Alone, stranded && s.empty():
			d.Safe = s.empty()
			return d
		case d.Safe, v.Leaving && v.ToHandOver == 0 && quick():
			if s.linger(ctx); quick() || s.leavesNothing(ctx, d) {
				return d
			}
			last = control.Departure{Left: -1} // the leader's answer may predate the loss of a replication stream
		}
		select {
		case <-ctx.Done():
			return last
		case <-tick.C:
		}
	}
}

// handoffProgress includes the full syncs of other leaving nodes, because this one waits as a replica of their slots.
func (s *Server) handoffProgress(slotsLeft int) progress.Sample {
	sample := progress.Sample{Left: slotsLeft, Copied: s.replicator.SyncBytes(), Size: s.opt.Keyspace.ApproxKeyBytes() + s.opt.Keyspace.SavedBytes()}
	nodes := s.opt.Cluster.View().Nodes
	for id := range nodes {
		if id != s.opt.Self.ID && nodes[id].Leaving {
			sample.Copied += nodes[id].SyncBytes
			sample.Size += nodes[id].MemoryBytes
		}
	}
	return sample
}

// leavesNothing checks what the leader cannot know: that no replica has just lost its primary, unless the journal is
// relied on anyway, and that other nodes have the functions.
func (s *Server) leavesNothing(ctx context.Context, d control.Departure) bool {
	if s.Journal().Restoring() {
		return true // the node has served nothing, and has no replication streams yet
	}
	return (d.OnDisk > 0 || !s.replicator.HasOrphanedReplica(s.opt.Cluster.Map())) && s.handOverFunctions(ctx)
}

// CancelLeave cancels a graceful shutdown.
func (s *Server) CancelLeave() {
	s.replicator.SetLeaving(false)
	s.opt.Cluster.CancelDeparture()
}

// ExpectFullStop implements CLUSTER STOPPING. See [control.Plane.ExpectFullStop].
func (n *node) ExpectFullStop() {
	n.log.Info("all nodes are stopping, so a shutdown will wait for none that does not answer")
	n.opt.Cluster.ExpectFullStop()
}

// empty reports whether the node holds no keys, even as a replica, and no functions that exist only in memory.
func (s *Server) empty() bool {
	return s.replicator.IsEmpty() && !s.executor.Scripts.Unsaved()
}

// After its handoffs, a node keeps forwarding until it has been idle for lingerQuiet, but at most for lingerTimeout.
const (
	lingerQuiet   = 50 * time.Millisecond
	lingerTimeout = time.Second
)

// linger waits for the requests that other nodes sent before they learned of the handoffs.
func (s *Server) linger(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, lingerTimeout)
	defer cancel()
	tick := time.NewTicker(drainPollInterval)
	defer tick.Stop()
	served, since := s.stats.Totals()[stats.Served], time.Now()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		n := s.stats.Totals()
		pending := n[stats.Parked] + n[stats.Holding] + n[stats.InFlight] - n[stats.Blocked] + s.executor.Tasks[executor.SlowData].Load()
		for _, l := range s.loops {
			pending += int64(l.executor.Barriers())
		}
		switch now := n[stats.Served]; {
		case now != served || pending > 0:
			served, since = now, time.Now()
		case time.Since(since) >= lingerQuiet:
			return
		}
	}
}

// closeClientsTimeout bounds how long a node that stops waits for its clients to get their last replies.
const closeClientsTimeout = 2 * time.Second

// CloseClients refuses new clients, and closes each connection after the replies to its started commands. From then on
// no request can pop an element whose reply Close would lose.
func (s *Server) CloseClients() {
	s.group.CloseListeners()
	ctx, cancel := context.WithTimeout(s.ctx, closeClientsTimeout)
	defer cancel()
	for _, l := range s.loops {
		l.ev.PostWait(ctx, l.ev.Linger)
		l.ev.PostWait(ctx, l.sessions.EndSessions)
	}
	tick := time.NewTicker(drainPollInterval)
	defer tick.Stop()
	for s.sessions.Clients() > 0 {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		for _, l := range s.loops {
			l.ev.Post(l.ev.Linger)
		}
	}
}
