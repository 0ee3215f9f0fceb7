package control

import (
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// ack is a peer's latest successful reply to AppendEntries.
type ack struct {
	term uint64
	sent time.Duration // Mono time at which the request was sent; the peer followed this leader after that
}

// ackTransport extends Raft's transport in six ways:
//   - It records when each acknowledged heartbeat was sent, which leases depend on. VerifyLeader is not enough: it
//     accepts replies to heartbeats already in flight, and a leader that was paused finds such replies on waking.
//   - It resumes replication as soon as a silent peer acknowledges a heartbeat. Raft backs off for up to ten seconds.
//   - It retries requests that hit a stale connection; see retryOnStaleConn.
//   - It gives calls and elections the time that slow disks need; see patient.go and timeRound.
//   - It lets only Raft's main goroutine save a term; see inbound.go.
//   - It keeps a node with a hung disk from campaigning, and from leading if others can. A failed node cannot campaign
//     either, because its map may have diverged.
type ackTransport struct {
	*raft.NetworkTransport

	nodeTimeout time.Duration

	disk        *disk
	failed      func() error // returns the node's fatal error, if any
	onHeartbeat func()
	onCampaign  func(term uint64) // consensus.timeRound
	silent      atomic.Bool       // suppresses AppendEntries to force an election; see watchLeadership
	abdicating  atomic.Bool       // does the same for leadership.abdicate

	acked chan struct{} // capacity 1: wakes leadership.awaitQuorum

	inbound chan raft.RPC // unbuffered: requests for Raft's main goroutine
	stopped chan struct{} // closed by mute

	// heartbeats is read-locked while a heartbeat is handled, which happens outside Raft's goroutines.
	heartbeats struct {
		sync.RWMutex
		closed bool // the store is about to be closed
	}

	mu struct {
		sync.Mutex
		acks      map[raft.ServerID]ack
		latest    uint64                          // the highest term in any reply
		silent    map[raft.ServerID]chan struct{} // closed when the peer answers a heartbeat, or by wake
		header    raft.RPCHeader                  // header of this node's AppendEntries in term
		term      uint64                          // the last term in which this node led, or 0
		notifying map[raft.ServerID]bool          // followers with a commit notification in flight
		halfRate  map[raft.ServerID]bool          // non-voters that get only every second heartbeat
		leads     bool                            // this node leads, so entries wait for silent peers
		closed    bool                            // Raft is stopping, so nothing may wait for silent peers
		muted     bool                            // no Raft message may be sent any more
	}
}

// errMute is returned for suppressed Raft messages.
var errMute = errors.New("message suppressed: the disk is not responding, or the node is shutting down")

// mute closes the transport, because later Raft messages may depend on state that was not persisted.
func (t *ackTransport) mute() {
	t.mu.Lock()
	if !t.mu.muted {
		close(t.stopped)
	}
	t.mu.muted = true
	t.mu.Unlock()
	_ = t.Close()
}

func (t *ackTransport) isMute() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.muted
}

func (t *ackTransport) suppressesEntries() bool {
	return t.isMute() || t.silent.Load() || t.abdicating.Load()
}

// ackedWithin reports whether a peer has acknowledged a request sent less than within ago.
func (t *ackTransport) ackedWithin(id raft.ServerID, within time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	a := t.mu.acks[id]
	return a.term > 0 && Mono()-a.sent < within
}

// sawLaterTerm reports whether a peer has replied with a term above term, whose leader is then obsolete.
func (t *ackTransport) sawLaterTerm(term uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.latest > term
}

func newAckTransport(t *raft.NetworkTransport) *ackTransport {
	a := &ackTransport{NetworkTransport: t, acked: make(chan struct{}, 1), inbound: make(chan raft.RPC), stopped: make(chan struct{})}
	a.mu.acks = map[raft.ServerID]ack{}
	a.mu.silent = map[raft.ServerID]chan struct{}{}
	a.mu.notifying = map[raft.ServerID]bool{}
	a.mu.halfRate = map[raft.ServerID]bool{}
	return a
}

// AppendEntries sends entries or a heartbeat, and records the acknowledgement.
func (t *ackTransport) AppendEntries(id raft.ServerID, at raft.ServerAddress, args *raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse,
) error {
	if !isHeartbeat(args) {
		t.awaitReachable(id)
	} else if t.canSkipHeartbeat(id, args.Term) {
		resp.Term, resp.Success = args.Term, true
		return nil
	}
	sent := Mono()
	err := retryOnStaleConn(func() error {
		if t.suppressesEntries() {
			return errMute
		}
		return t.NetworkTransport.AppendEntries(id, at, args, resp)
	})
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

// setHalfRate sets whether a follower gets only every second heartbeat. That suffices for non-voters, because the
// voters detect a silent leader.
func (t *ackTransport) setHalfRate(id raft.ServerID, enough bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if enough {
		t.mu.halfRate[id] = true
	} else {
		delete(t.mu.halfRate, id)
	}
}

// canSkipHeartbeat reports whether a half-rate follower has acknowledged the previous heartbeat.
func (t *ackTransport) canSkipHeartbeat(id raft.ServerID, term uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	last := t.mu.acks[id]
	return t.mu.halfRate[id] && last.term == term && Mono()-last.sent < controller.RenewInterval(t.nodeTimeout)*3/4
}

// AppendEntriesPipeline opens a pipeline that fails once this node is muted or silent.
func (t *ackTransport) AppendEntriesPipeline(id raft.ServerID, at raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := t.NetworkTransport.AppendEntriesPipeline(id, at)
	if err != nil {
		return nil, err
	}
	return &pipeline{AppendPipeline: p, t: t}, nil
}

// pipeline suppresses Raft's redundant empty AppendEntries. One per repeatEvery still goes out, to detect a broken
// connection or a later term.
//
// The first message after new entries is always sent, and so waits for their reply. During a leadership transfer Raft
// sends in a loop until it has that reply, and would spin if the calls returned immediately.
type pipeline struct {
	raft.AppendPipeline
	t *ackTransport

	at     time.Duration // Mono time of the last message sent
	prev   uint64        // the PrevLogEntry of that message
	commit uint64        // the LeaderCommitIndex of that message
}

const maxRepeatInterval = 250 * time.Millisecond

// repeatEvery returns the minimum time between two identical pipeline messages.
func (t *ackTransport) repeatEvery() time.Duration { return min(maxRepeatInterval, t.nodeTimeout/4) }

func (p *pipeline) AppendEntries(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if p.t.suppressesEntries() {
		return nil, errMute
	}
	now := Mono()
	if len(args.Entries) == 0 && args.PrevLogEntry == p.prev && args.LeaderCommitIndex == p.commit && now-p.at < p.t.repeatEvery() {
		return nil, nil //nolint:nilnil // Raft has no use for the future: it reads answers from Consumer
	}
	p.at, p.prev, p.commit = now, args.PrevLogEntry, args.LeaderCommitIndex
	return p.AppendPipeline.AppendEntries(args, resp)
}

func (t *ackTransport) checkCanCampaign() error {
	if t.isMute() || t.disk.problem() != "" || t.failed() != nil {
		return errMute
	}
	return nil
}

func (t *ackTransport) RequestPreVote(id raft.ServerID, at raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	t.onCampaign(0)
	if err := t.checkCanCampaign(); err != nil {
		return err
	}
	err := retryOnStaleConn(func() error { return t.NetworkTransport.RequestPreVote(id, at, args, resp) })
	if err == nil && resp.Granted {
		t.onCampaign(args.Term) // Raft starts the timer of the vote before its own writes, and before RequestVote
	}
	return err
}

func (t *ackTransport) RequestVote(id raft.ServerID, at raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	t.onCampaign(args.Term)
	if err := t.checkCanCampaign(); err != nil {
		return err
	}
	return retryOnStaleConn(func() error { return t.NetworkTransport.RequestVote(id, at, args, resp) })
}

// TimeoutNow makes the peer start an election immediately.
func (t *ackTransport) TimeoutNow(id raft.ServerID, at raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return retryOnStaleConn(func() error { return t.NetworkTransport.TimeoutNow(id, at, args, resp) })
}

// retryOnStaleConn retries an idempotent call if the pooled connection had been closed. Otherwise a restarted peer
// would seem to refuse its vote, and dropping a cluster secret would cost enough heartbeats to start an election.
func retryOnStaleConn(call func() error) error {
	err := call()
	for range raftPool {
		if !isConnClosed(err) {
			return err
		}
		err = call()
	}
	return err
}

// isConnClosed reports whether either side closed the connection. Raft's decoder wraps errors with Cause, not Unwrap.
func isConnClosed(err error) bool {
	for err != nil {
		if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, net.ErrClosed) {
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

func (t *ackTransport) awaitReachable(id raft.ServerID) {
	t.mu.Lock()
	heard, leads := t.mu.silent[id], t.mu.leads
	t.mu.Unlock()
	if heard != nil && leads {
		<-heard
	}
}

// wake unblocks the senders waiting for a removed peer. At the end of leadership, id "" unblocks all of them.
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

func (t *ackTransport) becomeLeader() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.leads = !t.mu.closed
}

// stopWaiting disables waiting for silent peers, even in a new term, because it would block Raft's shutdown.
func (t *ackTransport) stopWaiting() {
	t.mu.Lock()
	t.mu.closed = true
	t.mu.Unlock()
	t.wake("")
}

// quorumSince returns the latest Mono time after which a quorum is known to have followed self in term, or -1. That is
// the send time of the heartbeat that completed the quorum, or now for a sole voter.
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
