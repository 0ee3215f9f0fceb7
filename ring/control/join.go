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
	// joinRetryMin and joinRetryMax bound the wait between two rounds over the --join addresses; it doubles in between.
	joinRetryMin = 50 * time.Millisecond
	joinRetryMax = 2 * time.Second
	// joinWarnEvery rounds without success are worth a line in the log. That is after five seconds at first: the founder may just have been started, too.
	joinWarnEvery = 7
	// joinSelfRounds in a row, which take five seconds, must lead to nobody but the node itself until it gives up: a name that stands for several nodes
	// leads to another one sooner or later.
	joinSelfRounds = 8
	// joinCallTimeout bounds one request to join.
	joinCallTimeout = 3 * time.Second
)

// Why a node cannot join.
var (
	// ErrJoinsItself is for a node that is to join a cluster, and is told of nobody but itself.
	ErrJoinsItself = errors.New("control: --join names only this node itself: leave it out to found a new cluster, or name a node of the one to join")

	errNotFounded = errors.New("control: the node that was asked is in no cluster yet itself: one node has to be started without --join, to found it")
)

// joinRequest asks that a node be accepted.
type joinRequest struct {
	Node      ring.Node     `json:"node"`
	Timeout   time.Duration `json:"timeout"`             // the asker's NodeTimeout
	Level     int           `json:"level,omitempty"`     // the protocol level that the asker speaks; 0 = it knows of none
	Forwarded bool          `json:"forwarded,omitempty"` // by the node it was sent to, to the leader
}

// joinReply says that it is.
type joinReply struct {
	ClusterID string                 `json:"cluster_id"`
	Leader    rpc.LeaderHint         `json:"leader"`
	Peers     map[ring.NodeID]string `json:"peers"`            // bus addresses
	Keys      *keyState              `json:"keys,omitempty"`   // from the node that was asked; nil where members prove nothing
	Former    []forerunner           `json:"former,omitempty"` // see formerFile
	Served    []period               `json:"served,omitempty"` // how long ago the cluster has served: see served.go

	ShardPorts bool `json:"shard_ports,omitempty"` // see shardport.go
}

// join asks the listed nodes, one after the other, until one of them has this node accepted, and then enters the cluster.
// It gives up only if no other node than itself is listed. It never founds a cluster instead, because clients would write
// to it, and nobody would look for their data there.
func (n *Plane) join(ctx context.Context) {
	wait, alone := joinRetryMin, 0
	for round := 1; ; round++ {
		own := 0 // addresses at which this node answers
		for _, client := range n.cfg.Join {
			err := n.joinBy(ctx, client)
			switch {
			case ctx.Err() != nil:
				return
			case err == nil:
				return
			case errors.Is(err, bus.ErrSelf):
				own++
			case round%joinWarnEvery == 1 && (round > 1 || errors.Is(err, bus.ErrSecret)):
				n.log.Warn("joining goes on", "via", client, "err", err)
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

// joinBy asks one node.
func (n *Plane) joinBy(ctx context.Context, client string) error {
	addr, err := busOf(client)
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
	came := Mono()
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
	if err := errors.Join(n.dir.succeed(turnFormer(reply.Former)...), n.dir.setShardPorts(reply.ShardPorts)); err != nil {
		return err
	}
	if err := n.dir.enter(reply.ClusterID, phaseJoining); err != nil {
		return err
	}
	n.heritage.served.add(n.cfg.NodeTimeout, turn(reply.Served, came)...)
	n.log.Info("accepted into a cluster", "cluster", reply.ClusterID, "via", client)
	n.calls.CloseIdle() // connections made without a cluster id may only ask to join
	n.hint.Store(&reply.Leader)
	if err := n.enterCluster(); err != nil {
		// Nothing but a restart with a repaired directory or port helps; the node stays without a lease and says why.
		n.log.Error("entering the cluster", "err", err)
	}
	return nil
}

// handleJoin accepts a node. If the node has proved the password here, it is also told the members' key.
func (n *Plane) handleJoin(ctx context.Context, from bus.Peer, req joinRequest) (joinReply, error) {
	reply, err := n.accept(ctx, from, req)
	if err == nil && !req.Forwarded {
		reply.Keys, err = n.keeper.keyFor(from)
	}
	return reply, err
}

// accept commits the node into the map if this node leads. Otherwise it asks the leader to do that.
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
	if err := errors.Join(n.sameTimeout(req.Timeout), n.reads(req.Level)); err != nil {
		return joinReply{}, err
	}
	if at := l.refuseTwin(ctx, req.Node); at != "" {
		return joinReply{}, fmt.Errorf("%w: node %s lives with its bus at %s", ErrTwin, req.Node.ID.Short(), at)
	}
	n.levels.hear(req.Node.ID, req.Level, n.Map())
	m, err := l.admit(ctx, req.Node)
	if err != nil {
		return joinReply{}, err
	}
	reply := joinReply{ClusterID: n.dir.ClusterID(), Leader: rpc.LeaderHint{ID: n.Self(), Bus: n.cfg.Self.Bus}, Peers: map[ring.NodeID]string{}}
	reply.Former, reply.ShardPorts = turnFormer(*n.dir.former.Load()), n.dir.NamesShardPorts()
	reply.Served = n.heritage.served.ago(Mono())
	for i := range m.Nodes {
		if addr, err := n.peers.busAddr(m.Nodes[i].ID); err == nil {
			reply.Peers[m.Nodes[i].ID] = addr
		}
	}
	return reply, nil
}

// checkJoin asks the --join addresses of a node that has a cluster whether they belong to the same one. An address that
// does not answer is no problem.
func (n *Plane) checkJoin() error {
	type answer struct {
		client string
		err    error
		former bool // of a cluster whose place this node's has taken: it is about to hear of that
	}
	answers := make(chan answer, len(n.cfg.Join))
	for _, client := range n.cfg.Join {
		go func() {
			addr, err := busOf(client)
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
			answers <- answer{client, err, errors.Is(err, bus.ErrCluster) && n.isOfFormer(addr)}
		}()
	}
	var bad error
	for range n.cfg.Join {
		a := <-answers
		switch {
		case errors.Is(a.err, bus.ErrCluster) && !a.former:
			bad = fmt.Errorf("%w: %s is not of cluster %s, whose state is in %s", ErrOtherCluster, a.client, n.dir.ClusterID(), n.dir.path)
		case a.err != nil:
			n.log.Debug("a node to join does not answer", "addr", a.client, "err", a.err)
		}
	}
	return bad
}

// isOfFormer reports whether the node at a bus address, which belongs to another cluster, may belong to one that this
// node's cluster has replaced. If it does not answer, the result is true.
func (n *Plane) isOfFormer(addr string) bool {
	if len(*n.dir.former.Load()) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(n.ctx, joinCheckTimeout)
	defer cancel()
	nc, p, err := bus.Dial(ctx, addr, bus.KindControl, n.anybody(), "")
	if err != nil {
		return true
	}
	_ = nc.Close()
	return n.dir.tookPlaceOf(p.ClusterID)
}
