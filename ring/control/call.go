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
var ErrNoLeader = errors.New("no leader is known")

// HandleCall registers fn for the named RPC (at most 32 bytes), which only cluster members can call. Requests and
// replies are JSON. fn must be idempotent. Its context ends after 10 s or when the node stops, and its error reaches
// the caller as an rpc.RemoteError.
func HandleCall[Req, Resp any](n *Plane, name string, fn func(ctx context.Context, from bus.Peer, req Req) (Resp, error)) {
	rpc.Handle(n.calls, name, fn)
}

// Call invokes the named RPC on a node, which may be this one.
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

// CallLeader invokes the named RPC on the leader, following redirects. It returns ErrNoLeader if none is known.
func CallLeader[Resp any](ctx context.Context, n *Plane, name string, req any) (Resp, error) {
	const hops = 3 // a redirect may be one election out of date, rarely two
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

// leaderWaitTimeouts is how many NodeTimeouts an operator's call waits for a leader. An election takes about 1/3.
const leaderWaitTimeouts = 2

// callLeaderWithRetry is like CallLeader, but waits briefly for an election. It serves operator commands.
func callLeaderWithRetry[Resp any](ctx context.Context, n *Plane, name string, req any) (Resp, error) {
	for began := Mono(); ; {
		resp, err := CallLeader[Resp](ctx, n, name, req)
		nobody := errors.Is(err, rpc.ErrNotLeader) || errors.Is(err, ErrNoLeader) || errors.Is(err, syscall.ECONNREFUSED)
		if !nobody || Mono()-began > leaderWaitTimeouts*n.longestTimeout() {
			return resp, n.explainLeaderError(err)
		}
		select {
		case <-ctx.Done():
			return resp, n.explainLeaderError(err)
		case <-time.After(pollInterval):
		}
	}
}

// notLeader returns the error with which a follower redirects a call to the leader.
func (pl *Plane) notLeader() error { return &rpc.NotLeaderError{Leader: pl.leader()} }
