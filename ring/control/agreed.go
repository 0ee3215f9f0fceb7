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

// How many copies a slot has is one number for the whole cluster, whichever node leads. Each node has a setting,
// --replicas, and reports it to the leader:
//
//	all nodes have the same one     it counts
//	they differ                     what counted before goes on; the map says so from then on (ring.Agreed)
//	CONFIG SET replicas             the map says it, whatever the nodes' settings are
//	all have another one than when  it counts from then on
//	the map was told
//
// Once the map says the number, it says it for good: see ring.SetAgreed.
//
// So if one node is started with another setting, nothing changes. If all nodes are restarted with a new setting, one
// after the other, the number changes with the last one.

// replicaCount is what the leader remembers of the number of copies while the map does not say it: the number plus one, or
// 0 while it does not know.
type replicaCount struct{ atomic.Int32 }

// choose decides how many copies slots should have. A leader that has never heard all nodes report the same number takes
// the one that most report. In an upgrade, old nodes report nothing, so it takes the number of copies that there are. It
// rather makes a copy too many than drops all copies.
func (c *replicaCount) choose(s *State) int {
	votes, heard := [ring.MaxReplicas + 1]int{}, 0
	for i := range s.Map.Nodes {
		if says, known := s.setting(i); known {
			votes[says]++
			heard++
		}
	}
	n := s.Setting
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
		return max(n, usualCopies(s.Map))
	default:
		return n
	}
	c.Store(int32(n + 1))
	return n
}

// usualCopies is how many copies most slots have, or are to have by the rebalance that runs.
func usualCopies(m *ring.Map) (n int) {
	slots := [ring.MaxReplicas + 1]int{}
	if m.Rebalance.Running() { // some slots have copies that will be dropped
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

// setting is how many copies the settings of a node say, if it has been heard of and tells.
func (s *State) setting(i int) (n int, known bool) {
	r := s.Nodes[s.Map.Nodes[i].ID].Report
	if s.Map.Nodes[i].ID == s.Self {
		return s.Setting, true
	}
	if r == nil || r.Replicas == nil {
		return 0, false
	}
	return *r.Replicas, true
}

// agree writes the number into the map when the settings of the nodes begin to differ, and when all nodes have a new
// setting.
func (s *State) agree() []ring.Change {
	if len(s.Map.Nodes) == 0 {
		return nil // the cluster is yet to be founded
	}
	all, differs := true, false // one setting; some node has another than what counts
	first, _ := s.setting(0)
	for i := range s.Map.Nodes {
		n, known := s.setting(i)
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

// reads returns an error if a node of that protocol level could not read the map, so that it can't be a member.
func (n *Plane) reads(level int) error {
	if m := n.Map(); level < feature.ReplicaCount && m.Agreed != nil || level < feature.ClusterSettings && len(m.Settings) > 0 {
		return errTooOld
	}
	return nil
}

// Replicas is how many copies each slot should have beside its primary.
func (n *Plane) Replicas() int {
	if a := n.Map().Agreed; a != nil {
		return a.Replicas
	}
	if r := n.View().Replicas; r != nil {
		return *r
	}
	return n.cfg.Replicas
}

var (
	// errOldNodes is why the number of copies cannot be changed.
	errOldNodes = errors.New("control: some nodes are of an older version, which knows the number of copies by --replicas alone")
	// errTooOld is why a node is no member.
	errTooOld = errors.New("control: the node's version is too old for the map of this cluster; start a newer one")
)

// replicasRequest asks for another number of copies.
type replicasRequest struct {
	Replicas int `json:"replicas"`
}

// replicasReply says from which epoch on the map has it.
type replicasReply struct {
	Epoch uint64 `json:"epoch"`
}

// SetReplicas changes how many copies each slot of the cluster should have, and returns when this node knows of it. It may be called on any node.
func (n *Plane) SetReplicas(ctx context.Context, replicas int) error {
	reply, err := callSoon[replicasReply](ctx, n, "replicas", replicasRequest{replicas})
	for err == nil && n.Map().Epoch < reply.Epoch {
		select {
		case <-ctx.Done():
			err = ctx.Err()
		case <-time.After(settleEvery):
		}
	}
	return err
}

// handleReplicas serves SetReplicas on the leader.
func (n *Plane) handleReplicas(ctx context.Context, _ bus.Peer, req replicasRequest) (replicasReply, error) {
	l := n.lead.Load()
	switch {
	case l == nil:
		return replicasReply{}, n.notLeader()
	case req.Replicas < 0 || req.Replicas > ring.MaxReplicas:
		return replicasReply{}, fmt.Errorf("control: %d copies, at most %d", req.Replicas, ring.MaxReplicas)
	}
	l.proposing.Lock()
	defer l.proposing.Unlock()
	if err := ctx.Err(); err != nil {
		return replicasReply{}, err
	}
	s := l.survey()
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
		return replicasReply{}, l.deposed(err)
	}
	n.log.Info("the number of copies of each slot has changed", "copies", req.Replicas, "before", s.Replicas)
	return replicasReply{m.Epoch}, nil
}

// otherReplicas remembers what has been logged about this node's own setting. Only keepLease uses it.
type otherReplicas struct{ told *int }

// look logs, once for each number, that the cluster goes by another number of copies than this node's setting.
func (o *otherReplicas) look(n *Plane) {
	switch now := n.Replicas(); {
	case now == n.cfg.Replicas:
		o.told = nil
	case o.told == nil || *o.told != now:
		o.told = &now
		n.log.Warn("the cluster keeps another number of copies of each slot than --replicas of this node says; that counts when all nodes have it, and "+
			"CONFIG SET replicas changes it for all", "copies", now, "replicas", n.cfg.Replicas)
	}
}
