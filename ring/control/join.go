package control

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

const joinCallTimeout = 3 * time.Second

var (
	// ErrJoinsItself means that every --join address leads to this node.
	ErrJoinsItself = errors.New("--join names only this node itself: list a node of the cluster to join, or omit --join to create a new cluster")

	errNotFounded = errors.New("that node has not joined a cluster either: start one node without --join to create the cluster, or give all nodes --bootstrap-expect")
)

type joinRequest struct {
	Node      ring.Node     `json:"node"`
	Timeout   time.Duration `json:"timeout"`             // the joining node's NodeTimeout
	Level     int           `json:"level,omitempty"`     // the joining node's protocol level; 0 from old versions
	Forwarded bool          `json:"forwarded,omitempty"` // a member has forwarded the request to the leader
}

type joinReply struct {
	ClusterID string                 `json:"cluster_id"`
	Leader    rpc.LeaderHint         `json:"leader"`
	Peers     map[ring.NodeID]string `json:"peers"`            // bus addresses
	Keys      *keyState              `json:"keys,omitempty"`   // set by the contacted node; nil if no bus key is used
	Former    []predecessor          `json:"former,omitempty"` // clusters that recoveries have replaced
	Served    []period               `json:"served,omitempty"` // when the cluster served, as time before now

	ShardPorts bool `json:"shard_ports,omitempty"` // the cluster advertises default shard ports
}

// joinVia asks the node at a client address to admit this node, and records the cluster in the data directory.
func (pl *Plane) joinVia(ctx context.Context, client string) error {
	addr, err := busAddrOf(client)
	if err != nil {
		return err
	}
	callCtx, cancel := context.WithTimeout(ctx, joinCallTimeout)
	defer cancel()
	var reply joinReply
	req := joinRequest{Node: pl.cfg.Self, Timeout: pl.cfg.NodeTimeout, Level: feature.Current}
	if err := pl.calls.Call(callCtx, addr, "", "join", req, &reply); err != nil {
		return err
	}
	received := Mono()
	if !isID(reply.ClusterID) {
		return fmt.Errorf("the join reply has an invalid cluster ID %.50q", reply.ClusterID)
	}
	pl.peers.Lock()
	for id, at := range reply.Peers {
		if id != pl.Self() {
			pl.peers.bus[id] = at
		}
	}
	peers := pl.peers.bus
	err = pl.dir.write(peersFile, peers)
	pl.peers.Unlock()
	if err != nil {
		return err
	}
	if reply.Keys != nil {
		if err := reply.Keys.validate(); err != nil {
			return err
		}
		if err := pl.dir.keys.change(func(s *keyState) { *s = *reply.Keys }); err != nil {
			return err
		}
	}
	if err := errors.Join(pl.dir.addPredecessors(flipPredecessorTimes(reply.Former)...), pl.dir.setShardPorts(reply.ShardPorts)); err != nil {
		return err
	}
	if err := pl.dir.enter(reply.ClusterID, phaseJoining); err != nil {
		return err
	}
	pl.recovery.served.add(pl.cfg.NodeTimeout, flipPeriods(reply.Served, received)...)
	pl.log.Info("accepted into a cluster", "cluster", reply.ClusterID, "via", client)
	pl.calls.CloseIdle() // connections made without a cluster id may only ask to join
	pl.hint.Store(&reply.Leader)
	return nil
}

// handleJoin admits a node and sends it the bus key; see keyManager.keyFor.
func (pl *Plane) handleJoin(ctx context.Context, from bus.Peer, req joinRequest) (joinReply, error) {
	reply, err := pl.accept(ctx, from, req)
	if err == nil && !req.Forwarded {
		reply.Keys, err = pl.keyManager.keyFor(from)
	}
	return reply, err
}

// accept adds the node to the map, or forwards the request to the leader.
func (pl *Plane) accept(ctx context.Context, from bus.Peer, req joinRequest) (joinReply, error) {
	if !req.Forwarded && from.NodeID != string(req.Node.ID) {
		return joinReply{}, errors.New("join rejected: the request names a node other than its sender")
	}
	if req.Forwarded && from.ClusterID == "" {
		return joinReply{}, errors.New("join rejected: only a member may forward the request")
	}
	if err := req.Node.Validate(); err != nil {
		return joinReply{}, err
	}
	l := pl.lead.Load()
	if l == nil {
		if pl.dir.ClusterID() == "" {
			return joinReply{}, errNotFounded
		}
		if req.Forwarded {
			return joinReply{}, pl.notLeader()
		}
		req.Forwarded = true
		if noQuorumFor(pl.View()) > quorumLostAfter*pl.longestTimeout() {
			return joinReply{}, pl.quorumError()
		}
		return CallLeader[joinReply](ctx, pl, "join", req)
	}
	if pl.cfg.RefuseJoin != nil {
		if err := pl.cfg.RefuseJoin(); err != nil {
			return joinReply{}, err
		}
	}
	if err := errors.Join(pl.checkTimeout(req.Node.ID, req.Timeout, req.Level), pl.checkCanReadMap(req.Level)); err != nil {
		return joinReply{}, err
	}
	if at := l.findDuplicate(ctx, req.Node); at != "" {
		return joinReply{}, fmt.Errorf("%w: node %s is at bus address %s", ErrDuplicateNode, req.Node.ID.Short(), at)
	}
	pl.levels.record(req.Node.ID, req.Level, pl.Map())
	m, err := l.admit(ctx, req.Node, req.Level, req.Timeout)
	if err != nil {
		return joinReply{}, err
	}
	reply := joinReply{ClusterID: pl.dir.ClusterID(), Leader: rpc.LeaderHint{ID: pl.Self(), Bus: pl.cfg.Self.Bus}, Peers: map[ring.NodeID]string{}}
	reply.Former, reply.ShardPorts = flipPredecessorTimes(*pl.dir.predecessors.Load()), pl.dir.AdvertisesShardPorts()
	reply.Served = pl.recovery.served.ago(Mono())
	for i := range m.Nodes {
		if addr, err := pl.peers.busAddr(m.Nodes[i].ID); err == nil {
			reply.Peers[m.Nodes[i].ID] = addr
		}
	}
	return reply, nil
}
