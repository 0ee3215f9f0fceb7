package control

import (
	"context"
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

// TestHungCandidateKeepsQuorum transfers leadership to a voter that the quorum needs, and that cannot save a term.
func TestHungCandidateKeepsQuorum(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		c := formOnBadDisks(t, 3)
		leader := leading(c.nodes...)
		rest := without(c.nodes, leader)
		rest[1].kill()
		<-time.After(3 * testTimeout) // for the failover
		defer c.hang(rest[0])()
		to := rest[0].node.cons.Load()
		leader.node.cons.Load().LeadershipTransferToServer(to.self, to.trans.LocalAddr())
		wait(t, "a candidate", func() bool { return to.State() == raft.Candidate })
		checkSteady(t, 5*testTimeout, leader, rest[0])
	})
}

// deposeHungLeader returns a leader that has been replaced while Raft is blocked on its disk.
func deposeHungLeader(t *testing.T) (old *testNode) {
	c := formOnBadDisks(t, 3)
	old = leading(c.nodes...)
	heal, stop := c.hang(old), commitInLoop(old)
	t.Cleanup(func() {
		heal()
		stop()
	})
	wait(t, "another leader", func() bool { return leading(without(c.nodes, old)...) != nil })
	<-time.After(testTimeout)
	return old
}

// TestHeartbeatsDoNotPileUp checks that a node with a hung disk does not keep a connection for each heartbeat.
func TestHeartbeatsDoNotPileUp(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		layer := deposeHungLeader(t).node.cons.Load().layer
		<-time.After(30 * testTimeout)
		layer.mu.Lock()
		defer layer.mu.Unlock()
		if n := len(layer.mu.accepted); n > 15 {
			t.Errorf("%d connections are open", n)
		}
	})
}

// TestDeposedLeaderDoesNotResign checks that a stopping node does not wait for its disk to give up what it has lost.
func TestDeposedLeaderDoesNotResign(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		old := deposeHungLeader(t)
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		defer cancel()
		if old.node.Resign(ctx); ctx.Err() != nil {
			t.Error("Resign waits for the disk")
		}
	})
}

// TestCurrentTermIsNotSavedAgain does what a heartbeat does if its follower has become a candidate since savesTerm.
func TestCurrentTermIsNotSavedAgain(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		const write = 50 * time.Millisecond
		c := formOnBadDisks(t, 1)
		cons := c.nodes[0].node.cons.Load()
		term := cons.CurrentTerm()
		c.setDelay(write, c.nodes...)
		go func() { _ = cons.disk.SetUint64(termKey, term+1) }()
		<-time.After(write / 2)
		if err := cons.disk.SetUint64(termKey, term); err != nil {
			t.Fatal(err)
		}
		<-time.After(2 * write)
		if saved, err := cons.disk.GetUint64(termKey); err != nil || saved != term+1 {
			t.Errorf("after term %d, the disk has term %d: %v", term+1, saved, err)
		}
	})
}

// TestResignEndsWhenOvertaken stops a leader whose disk has just begun to hang, before the others have replaced it.
func TestResignEndsWhenOvertaken(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		c := formOnBadDisks(t, 3)
		old := leading(c.nodes...)
		heal, stop := c.hang(old), commitInLoop(old)
		defer stop()
		defer heal()
		<-time.After(testTimeout / 4)
		ctx, cancel := context.WithTimeout(t.Context(), 10*testTimeout)
		defer cancel()
		if replaced := old.node.Resign(ctx); !replaced || ctx.Err() != nil {
			t.Errorf("Resign returns %v, and its context has the error %v", replaced, ctx.Err())
		}
	})
}
