package control

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// rebalanceWait is how long a manual failover waits for a rebalance to end. Those of --auto-colocate are shorter.
const rebalanceWait = 2 * time.Second

// Failover demotes a node: it starts a handoff of each primary slot that has a healthy in-sync replica. It does not
// wait for the handoffs to complete. It works on any node.
func (pl *Plane) Failover(ctx context.Context, id ring.NodeID) (Handover, error) {
	return callLeaderWithRetry[Handover](ctx, pl, "failover", handoverRequest{Node: id})
}

// Drain sets or clears a node's draining mark, which survives restarts. A draining node hands off its slots, gets no
// new ones, and keeps its replicas until they are rebuilt elsewhere. Drain fails without effect if any of the node's
// slots should have an in-sync replica but has none, or no other node could take over. It works on any node.
func (pl *Plane) Drain(ctx context.Context, id ring.NodeID, on bool) (Handover, error) {
	return callLeaderWithRetry[Handover](ctx, pl, "drain", handoverRequest{Node: id, On: on})
}

type handoverRequest struct {
	Node ring.NodeID `json:"node"`
	On   bool        `json:"on"` // Drain only: true starts draining, and false stops it
}

// handleFailover serves Failover on the leader.
func (pl *Plane) handleFailover(ctx context.Context, _ bus.Peer, req handoverRequest) (Handover, error) {
	h, err := pl.handOver(ctx, func(s *State) ([]ring.Change, Handover, error) { return controller.Failover(s, req.Node) })
	if err == nil {
		pl.markDemoted(ctx, req.Node)
	}
	return h, err
}

// handleDrain serves Drain on the leader.
func (pl *Plane) handleDrain(ctx context.Context, _ bus.Peer, req handoverRequest) (Handover, error) {
	return pl.handOver(ctx, func(s *State) ([]ring.Change, Handover, error) { return controller.Drain(s, req.Node, req.On) })
}

// handOver proposes the changes that decide returns. During its first NodeTimeout a leader retries after a refusal,
// because some nodes may not have reported yet.
func (pl *Plane) handOver(ctx context.Context, decide func(*State) ([]ring.Change, Handover, error)) (Handover, error) {
	l := pl.lead.Load()
	if l == nil {
		return Handover{}, pl.notLeader()
	}
	for began := Mono(); ; {
		h, err := l.handOver(ctx, decide)
		retryUntil := l.since + pl.longestTimeout()
		if errors.Is(err, controller.ErrRebalanceTarget) {
			retryUntil = began + rebalanceWait
		}
		if err == nil || errors.Is(err, controller.ErrNotMember) || errors.Is(err, rpc.ErrNotLeader) || Mono() > retryUntil {
			return h, err
		}
		select {
		case <-ctx.Done():
			return h, err
		case <-l.ctx.Done():
			return h, pl.notLeader()
		case <-time.After(pollInterval):
		}
	}
}

func (l *leadership) handOver(ctx context.Context, decide func(*State) ([]ring.Change, Handover, error)) (Handover, error) {
	l.proposing.Lock()
	defer l.proposing.Unlock()
	if err := ctx.Err(); err != nil {
		return Handover{}, err
	}
	s := l.currentState()
	changes, h, err := decide(&s)
	if err != nil || len(changes) == 0 {
		return h, err
	}
	_, err = l.proposeLocked(changes)
	return h, l.redirectIfNotLeader(err)
}

// redirectIfNotLeader turns Raft's leadership errors into a redirect, so that CallLeader retries on the new leader. The
// proposal may already have been committed.
func (l *leadership) redirectIfNotLeader(err error) error {
	if errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipLost) || errors.Is(err, raft.ErrLeadershipTransferInProgress) {
		return l.plane.notLeader()
	}
	return err
}

// markDemoted records a manual failover on the leader, and on the node, which reports it to future leaders.
func (pl *Plane) markDemoted(ctx context.Context, id ring.NodeID) {
	if l, node := pl.lead.Load(), pl.Map().Node(pl.Map().IndexOf(id)); l != nil && node != nil {
		l.mu.Lock()
		if v := l.mu.nodes[id]; v != nil {
			v.Demoted = node.Incarnation
		}
		l.mu.Unlock()
	}
	ctx, cancel := context.WithTimeout(ctx, pl.cfg.NodeTimeout) // the node may hang while the operator waits
	defer cancel()
	if _, err := Call[struct{}](ctx, pl, id, "relieved", struct{}{}); err != nil {
		pl.log.Debug("could not notify a node of its demotion", "node", id, "err", err)
	}
}

// endDemotions forgets the demotions that a rebalance undoes. The caller must hold l.mu.
func (l *leadership) endDemotions(m *ring.Map) {
	for id, v := range l.mu.nodes {
		if v.Demoted != 0 && controller.EndsDemotion(m, id) {
			v.Demoted = 0
		}
	}
}

// handleDemoted records that this process should get no primary slots, until an operator's rebalance gives it some.
func (pl *Plane) handleDemoted(context.Context, bus.Peer, struct{}) (struct{}, error) {
	pl.demoted.Store(true)
	return struct{}{}, nil
}
