package control

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/clock"
)

// Raft handles a heartbeat on the goroutine of its connection, so that a follower answers while it writes. But a
// heartbeat can also make it save the leader's term, and Raft does not order that write with those of its main
// goroutine. If that is saving a later term, which takes long on a slow disk, the term would go backwards. The node
// could then acknowledge the entries of a leader that it has voted to replace. So such a heartbeat goes to the main
// goroutine.

// Consumer returns the requests for Raft's main goroutine. Raft calls it once.
func (t *ackTransport) Consumer() <-chan raft.RPC {
	go func() {
		for {
			select {
			case <-t.stopped:
				return
			case rpc := <-t.NetworkTransport.Consumer():
				t.deliver(rpc)
			}
		}
	}()
	return t.inbound
}

// deliver waits until Raft's main goroutine takes rpc.
func (t *ackTransport) deliver(rpc raft.RPC) {
	select {
	case t.inbound <- rpc:
	case <-t.stopped:
		rpc.Respond(nil, raft.ErrRaftShutdown)
	}
}

var errBlocked = errors.New("heartbeat dropped: the disk is not responding")

// deliverHeartbeat is like deliver, but does not wait for a hung disk. The leader sends each further heartbeat on a new
// connection, so those would pile up.
//
// A candidate that is blocked while it saves the next term still acknowledges the leader of its current one, which may
// need it for a quorum. That is safe for leases, because it votes in no later term until it has saved that term.
func (t *ackTransport) deliverHeartbeat(rpc raft.RPC) {
	limit := patientTimeouts * t.nodeTimeout
	if t.campaignsInTerm(rpc) {
		limit = t.nodeTimeout / blockedDivisor
	}
	select {
	case t.inbound <- rpc:
	case <-t.stopped:
		rpc.Respond(nil, raft.ErrRaftShutdown)
	case <-time.After(limit):
		if t.campaignsInTerm(rpc) {
			rpc.Respond(&raft.AppendEntriesResponse{Term: rpc.Command.(*raft.AppendEntriesRequest).Term, Success: true}, nil)
		} else {
			rpc.Respond(nil, errBlocked)
		}
	}
}

// campaignsInTerm reports whether this node is a candidate, and the heartbeat has the last term that it has saved.
func (t *ackTransport) campaignsInTerm(heartbeat raft.RPC) bool {
	r := t.disk.raft.Load()
	request, ok := heartbeat.Command.(*raft.AppendEntriesRequest)
	return r != nil && ok && r.State() == raft.Candidate && r.CurrentTerm() == request.Term
}

// SetHeartbeatHandler also keeps heartbeats from using a closed store. Raft's shutdown does not wait for those that
// are already being handled.
func (t *ackTransport) SetHeartbeatHandler(handle func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		t.heartbeats.RLock()
		defer t.heartbeats.RUnlock()
		switch {
		case t.heartbeats.closed:
			rpc.Respond(nil, raft.ErrRaftShutdown)
			return
		case t.savesTerm(rpc):
			t.deliverHeartbeat(rpc)
		default:
			handle(rpc)
		}
		t.onHeartbeat()
		clock.RunDue()
	})
}

// savesTerm reports whether Raft may save its term when it handles the heartbeat.
func (t *ackTransport) savesTerm(heartbeat raft.RPC) bool {
	r := t.disk.raft.Load()
	request, ok := heartbeat.Command.(*raft.AppendEntriesRequest)
	if r == nil || !ok {
		return true
	}
	term := r.CurrentTerm()
	return request.Term > term || request.Term == term && r.State() != raft.Follower
}
