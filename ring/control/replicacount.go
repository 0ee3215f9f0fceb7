package control

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// Replicas returns how many replicas each slot should have, not counting its primary.
func (pl *Plane) Replicas() int {
	if a := pl.Map().Agreed; a != nil {
		return a.Replicas
	}
	if r := pl.View().Replicas; r != nil {
		return *r
	}
	return pl.cfg.Replicas
}

var errOldNodes = errors.New("changing the replica count at run time is unavailable until all nodes are upgraded")

type replicasRequest struct {
	Replicas int `json:"replicas"`
}

// replicasReply carries the epoch of a map that has the new count.
type replicasReply struct {
	Epoch uint64 `json:"epoch"`
}

// SetReplicas changes the cluster's replica count and waits until this node's map has it. It works on any node.
func (pl *Plane) SetReplicas(ctx context.Context, replicas int) error {
	reply, err := callLeaderWithRetry[replicasReply](ctx, pl, "replicas", replicasRequest{replicas})
	for err == nil && pl.Map().Epoch < reply.Epoch {
		select {
		case <-ctx.Done():
			err = ctx.Err()
		case <-time.After(pollInterval):
		}
	}
	return err
}

// handleReplicas serves SetReplicas on the leader.
func (pl *Plane) handleReplicas(ctx context.Context, _ bus.Peer, req replicasRequest) (replicasReply, error) {
	l := pl.lead.Load()
	switch {
	case l == nil:
		return replicasReply{}, pl.notLeader()
	case req.Replicas < 0 || req.Replicas > ring.MaxReplicas:
		return replicasReply{}, fmt.Errorf("invalid replica count %d: the maximum is %d", req.Replicas, ring.MaxReplicas)
	}
	l.proposing.Lock()
	defer l.proposing.Unlock()
	if err := ctx.Err(); err != nil {
		return replicasReply{}, err
	}
	s := l.currentState()
	if s.Replicas == req.Replicas {
		return replicasReply{s.Map.Epoch}, nil
	}
	if s.Level < feature.ReplicaCount {
		return replicasReply{}, errOldNodes
	}
	now := ring.Agreed{Replicas: req.Replicas, Setting: s.Replicas}
	if s.Map.Agreed != nil {
		now.Setting = s.Map.Agreed.Setting
	}
	m, err := l.proposeLocked([]ring.Change{ring.SetAgreed{Agreed: now}})
	if err != nil {
		return replicasReply{}, l.redirectIfNotLeader(err)
	}
	pl.log.Info("the replica count has changed", "copies", req.Replicas, "before", s.Replicas)
	return replicasReply{m.Epoch}, nil
}

// replicasMismatch remembers the last replica count warned about. Only leaseClient.run uses it.
type replicasMismatch struct{ logged *int }

// check warns, once per value, if the cluster's replica count differs from this node's --replicas.
func (rm *replicasMismatch) check(n *Plane) {
	switch now := n.Replicas(); {
	case now == n.cfg.Replicas:
		rm.logged = nil
	case rm.logged == nil || *rm.logged != now:
		rm.logged = &now
		n.log.Warn("the cluster's replica count differs from this node's --replicas; the flag applies once all nodes have it, and "+
			"CONFIG SET replicas changes it for all", "copies", now, "replicas", n.cfg.Replicas)
	}
}
