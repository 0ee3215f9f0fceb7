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

const (
	// Bounds of the exponential backoff between rounds over the --join addresses.
	joinRetryMin = 50 * time.Millisecond
	joinRetryMax = 2 * time.Second
	// joinWarnEvery is the number of failed rounds per warning. The first takes 5 s, so peers have time to start.
	joinWarnEvery = 7
	// joinSelfRounds is how many consecutive rounds (5 s) may reach only this node before it gives up. A DNS name with
	// several addresses eventually resolves to another node.
	joinSelfRounds  = 8
	joinCallTimeout = 3 * time.Second
)

var (
	// ErrJoinsItself means that every --join address leads to this node.
	ErrJoinsItself = errors.New("control: --join names only this node itself: leave it out to found a new cluster, or name a node of the one to join")

	errNotFounded = errors.New("control: the node that was asked is in no cluster yet itself: one node has to be started without --join, to found it")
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

// join tries the --join addresses in turn until one accepts this node, and gives up only if all lead to the node
// itself. It never falls back to bootstrapping, because clients would then write to the wrong cluster.
func (n *Plane) join(ctx context.Context) {
	wait, alone := joinRetryMin, 0
	for round := 1; ; round++ {
		own := 0 // addresses that lead to this node
		for _, client := range n.cfg.Join {
			err := n.joinVia(ctx, client)
			switch {
			case ctx.Err() != nil:
				return
			case err == nil:
				return
			case errors.Is(err, bus.ErrSelf):
				own++
			case round%joinWarnEvery == 1 && (round > 1 || errors.Is(err, bus.ErrSecret)):
				n.log.Warn("still trying to join", "via", client, "err", err)
			default:
				n.log.Debug("joining", "via", client, "err", err)
			}
		}
		if own < len(n.cfg.Join) {
			alone = 0
		} else if alone++; alone == joinSelfRounds {
			n.fail(ErrJoinsItself)
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
		wait = min(2*wait, joinRetryMax)
	}
}

func (n *Plane) joinVia(ctx context.Context, client string) error {
	addr, err := busAddrOf(client)
	if err != nil {
		return err
	}
	callCtx, cancel := context.WithTimeout(ctx, joinCallTimeout)
	defer cancel()
	var reply joinReply
	req := joinRequest{Node: n.cfg.Self, Timeout: n.cfg.NodeTimeout, Level: feature.Current}
	if err := n.calls.Call(callCtx, addr, "", "join", req, &reply); err != nil {
		return err
	}
	received := Mono()
	if !isID(reply.ClusterID) {
		return fmt.Errorf("control: the cluster's id %.50q is none", reply.ClusterID)
	}
	n.peers.Lock()
	for id, at := range reply.Peers {
		if id != n.Self() {
			n.peers.bus[id] = at
		}
	}
	peers := n.peers.bus
	err = n.dir.write(peersFile, peers)
	n.peers.Unlock()
	if err != nil {
		return err
	}
	if reply.Keys != nil {
		if err := reply.Keys.validate(); err != nil {
			return err
		}
		if err := n.dir.keys.change(func(s *keyState) { *s = *reply.Keys }); err != nil {
			return err
		}
	}
	if err := errors.Join(n.dir.addPredecessors(flipPredecessorTimes(reply.Former)...), n.dir.setShardPorts(reply.ShardPorts)); err != nil {
		return err
	}
	if err := n.dir.enter(reply.ClusterID, phaseJoining); err != nil {
		return err
	}
	n.recovery.served.add(n.cfg.NodeTimeout, flipPeriods(reply.Served, received)...)
	n.log.Info("accepted into a cluster", "cluster", reply.ClusterID, "via", client)
	n.calls.CloseIdle() // connections made without a cluster id may only ask to join
	n.hint.Store(&reply.Leader)
	if err := n.enterCluster(); err != nil {
		// Only a restart with a fixed directory or port helps, so the node stays without a lease.
		n.log.Error("joining the cluster", "err", err)
	}
	return nil
}

// handleJoin admits a node and sends it the bus key; see keyManager.keyFor.
func (n *Plane) handleJoin(ctx context.Context, from bus.Peer, req joinRequest) (joinReply, error) {
	reply, err := n.accept(ctx, from, req)
	if err == nil && !req.Forwarded {
		reply.Keys, err = n.keyManager.keyFor(from)
	}
	return reply, err
}

// accept adds the node to the map, or forwards the request to the leader.
func (n *Plane) accept(ctx context.Context, from bus.Peer, req joinRequest) (joinReply, error) {
	if !req.Forwarded && from.NodeID != string(req.Node.ID) {
		return joinReply{}, errors.New("control: a node asks to join for another")
	}
	if req.Forwarded && from.ClusterID == "" {
		return joinReply{}, errors.New("control: only a member forwards a request to join")
	}
	if err := req.Node.Validate(); err != nil {
		return joinReply{}, err
	}
	l := n.lead.Load()
	if l == nil {
		if n.dir.ClusterID() == "" {
			return joinReply{}, errNotFounded
		}
		if req.Forwarded {
			return joinReply{}, n.notLeader()
		}
		req.Forwarded = true
		return CallLeader[joinReply](ctx, n, "join", req)
	}
	if err := errors.Join(n.checkTimeout(req.Timeout), n.checkCanReadMap(req.Level)); err != nil {
		return joinReply{}, err
	}
	if at := l.findDuplicate(ctx, req.Node); at != "" {
		return joinReply{}, fmt.Errorf("%w: node %s lives with its bus at %s", ErrDuplicateNode, req.Node.ID.Short(), at)
	}
	n.levels.record(req.Node.ID, req.Level, n.Map())
	m, err := l.admit(ctx, req.Node)
	if err != nil {
		return joinReply{}, err
	}
	reply := joinReply{ClusterID: n.dir.ClusterID(), Leader: rpc.LeaderHint{ID: n.Self(), Bus: n.cfg.Self.Bus}, Peers: map[ring.NodeID]string{}}
	reply.Former, reply.ShardPorts = flipPredecessorTimes(*n.dir.predecessors.Load()), n.dir.AdvertisesShardPorts()
	reply.Served = n.recovery.served.ago(Mono())
	for i := range m.Nodes {
		if addr, err := n.peers.busAddr(m.Nodes[i].ID); err == nil {
			reply.Peers[m.Nodes[i].ID] = addr
		}
	}
	return reply, nil
}

// checkJoin verifies that a member's --join addresses belong to its cluster. It ignores unreachable addresses.
func (n *Plane) checkJoin() error {
	type answer struct {
		client string
		err    error
		former bool // the peer is in a predecessor cluster, and will soon learn of the recovery
	}
	answers := make(chan answer, len(n.cfg.Join))
	for _, client := range n.cfg.Join {
		go func() {
			addr, err := busAddrOf(client)
			if err == nil {
				ctx, cancel := context.WithTimeout(n.ctx, joinCheckTimeout)
				defer cancel()
				nc, p, dialErr := bus.Dial(ctx, addr, bus.KindControl, n.bus.Identity(), "")
				if err = dialErr; err == nil {
					_ = nc.Close()
					if p.ClusterID != "" && p.ClusterID != n.dir.ClusterID() {
						err = bus.ErrCluster
					}
				}
			}
			answers <- answer{client, err, errors.Is(err, bus.ErrCluster) && n.inPredecessorCluster(addr)}
		}()
	}
	var bad error
	for range n.cfg.Join {
		a := <-answers
		switch {
		case errors.Is(a.err, bus.ErrCluster) && !a.former:
			bad = fmt.Errorf("%w: %s is not of cluster %s, whose state is in %s", ErrOtherCluster, a.client, n.dir.ClusterID(), n.dir.path)
		case a.err != nil:
			n.log.Debug("a seed node is not responding", "addr", a.client, "err", a.err)
		}
	}
	return bad
}

// inPredecessorCluster reports whether the node at addr may belong to a cluster that this node's cluster has replaced.
// An unreachable node may.
func (n *Plane) inPredecessorCluster(addr string) bool {
	if len(*n.dir.predecessors.Load()) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(n.ctx, joinCheckTimeout)
	defer cancel()
	nc, p, err := bus.Dial(ctx, addr, bus.KindControl, n.clusterlessIdentity(), "")
	if err != nil {
		return true
	}
	_ = nc.Close()
	return n.dir.hasPredecessor(p.ClusterID)
}
