package control

import (
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/clock"
)

// ack is the last sign that a peer follows this leader.
type ack struct {
	term uint64
	sent time.Duration // Mono when the acknowledged call was sent: the peer followed at some moment after it
}

// ackTransport is Raft's transport with four additions.
//
// It notes when each acknowledged heartbeat was *sent*. A lease may be granted only if a quorum followed this leader at
// some moment after the request came. Raft's own VerifyLeader does not promise that. It accepts the answer to a heartbeat
// that was already under way, and a leader that was stopped for a while finds such old answers when it wakes up.
//
// After a peer was silent, it sends entries again as soon as the peer acknowledges a heartbeat. Raft alone waits up to ten
// seconds between two tries, and a node that returned would be without new entries for that long.
//
// It asks for votes only over connections that work: see onLiveConn.
//
// It keeps a node from leading whose disk hangs. Such a node sends nothing to others that could replace it, and does not
// ask them for votes. Nor does a node that is about to start anew, because its map may have changes that were never made.
type ackTransport struct {
	*raft.NetworkTransport

	nodeTimeout time.Duration

	disk   *disk
	failed func() error // why this process can't be its node any more, as Node.Err
	beaten func()       // is called when a heartbeat has come
	silent atomic.Bool  // others are to notice that this node does not lead: see Node.watch

	acked chan struct{} // capacity 1: there is a new ack; leadership.verify alone waits for it

	// beats is held for reading while a heartbeat is handled, outside Raft's own goroutines.
	beats struct {
		sync.RWMutex
		over bool // the store is about to be closed
	}

	mu struct {
		sync.Mutex
		acks    map[raft.ServerID]ack
		latest  uint64                          // the latest term in which a peer has answered
		silent  map[raft.ServerID]chan struct{} // closed when the peer answers a heartbeat, or by wake
		header  raft.RPCHeader                  // of the last term in which Raft has sent entries or heartbeats from here
		term    uint64                          // that term; 0 = none
		telling map[raft.ServerID]bool          // see consensus.tell
		seldom  map[raft.ServerID]bool          // see beatsSeldom
		leads   bool                            // nothing waits for a silent peer on a node that leads no more
		closed  bool                            // for good
		muted   bool                            // nothing leaves any more
	}
}

// errMute is the error of everything that Raft must not say now.
var errMute = errors.New("control: the data directory does not answer, or the node stops")

// mute closes the transport, because what Raft says from now on may not have been written anywhere.
func (t *ackTransport) mute() {
	t.mu.Lock()
	t.mu.muted = true
	t.mu.Unlock()
	_ = t.Close()
}

func (t *ackTransport) isMute() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.muted
}

// answered reports whether a peer has answered what was sent within the last while.
func (t *ackTransport) answered(id raft.ServerID, within time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.mu.acks[id]
	return a.term > 0 && Mono()-a.sent < within
}

// overtaken reports whether a peer has answered in a later term. Then no leader of this term can change anything.
func (t *ackTransport) overtaken(term uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.latest > term
}

func newAckTransport(t *raft.NetworkTransport) *ackTransport {
	a := &ackTransport{NetworkTransport: t, acked: make(chan struct{}, 1)}
	a.mu.acks = map[raft.ServerID]ack{}
	a.mu.silent = map[raft.ServerID]chan struct{}{}
	a.mu.telling = map[raft.ServerID]bool{}
	a.mu.seldom = map[raft.ServerID]bool{}
	return a
}

// AppendEntries sends entries or, with none and no previous one, a heartbeat.
func (t *ackTransport) AppendEntries(id raft.ServerID, at raft.ServerAddress, args *raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse,
) error {
	if !isHeartbeat(args) {
		t.awaitHeard(id)
	} else if t.mayPass(id, args.Term) {
		resp.Term, resp.Success = args.Term, true
		return nil
	}
	sent, err := Mono(), errMute
	if !t.isMute() && !t.silent.Load() {
		err = t.NetworkTransport.AppendEntries(id, at, args, resp)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if args.Term > t.mu.term {
		t.mu.term, t.mu.header = args.Term, args.RPCHeader
	}
	if err == nil {
		t.mu.latest = max(t.mu.latest, resp.Term)
	}
	switch {
	case err == nil && resp.Success && resp.Term <= args.Term:
		t.mu.acks[id] = ack{term: args.Term, sent: sent}
		signal(t.acked)
		fallthrough
	case err == nil:
		if heard := t.mu.silent[id]; heard != nil {
			close(heard)
			delete(t.mu.silent, id)
		}
	case t.mu.silent[id] == nil:
		t.mu.silent[id] = make(chan struct{})
	}
	return err
}

// beatsSeldom says whether every second heartbeat is enough for a follower. It is for one that does not vote: the others notice a silent leader for it.
func (t *ackTransport) beatsSeldom(id raft.ServerID, enough bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if enough {
		t.mu.seldom[id] = true
	} else {
		delete(t.mu.seldom, id)
	}
}

// mayPass reports whether a heartbeat need not be sent, because the follower has answered the one before.
func (t *ackTransport) mayPass(id raft.ServerID, term uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	last := t.mu.acks[id]
	return t.mu.seldom[id] && last.term == term && Mono()-last.sent < leaseEvery(t.nodeTimeout)*3/4
}

// AppendEntriesPipeline sends entries without waiting for each answer. It ends when this node has to be silent.
func (t *ackTransport) AppendEntriesPipeline(id raft.ServerID, at raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := t.NetworkTransport.AppendEntriesPipeline(id, at)
	if err != nil {
		return nil, err
	}
	return &pipeline{AppendPipeline: p, t: t}, nil
}

// pipeline keeps back what its follower has just been told. Raft repeats again and again what is committed, although
// nothing is new. One repetition in each repeatEvery remains, because it shows whether the connection still works, and
// whether the follower has a later term.
//
// The first message after new entries is always sent, and so waits for their answer. During a leadership transfer Raft
// sends in a loop until it has that answer, and would spin if the messages returned at once.
type pipeline struct {
	raft.AppendPipeline
	t *ackTransport

	at     time.Duration // Mono when something was sent last
	prev   uint64        // the PrevLogEntry of that message
	commit uint64        // what the follower was told to be committed
}

// repeatMost bounds repeatEvery.
const repeatMost = 250 * time.Millisecond

// repeatEvery is the least time between two messages of Raft's pipeline that say the same: a quarter of NodeTimeout, or
// repeatMost if that is shorter.
func (t *ackTransport) repeatEvery() time.Duration { return min(repeatMost, t.nodeTimeout/4) }

func (p *pipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if p.t.isMute() || p.t.silent.Load() {
		return nil, errMute
	}
	now := Mono()
	if len(args.Entries) == 0 && args.PrevLogEntry == p.prev && args.LeaderCommitIndex == p.commit && now-p.at < p.t.repeatEvery() {
		return nil, nil //nolint:nilnil // Raft has no use for the future: it reads answers from Consumer
	}
	p.at, p.prev, p.commit = now, args.PrevLogEntry, args.LeaderCommitIndex
	return p.AppendPipeline.AppendEntries(args, resp)
}

// stands reports whether this node may stand for election.
func (t *ackTransport) stands() error {
	if t.isMute() || t.disk.trouble() != "" || t.failed() != nil {
		return errMute
	}
	return nil
}

// RequestPreVote asks whether the peer would vote for this node.
func (t *ackTransport) RequestPreVote(id raft.ServerID, at raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if err := t.stands(); err != nil {
		return err
	}
	return onLiveConn(func() error { return t.NetworkTransport.RequestPreVote(id, at, args, resp) })
}

// RequestVote asks the peer for its vote.
func (t *ackTransport) RequestVote(id raft.ServerID, at raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if err := t.stands(); err != nil {
		return err
	}
	return onLiveConn(func() error { return t.NetworkTransport.RequestVote(id, at, args, resp) })
}

// TimeoutNow has the peer stand for election at once.
func (t *ackTransport) TimeoutNow(id raft.ServerID, at raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return onLiveConn(func() error { return t.NetworkTransport.TimeoutNow(id, at, args, resp) })
}

// onLiveConn makes a call, and makes it again if the peer has ended the connection. The call must be one that may be made
// twice. Raft keeps idle connections, and notices only at a call that the process at the other end is gone. Then a peer
// that has long been back would seem to refuse its vote, and the election would take twice as long.
func onLiveConn(call func() error) error {
	err := call()
	for range raftPool {
		if !endedByPeer(err) {
			return err
		}
		err = call()
	}
	return err
}

// endedByPeer reports whether a call failed because the connection had ended. The decoder of replies wraps errors in its
// own way.
func endedByPeer(err error) bool {
	for err != nil {
		if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) {
			return true
		}
		var wrapped interface{ Cause() error }
		if !errors.As(err, &wrapped) {
			return false
		}
		err = wrapped.Cause()
	}
	return false
}

// SetHeartbeatHandler keeps heartbeats away from a store that is closed. Raft checks whether it has been shut down before
// it handles a heartbeat, and not after, and its shutdown does not wait for heartbeats under way.
func (t *ackTransport) SetHeartbeatHandler(fn func(raft.RPC)) {
	t.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		t.beats.RLock()
		defer t.beats.RUnlock()
		if t.beats.over {
			rpc.Respond(nil, raft.ErrRaftShutdown)
			return
		}
		fn(rpc)
		t.beaten()
		clock.Along()
	})
}

func (t *ackTransport) awaitHeard(id raft.ServerID) {
	t.mu.Lock()
	heard, leads := t.mu.silent[id], t.mu.leads
	t.mu.Unlock()
	if heard != nil && leads {
		<-heard
	}
}

// wake ends the waiting for a silent peer that was removed, or with "" for all: this node does not lead any more, or
// stops.
func (t *ackTransport) wake(id raft.ServerID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if id == "" {
		t.mu.leads = false
	}
	for silent, heard := range t.mu.silent {
		if id == "" || id == silent {
			close(heard)
			delete(t.mu.silent, silent)
		}
	}
}

// begin marks the start of this node's leading.
func (t *ackTransport) begin() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.leads = !t.mu.closed
}

// stopWaiting is wake for good. Raft's shutdown waits for whatever waits here, and a new term may begin meanwhile.
func (t *ackTransport) stopWaiting() {
	t.mu.Lock()
	t.mu.closed = true
	t.mu.Unlock()
	t.wake("")
}

// quorumSince is the latest time after which a quorum of the voters is known to have followed self in that term. It is the
// time at which the heartbeat was sent whose answer completed the quorum. If self is the only voter, it is a quorum at any
// time.
func (t *ackTransport) quorumSince(term uint64, self raft.ServerID, voters []raft.ServerID) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	var sent []time.Duration
	for _, id := range voters {
		switch a := t.mu.acks[id]; {
		case id == self:
			sent = append(sent, Mono())
		case a.term == term:
			sent = append(sent, a.sent)
		}
	}
	need := len(voters)/2 + 1
	if len(sent) < need {
		return -1
	}
	slices.Sort(sent)
	return sent[len(sent)-need]
}
