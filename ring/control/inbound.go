package control

import (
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
			t.deliver(rpc)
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
