package control

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// In a graceful shutdown, a node sets Report.Leaving and exits once that would lose no data:
//   - The leader hands off each of its slots to an in-sync replica that stays, creating one first if necessary.
//   - The node also waits while it is a slot's last replica, because the primary may be dead or leaving too.
//   - The leader decides, because only it has the newest map. It counts only nodes seen very recently and since the
//     shutdown began, because a node that just died or restarted still appears to have its replicas.
//   - If all other nodes are leaving or gone, none can take the data. There may be no leader, so the node asks them.
//   - A node with a journal may leave slots behind; see controller/shutdown.go.

const maxConcurrentNotices = 64

// fullStopNotice is how long before a shutdown ExpectFullStop may be called. An older call was about another occasion.
const fullStopNotice = time.Minute

// Departure is the progress of a graceful shutdown.
type Departure struct {
	Safe          bool // exiting now loses no data
	Alone         bool // no other node could take the data
	Left          int  // slots that would be lost or briefly unavailable; -1 if unknown
	HasSuccessors bool // other nodes can take those slots now
	OnDisk        int  // slots that fit on no other node, and are unavailable until this one returns with its journal
	YieldingVote  bool // the voters are changing, so an exit now could leave the others without a quorum
	NoQuorum      bool // the node has had no leader for longer than an election takes
}

// leavingRequest asks the leader whether a node may exit.
type leavingRequest struct {
	Node ring.NodeID   `json:"node"`
	For  time.Duration `json:"for"` // how long the node has been leaving
}

// leaveNotice tells a peer whether the sender is leaving. It is both request and reply.
type leaveNotice struct {
	Leaving bool `json:"leaving"`
	// Exiting means that the sender found all nodes leaving, and exits now. Peers may have no other way to tell: a
	// container's address vanishes with it, so connections time out instead of being refused.
	Exiting bool `json:"exiting,omitempty"`
}

// departures tracks the shutdown of this node and of its peers.
type departures struct {
	leaving atomic.Bool
	mayExit atomic.Bool // the leader's latest reply allowed this node to exit

	mu        sync.Mutex                    // guards the fields below
	announced map[ring.NodeID]time.Duration // Mono time of each peer's last leave notice
	exited    map[ring.NodeID]time.Duration // Mono time of each peer's notice with Exiting
	gone      map[ring.NodeID]time.Duration // Mono time since which each peer refuses connections
	fullStop  time.Duration                 // a shutdown that begins before this Mono time expects no peer to return
}

// Depart starts or continues a graceful shutdown that began at Mono time since. The caller polls it for progress.
func (pl *Plane) Depart(ctx context.Context, since time.Duration) Departure {
	if pl.restoring() {
		return Departure{Safe: true} // the node has served nothing, and its journal is as it found it
	}
	if !pl.departures.leaving.Swap(true) {
		signal(pl.lease.kick)
		// Notify the peers, so that those about to leave do not wait for this node.
		pl.spawn(func(ctx context.Context) { pl.announceLeaving(ctx, since, false) })
	}
	asking, cancel := context.WithTimeout(ctx, pl.cfg.NodeTimeout)
	defer cancel()
	r, err := CallLeader[controller.LeavingReply](asking, pl, "leaving", leavingRequest{Node: pl.Self(), For: Mono() - since})
	pl.departures.mayExit.Store(err == nil && r.MayExit())
	switch {
	case errors.Is(err, rpc.ErrUnknownCall):
		// An older leader hands off slots that have replicas, but creates no new replicas.
		v := pl.View().Nodes[pl.Self()]
		return Departure{Safe: v.Leaving && v.ToHandOver == 0, Left: v.ToHandOver, HasSuccessors: true}
	case err == nil && r.MayExit() && r.OnDisk > 0:
		return Departure{Safe: true, Alone: r.Successors == 0, OnDisk: r.OnDisk}
	case err == nil && r.MayExit():
		return Departure{Safe: true, HasSuccessors: true}
	case err != nil:
		pl.log.Debug("could not ask the leader for permission to exit", "err", err)
		r.Left = -1
	}
	alone := r.Successors == 0 && pl.announceLeaving(ctx, since, false)
	if alone {
		pl.announceLeaving(ctx, since, true)
	}
	return Departure{
		Alone: alone, Left: r.Left, HasSuccessors: r.Successors > 0, OnDisk: r.OnDisk, YieldingVote: r.VoteNeeded && !r.KeepsVote,
		NoQuorum: err != nil && noQuorumFor(pl.View()) >= controller.RestartGrace(pl.longestTimeout()),
	}
}

// ExpectFullStop tells the node that all nodes are stopping, and that none will be restarted. A shutdown that is
// running or begins soon then waits for no peer that does not answer. It still hands off to those that do.
func (pl *Plane) ExpectFullStop() {
	pl.departures.expectFullStop(Mono())
}

// CancelDeparture aborts a graceful shutdown. Slots that were already handed off do not move back.
func (pl *Plane) CancelDeparture() {
	pl.departures.leaving.Store(false)
	pl.departures.mayExit.Store(false)
	signal(pl.lease.kick)
}

// announceLeaving notifies all peers that this node is leaving, and reports whether all are leaving or gone too.
func (pl *Plane) announceLeaving(ctx context.Context, since time.Duration, exiting bool) bool {
	ctx, cancel := context.WithTimeout(ctx, pl.cfg.NodeTimeout)
	defer cancel()
	m := pl.Map()
	answers, permits := make(chan bool, len(m.Nodes)), make(chan struct{}, maxConcurrentNotices)
	asked := 0
	for i := range m.Nodes {
		id := m.Nodes[i].ID
		if id == pl.Self() {
			continue
		}
		asked++
		permits <- struct{}{}
		go func() {
			reply, err := Call[leaveNotice](ctx, pl, id, "farewell", leaveNotice{Leaving: true, Exiting: exiting})
			if err == nil && reply.Leaving {
				// If the peer exits before the next call, this node need not wait for it.
				pl.departures.recordLeaving(id, Mono(), pl.cfg.NodeTimeout)
			}
			<-permits
			answers <- err == nil && reply.Leaving || pl.departures.isGone(id, err, Mono(), since, pl.longestTimeout())
		}()
	}
	none := true
	for range asked {
		none = <-answers && none
	}
	return none
}

// isGone records the result of a call to a peer, and reports whether the peer has exited and is not worth waiting for.
// A peer that left before since may be restarting: rolling restart scripts do not always wait for it.
func (d *departures) isGone(id ring.NodeID, answer error, now, since, nodeTimeout time.Duration) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if answer == nil { // the peer is not leaving, so it has restarted or aborted its shutdown
		delete(d.exited, id)
	} else if at, exited := d.exited[id]; exited && at >= since || since < d.fullStop {
		return true
	}
	taken := errors.Is(answer, bus.ErrNode) || errors.Is(answer, bus.ErrSelf) // another node has the address
	if !taken && !errors.Is(answer, syscall.ECONNREFUSED) {
		delete(d.gone, id)
		return false
	}
	if d.gone == nil {
		d.gone = map[ring.NodeID]time.Duration{}
	}
	first, known := d.gone[id]
	if !known || first < since { // ignore results from an earlier, canceled shutdown
		first = now
		d.gone[id] = now
	}
	told, left := d.announced[id]
	return left && told >= since || now-first >= controller.RestartGrace(nodeTimeout)
}

// recordLeaving records a peer's leave notice, and reports whether it is the first within nodeTimeout.
func (d *departures) recordLeaving(id ring.NodeID, now, nodeTimeout time.Duration) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.announced == nil {
		d.announced = map[ring.NodeID]time.Duration{}
	}
	last, known := d.announced[id]
	d.announced[id] = now
	return !known || now-last > nodeTimeout
}

func (d *departures) expectFullStop(now time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fullStop = now + fullStopNotice
}

func (d *departures) recordExit(id ring.NodeID, now time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.exited == nil {
		d.exited = map[ring.NodeID]time.Duration{}
	}
	d.exited[id] = now
}

func (pl *Plane) handleLeaveNotice(_ context.Context, from bus.Peer, req leaveNotice) (leaveNotice, error) {
	if id := ring.NodeID(from.NodeID); req.Leaving && pl.Map().IndexOf(id) != ring.None {
		if req.Exiting {
			pl.departures.recordExit(id, Mono())
		}
		if pl.departures.recordLeaving(id, Mono(), pl.cfg.NodeTimeout) {
			signal(pl.lease.kick) // the leader needs a fresh report from every remaining node
		}
	}
	return leaveNotice{Leaving: pl.departures.leaving.Load()}, nil
}

// handleLeaving serves Depart on the leader.
func (pl *Plane) handleLeaving(ctx context.Context, from bus.Peer, req leavingRequest) (controller.LeavingReply, error) {
	l := pl.lead.Load()
	if l == nil {
		return controller.LeavingReply{}, pl.notLeader()
	}
	if from.NodeID != string(req.Node) {
		return controller.LeavingReply{}, errors.New("a node cannot request shutdown for another node")
	}
	l.proposing.Lock()
	if err := ctx.Err(); err != nil { // the caller has given up, and will act on a newer reply
		l.proposing.Unlock()
		return controller.LeavingReply{}, err
	}
	l.clearFloor()
	s := l.currentState()
	r := controller.JudgeDeparture(&s, req.Node, s.Now-max(0, req.For))
	l.recordExitApproval(&req, r.MayExit()) // under l.proposing, so the node gets no slots in between
	l.proposing.Unlock()
	// Another leader may have a newer map by now. Raft would not notice that while its disk hangs.
	if err := l.confirmLeadership(ctx, Mono()); err != nil {
		return controller.LeavingReply{}, pl.notLeader()
	}
	return r, nil
}

// recordExitApproval records whether a node was allowed to exit. It ignores delayed requests, because the node may act
// on the reply to a newer one.
func (l *leadership) recordExitApproval(req *leavingRequest, may bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	v := l.mu.nodes[req.Node]
	switch {
	case v == nil || req.For < v.ExitApproved:
	case may:
		v.ExitApproved = max(1, req.For)
	case v.ExitApproved > 0:
		v.ExitApproved = 0
		signal(l.events) // the node can again be promoted for slots that no other node has
	}
}
