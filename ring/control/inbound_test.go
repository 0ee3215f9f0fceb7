package control

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// TestTermNeverDecreases sends a follower a heartbeat while it saves the still later term of a candidate.
func TestTermNeverDecreases(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		const write = 50 * time.Millisecond
		c := formOnBadDisks(t, 3)
		leader := leading(c.nodes...)
		follower := without(c.nodes, leader)[0]
		from, to := leader.node.cons.Load(), follower.node.cons.Load()
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(from.self), Addr: []byte(from.trans.LocalAddr())}
		term := to.CurrentTerm()
		c.setDelay(write, follower)

		voted := make(chan error, 1)
		go func() {
			request := &raft.RequestVoteRequest{RPCHeader: header, Term: term + 2, LeadershipTransfer: true}
			voted <- from.trans.NetworkTransport.RequestVote(to.self, to.trans.LocalAddr(), request, &raft.RequestVoteResponse{})
		}()
		<-time.After(write / 2)
		var reply raft.AppendEntriesResponse
		heartbeat := &raft.AppendEntriesRequest{RPCHeader: header, Term: term + 1}
		if err := from.trans.NetworkTransport.AppendEntries(to.self, to.trans.LocalAddr(), heartbeat, &reply); err != nil {
			t.Fatal(err)
		}
		if err := <-voted; err != nil {
			t.Fatal(err)
		}
		if now := to.CurrentTerm(); now < term+2 || reply.Success {
			t.Errorf("after term %d, the follower is in term %d; it accepts the heartbeat: %v", term+2, now, reply.Success)
		}
	})
}
