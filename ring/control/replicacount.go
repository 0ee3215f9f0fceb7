package control

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// The replica count is cluster-wide, whichever node leads. Each node reports its --replicas flag to the leader:
//   - If all flags are equal, that value applies.
//   - If they differ, the previous count stays in effect, and is stored in the map permanently (ring.SetAgreed).
//   - CONFIG SET replicas stores a count in the map, regardless of the flags.
//   - If all flags later change to the same new value, that value replaces the stored count.
//
// So in a rolling restart with a new flag, the count changes when the last node restarts.

// replicaCount remembers the replica count on the leader while the map has none. It holds count+1, or 0 if unknown.
type replicaCount struct{ atomic.Int32 }

// choose returns the effective replica count. A leader that has never seen all flags agree uses the most common one.
// During an upgrade old nodes report no flag, so the count is at least the number of existing replicas: one replica too
// many is safer than dropping them all.
func (c *replicaCount) choose(s *State) int {
	votes, heard := [ring.MaxReplicas + 1]int{}, 0
	for i := range s.Map.Nodes {
		if flag, known := s.replicasFlag(i); known {
			votes[flag]++
			heard++
		}
	}
	n := s.ReplicasFlag
	for k := range votes {
		if votes[k] > 0 && votes[k] >= votes[n] {
			n = k
		}
	}
	kept := int(c.Load())
	switch {
	case s.Map.Agreed != nil:
		n = s.Map.Agreed.Replicas
	case heard > 0 && votes[n] == len(s.Map.Nodes):
	case kept > 0:
		return kept - 1
	case s.Level < feature.ReplicaCount:
		return max(n, commonReplicaCount(s.Map))
	default:
		return n
	}
	c.Store(int32(n + 1))
	return n
}

// commonReplicaCount returns the replica count that most slots have, or will have after the running rebalance.
func commonReplicaCount(m *ring.Map) (n int) {
	slots := [ring.MaxReplicas + 1]int{}
	if m.Rebalance.Running() { // some slots temporarily have extra replicas
		for i := range m.Rebalance.Goals {
			slots[m.Rebalance.Goals[i].ReplicaCount]++
		}
	} else {
		for i := range m.Slots {
			slots[m.Slots[i].ReplicaCount]++
		}
	}
	for k := range slots {
		if slots[k] > slots[n] {
			n = k
		}
	}
	return n
}

// replicasFlag returns the --replicas flag of node i, if the node has reported it.
func (s *State) replicasFlag(i int) (n int, known bool) {
	r := s.Nodes[s.Map.Nodes[i].ID].Report
	if s.Map.Nodes[i].ID == s.Self {
		return s.ReplicasFlag, true
	}
	if r == nil || r.Replicas == nil {
		return 0, false
	}
	return *r.Replicas, true
}

// reconcileReplicaCount stores the count in the map when the flags start to differ, or all change to a new value.
func (s *State) reconcileReplicaCount() []ring.Change {
	if len(s.Map.Nodes) == 0 {
		return nil // the cluster is not bootstrapped yet
	}
	all, differs := true, false // all flags are equal; some flag differs from the effective count
	first, _ := s.replicasFlag(0)
	for i := range s.Map.Nodes {
		n, known := s.replicasFlag(i)
		all = all && known && n == first
		differs = differs || known && n != s.Replicas
	}
	switch a := s.Map.Agreed; {
	case s.Level < feature.ReplicaCount:
	case a == nil && differs && !all:
		return []ring.Change{ring.SetAgreed{Agreed: ring.Agreed{Replicas: s.Replicas, Setting: s.Replicas}}}
	case a != nil && all && first != a.Setting:
		return []ring.Change{ring.SetAgreed{Agreed: ring.Agreed{Replicas: first, Setting: first}}}
	}
	return nil
}

// checkCanReadMap returns an error if a node at that protocol level could not decode the current map.
func (pl *Plane) checkCanReadMap(level int) error {
	if m := pl.Map(); level < feature.ReplicaCount && m.Agreed != nil || level < feature.ClusterSettings && len(m.Settings) > 0 {
		return errTooOld
	}
	if level < feature.Catalog && pl.Map().Catalog.Used() {
		return fmt.Errorf("%w to 0.3.0 or later, because the cluster has stored users, functions or newer streams", errTooOld)
	}
	for _, s := range pl.Map().Settings {
		if level < settingLevel(s.Name, s.Value) {
			return fmt.Errorf("%w, because %s is set to %s", errTooOld, s.Name, s.Value)
		}
	}
	return nil
}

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

var (
	errOldNodes = errors.New("changing the replica count at run time is unavailable until all nodes are upgraded")
	errTooOld   = errors.New("the node's version is too old for this cluster: upgrade it")
)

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
