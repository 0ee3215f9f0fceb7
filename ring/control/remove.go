package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

var errIsLeader = errors.New("the node is the leader, and no other node can take over yet (try again in a moment)")

// ErrRemoved means that this node was removed from its cluster.
var ErrRemoved = errors.New("this node was removed from cluster")

const (
	// removeRetry is the delay before Remove retries after a leader change.
	removeRetry = 50 * time.Millisecond
	// The leader retries a removal every removeEvery for removeFor, which is below the operator's timeout.
	removeFor   = 2 * time.Second
	removeEvery = 20 * time.Millisecond
	// revokeTimeouts bounds AwaitVoteRevoked, in node timeouts.
	revokeTimeouts = 10
)

// Remove removes a node from the cluster. A live node must be drained first, and may hold only replicas that no other
// node could take. A down node cannot be removed while it may have the last of a slot's data. Remove works on any node.
func (pl *Plane) Remove(ctx context.Context, id ring.NodeID) error {
	for {
		_, err := CallLeader[struct{}](ctx, pl, "remove", removeRequest{Node: id})
		if !errors.Is(err, rpc.ErrNotLeader) && !errors.Is(err, ErrNoLeader) {
			return pl.explainLeaderError(err)
		}
		select {
		case <-ctx.Done():
			return pl.explainLeaderError(err)
		case <-time.After(removeRetry):
		}
	}
}

type removeRequest struct {
	Node ring.NodeID `json:"node"`
}

// handleRemove serves Remove on the leader. It retries briefly, because many refusals are transient: reports may be
// late, a failover may be in progress, or the next leader may not be a voter yet.
func (pl *Plane) handleRemove(ctx context.Context, _ bus.Peer, req removeRequest) (struct{}, error) {
	l := pl.lead.Load()
	if l == nil {
		return struct{}{}, pl.notLeader()
	}
	for began := Mono(); ; {
		err := l.remove(ctx, req.Node)
		if err == nil {
			l.awaitRaftRemoval(ctx, req.Node)
		}
		transient := controller.MayRetryRemoval(err) || errors.Is(err, errIsLeader)
		if !transient || Mono()-began > removeFor {
			return struct{}{}, err
		}
		select {
		case <-ctx.Done():
			return struct{}{}, err
		case <-l.ctx.Done():
			return struct{}{}, pl.notLeader()
		case <-time.After(removeEvery):
		}
	}
}

// awaitRaftRemoval waits up to removeFor until a node has left Raft's configuration, because the operator will stop it
// next. If another voter is down, the quorum depends on the removed node until then (State.voterToDemoteFirst), and
// stopping it early could lose the quorum for good.
func (l *leadership) awaitRaftRemoval(ctx context.Context, id ring.NodeID) {
	ctx, cancel := context.WithTimeout(ctx, removeFor)
	defer cancel()
	for {
		if _, in := l.servers()[id]; !in {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-l.ctx.Done():
			return
		case <-time.After(removeEvery):
		}
	}
}

func (l *leadership) remove(ctx context.Context, id ring.NodeID) error {
	l.proposing.Lock()
	defer l.proposing.Unlock()
	if err := ctx.Err(); err != nil {
		return err
	}
	s := l.currentState()
	changes, err := controller.Remove(&s, id)
	if err != nil {
		return err
	}
	if id == l.plane.Self() {
		// The leader cannot remove itself. It steps down, and the caller retries on the next leader.
		if err := l.cons.transferLeadership(ctx); err != nil {
			return fmt.Errorf("%w: %w", errIsLeader, err)
		}
		return &rpc.NotLeaderError{}
	}
	gone := s.Map.Node(s.Map.IndexOf(id))
	if _, err = l.proposeLocked(changes); err == nil && gone != nil {
		l.plane.log.Info("a node is removed", "node", gone.Addr, "id", id.Short())
	}
	return err
}

// Removed is closed when this node learns of its removal. It then gets no more leases or maps.
func (pl *Plane) Removed() <-chan struct{} { return pl.removed }

// AwaitVoteRevoked waits until this removed node may stop without endangering the quorum; see awaitRaftRemoval. The
// wait is bounded, because a node that was removed during a partition never receives the new Raft configuration.
// On a member it returns at once.
func (pl *Plane) AwaitVoteRevoked(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, revokeTimeouts*pl.cfg.NodeTimeout)
	defer cancel()
	for pl.hasLeftMap() && pl.hasVote() {
		select {
		case <-ctx.Done():
			return
		case <-time.After(removeEvery):
		}
	}
}

// hasLeftMap reports whether this node was removed. Its own map can show that before the leader says so.
func (pl *Plane) hasLeftMap() bool {
	select {
	case <-pl.ready:
		return pl.isRemoved() || pl.Map().IndexOf(pl.Self()) == ring.None
	default: // the map may predate the node's admission
		return pl.isRemoved()
	}
}

func (pl *Plane) hasVote() bool {
	c := pl.cons.Load()
	return c != nil && slices.ContainsFunc(c.GetConfiguration().Configuration().Servers, func(s raft.Server) bool {
		return s.ID == c.self && s.Suffrage == raft.Voter
	})
}

func (pl *Plane) isRemoved() bool {
	select {
	case <-pl.removed:
		return true
	default:
		return false
	}
}

// markRemoved handles a leader's reply that this node is not in the map at epoch. The leader has confirmed its quorum,
// so even a node without a map can trust it. markRemoved returns false if the local map is newer or disagrees.
func (pl *Plane) markRemoved(epoch uint64, rejoin bool) bool {
	own := pl.Map()
	if epoch < own.Epoch || epoch == own.Epoch && own.IndexOf(pl.Self()) != ring.None {
		return false
	}
	pl.rejoin.Store(rejoin)
	pl.log.Warn("this node was removed from the cluster", "cluster", pl.dir.ClusterID(), "epoch", epoch)
	if err := pl.dir.enter(pl.dir.ClusterID(), phaseRemoved); err != nil {
		// After a restart, the leader reports the removal again.
		pl.log.Error("cannot record the removal in the data directory", "err", err)
	}
	pl.removedOnce.Do(func() { close(pl.removed) })
	return true
}
