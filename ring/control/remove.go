package control

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

// Why a node is not removed.
var (
	errHolds   = errors.New("control: the node still holds slots: drain it first")
	errCopies  = errors.New("control: other nodes have too few copies of its slots: wait until they are made, and remove nodes first that are gone for good")
	errPrimary = errors.New("control: nobody else can take over slots of this node")
	errLeads   = errors.New("control: the node leads, and no other can yet")
	errLast    = errors.New("control: the cluster has no other node")
	errVotes   = errors.New("control: a node that was removed before still has its vote: try again in a moment")
)

// ErrRemoved is for a node that its cluster has removed.
var ErrRemoved = errors.New("control: the node was removed from cluster")

const (
	// removeRetry is the wait before another node is asked to remove the leader that was.
	removeRetry = 50 * time.Millisecond
	// removeFor is how long a leader looks whether a node can be removed, every removeEvery: less than people wait for an answer.
	removeFor   = 2 * time.Second
	removeEvery = 20 * time.Millisecond
)

// Remove removes a node from the cluster. A node that is up must hold nothing, except for copies that no other node can
// have: see Drain. If a node is down, its copies are made elsewhere, but it can't be removed while it is the last one that
// may have the data of a slot. It may be called on any node.
func (n *Plane) Remove(ctx context.Context, id ring.NodeID) error {
	for {
		_, err := CallLeader[struct{}](ctx, n, "remove", removeRequest{Node: id})
		if !errors.Is(err, rpc.ErrNotLeader) && !errors.Is(err, ErrNoLeader) {
			return n.whyNot(err)
		}
		select {
		case <-ctx.Done():
			return n.whyNot(err)
		case <-time.After(removeRetry):
		}
	}
}

type removeRequest struct {
	Node ring.NodeID `json:"node"`
}

// handleRemove serves Remove on the leader. A reason to refuse may be over in a moment: a new leader has not heard of all
// nodes yet, others may just be taking over from a node that has died, a node that is well may report late, or the next
// leader has no vote yet. So it tries again for a while.
func (n *Plane) handleRemove(ctx context.Context, _ bus.Peer, req removeRequest) (struct{}, error) {
	l := n.lead.Load()
	if l == nil {
		return struct{}{}, n.notLeader()
	}
	for began := Mono(); ; {
		err := l.remove(ctx, req.Node)
		if err == nil {
			l.awaitLeft(ctx, req.Node)
		}
		passes := errors.Is(err, errPrimary) || errors.Is(err, errCopies) || errors.Is(err, errLeads) || errors.Is(err, errVotes)
		if !passes || Mono()-began > removeFor {
			return struct{}{}, err
		}
		select {
		case <-ctx.Done():
			return struct{}{}, err
		case <-l.ctx.Done():
			return struct{}{}, n.notLeader()
		case <-time.After(removeEvery):
		}
	}
}

// awaitLeft returns when Raft does not count on a removed node any more, or after a while. The administrator will stop
// that node next. If another node is down, the vote of the removed one is needed until then: see State.outvotes. Without
// it, the others could decide nothing, not even after the node that was down is back.
func (l *leadership) awaitLeft(ctx context.Context, id ring.NodeID) {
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
	s := l.survey()
	changes, err := s.remove(id)
	if err != nil {
		return err
	}
	if id == l.n.Self() {
		// Who is removed cannot lead. The next leader is asked again.
		if err := l.cons.yield(ctx); err != nil {
			return fmt.Errorf("%w: %w", errLeads, err)
		}
		return &rpc.NotLeaderError{}
	}
	gone := s.Map.Node(s.Map.IndexOf(id))
	if _, err = l.proposeLocked(changes); err == nil && gone != nil {
		l.n.log.Info("a node is removed", "node", gone.Addr, "id", id.Short())
	}
	return err
}

// remove is the changes of Remove.
func (s *State) remove(id ring.NodeID) ([]ring.Change, error) {
	at := s.Map.IndexOf(id)
	if at == ring.None {
		return nil, fmt.Errorf("%w: %.60q", errNotMember, string(id))
	}
	if len(s.Map.Nodes) == 1 {
		return nil, errLast
	}
	for voter, votes := range s.Voters {
		// Nobody knows any more which of several removed nodes are down. If one that is well lost its vote before one that is down, the others might be too few to decide anything.
		if votes && voter != s.Self && s.Map.IndexOf(voter) == ring.None {
			return nil, errVotes
		}
	}
	p := s.newPass()
	var steps stepGroups
	held, spared := 0, s.Map.Nodes[at].Draining
	for i := range s.Map.Slots {
		slot := &s.Map.Slots[i]
		switch {
		case slot.Primary == at && p.nodes[at].state == StateDown:
			return nil, fmt.Errorf("%w (slot %d)", errPrimary, i)
		case slot.Primary == at:
			return nil, errHolds
		case slot.Next != at && slot.ReplicaAt(at) < 0:
			continue
		}
		held++
		spared = spared && p.spares(slot, at)
		step := newStep(slot)
		step.drop.add(at)
		step.clearNext = slot.Next == at
		// The copy at a node that is down may be all that is left, when the primary is not there either.
		if slot.IsInSync(at) && !p.nodes[slot.Primary].present {
			return nil, fmt.Errorf("%w (slot %d)", errPrimary, i)
		}
		steps.add(step, uint16(i))
	}
	if held > 0 && p.nodes[at].state != StateDown && !spared {
		if s.Map.Nodes[at].Draining {
			return nil, errCopies
		}
		return nil, fmt.Errorf("%w: copies of %d", errHolds, held)
	}
	return append(p.setSlots(&steps), ring.RemoveNode{ID: id}), nil
}

// spares reports whether a slot has as many complete copies as possible without a node that is being drained. There may be
// no other place for the copy of that node. Nodes that are down or restarting count as places, because they may come back.
func (p *pass) spares(slot *ring.Slot, at ring.Index) bool {
	complete, places := 0, 0
	for i := range p.Map.Nodes {
		if !p.Map.Nodes[i].Draining {
			places++
		}
	}
	for _, r := range slot.Copies() {
		if r != at && slot.IsInSync(r) && p.placeable(r) {
			complete++
		}
	}
	return p.nodes[slot.Primary].lives && p.placeable(slot.Primary) && complete >= min(p.Replicas, places-1)
}

// Removed is closed when this node has learned that its cluster has removed it. It gets no lease any more, and its map grows old.
func (n *Plane) Removed() <-chan struct{} { return n.removed }

func (n *Plane) isRemoved() bool {
	select {
	case <-n.removed:
		return true
	default:
		return false
	}
}

// leave notes that the node is not in the map of that epoch, which a leader with a quorum has said. That leader knows
// every node that was accepted. So even a node that has no map yet, because it was stopped too early, can believe it. The
// node's own map may be newer than the answer.
func (n *Plane) leave(epoch uint64) bool {
	own := n.Map()
	if epoch < own.Epoch || epoch == own.Epoch && own.IndexOf(n.Self()) != ring.None {
		return false
	}
	n.log.Error("this node was removed from the cluster", "cluster", n.dir.ClusterID(), "epoch", epoch)
	if err := n.dir.enter(n.dir.ClusterID(), phaseRemoved); err != nil {
		n.log.Error("removed from the cluster", "err", err) // the next start hears of it again
	}
	n.removeOne.Do(func() { close(n.removed) })
	return true
}
