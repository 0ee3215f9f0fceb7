package control

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

// ErrNoLeader is returned by a call to the leader while no leader is known.
var ErrNoLeader = errors.New("control: no leader is known")

// HandleCall serves control calls of the given name (at most 32 bytes) by fn, whose request and reply types are encoded as
// JSON. fn must be idempotent; its context ends after 10 s or when the node stops; its error reaches the caller as a
// RemoteError. Only nodes of this cluster reach it.
func HandleCall[Req, Resp any](n *Plane, name string, fn func(ctx context.Context, from bus.Peer, req Req) (Resp, error)) {
	rpc.Handle(n.calls, name, fn)
}

// Call asks node to for the named call.
func Call[Resp any](ctx context.Context, n *Plane, to ring.NodeID, name string, req any) (Resp, error) {
	var resp Resp
	if to == n.Self() {
		err := n.calls.CallLocal(ctx, name, req, &resp)
		return resp, err
	}
	addr, err := n.peers.busAddr(to)
	if err != nil {
		return resp, err
	}
	err = n.calls.Call(ctx, addr, to, name, req, &resp)
	return resp, err
}

// CallLeader asks the leader. A node that does not lead says which node does, as far as it knows. The error is ErrNoLeader
// if no node is known to lead.
func CallLeader[Resp any](ctx context.Context, n *Plane, name string, req any) (Resp, error) {
	const hops = 3 // a hint may be one election old, hardly ever two
	to := n.leader()
	for hop := 0; ; hop++ {
		var resp Resp
		var err error
		switch {
		case to.ID == n.Self():
			err = n.calls.CallLocal(ctx, name, req, &resp)
		case to.Bus != "":
			err = n.calls.Call(ctx, to.Bus, to.ID, name, req, &resp)
		default:
			return resp, ErrNoLeader
		}
		var not *rpc.NotLeaderError
		if !errors.As(err, &not) || hop == hops || not.Leader.ID == "" || not.Leader.ID == to.ID {
			return resp, err
		}
		to = not.Leader
	}
}

// electionsFor is how long an administrator's call waits for a leader, in multiples of NodeTimeout. An election takes a
// third of one.
const electionsFor = 2

// callSoon is CallLeader for requests of people: if no node leads just now, it waits a moment for the next leader.
func callSoon[Resp any](ctx context.Context, n *Plane, name string, req any) (Resp, error) {
	for began := Mono(); ; {
		resp, err := CallLeader[Resp](ctx, n, name, req)
		nobody := errors.Is(err, rpc.ErrNotLeader) || errors.Is(err, ErrNoLeader) || errors.Is(err, syscall.ECONNREFUSED)
		if !nobody || Mono()-began > electionsFor*n.cfg.NodeTimeout {
			return resp, n.whyNot(err)
		}
		select {
		case <-ctx.Done():
			return resp, n.whyNot(err)
		case <-time.After(settleEvery):
		}
	}
}

// notLeader returns the error with which a follower redirects a call to the leader.
func (n *Plane) notLeader() error { return &rpc.NotLeaderError{Leader: n.leader()} }
