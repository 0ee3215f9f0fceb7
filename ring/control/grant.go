package control

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

const (
	// askQueue bounds the requests for leases that wait to be verified: two for each of ring.MaxNodes nodes.
	askQueue = 2 * ring.MaxNodes
	// verifyRounds is how often a batch of requests is verified before it is given up: the first round may have been answered
	// by heartbeats older than the requests.
	verifyRounds = 3
	// verifyAgain is the part of NodeTimeout after which a round ends that no quorum has answered.
	verifyAgain = 20
	// agesFor sixteenths of NodeTimeout are the most that a lease may be shorter by: it lasts for twelve. Heartbeats come every two.
	agesFor = 3
)

var (
	errNoQuorum  = errors.New("control: the leader has no quorum")
	errNotMember = errors.New("control: the node is not in the map")
	errOvertaken = errors.New("control: a later request of the node has come already")
)

// leaseAsk is a request for a lease, or from a node that wants to end. It waits until a quorum is known to have followed
// this leader after the request came.
type leaseAsk struct {
	came time.Duration
	done chan error // capacity 1
}

// lease answers a request for a lease.
func (l *leadership) lease(ctx context.Context, req leaseRequest) (leaseReply, error) {
	came := Mono()
	m := l.n.Map()
	if at := l.refuseTwin(ctx, req.Node); at != "" {
		return l.twinReply(at, req)
	}
	switch n := m.Node(m.IndexOf(req.Node.ID)); {
	case n == nil:
		// It was removed, if a quorum follows this leader still; else it may have been accepted by another.
	case req.Node.Incarnation < n.Incarnation:
		return l.outlive(ctx, n, req)
	case !l.hears(req):
		return leaseReply{Term: l.term, Epoch: m.Epoch}, nil
	case !l.note(came, req):
		return leaseReply{}, errOvertaken
	}
	l.n.levels.hear(req.Node.ID, req.Level, m)
	// Only a leader that is still followed may say that a node was removed, or that its log is another cluster's. A lease can be made shorter instead.
	servers := l.servers()
	l.cons.trans.beatsSeldom(raft.ServerID(req.Node.ID), req.Ages && !servers[req.Node.ID])
	if age := came - l.followedAt(servers); req.Ages && req.Began == nil && m.IndexOf(req.Node.ID) != ring.None && age <= l.n.cfg.NodeTimeout*agesFor/16 {
		reply, err := l.grant(req)
		if reply.Removed {
			return leaseReply{}, errNotMember
		}
		reply.Age = max(0, age)
		return reply, err
	}
	if err := l.followed(ctx, came); err != nil {
		return leaseReply{}, err
	}
	if req.Began.isForeign(l.cons.disk) {
		return leaseReply{Term: l.term, Foreign: true}, nil
	}
	return l.grant(req)
}

// followedAt is the last time at which a quorum is known to have followed this leader.
func (l *leadership) followedAt(servers map[ring.NodeID]bool) time.Duration {
	var voters []raft.ServerID
	for id, votes := range servers {
		if votes {
			voters = append(voters, raft.ServerID(id))
		}
	}
	return l.cons.trans.quorumSince(l.term, raft.ServerID(l.n.Self()), voters)
}

// followed returns when a quorum is known to have followed this leader at some moment after came, or with an error.
func (l *leadership) followed(ctx context.Context, came time.Duration) error {
	ask := &leaseAsk{came: came, done: make(chan error, 1)}
	select {
	case l.asks <- ask:
	default:
		return errNoQuorum
	}
	select {
	case err := <-ask.done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-l.ctx.Done():
		return &rpc.NotLeaderError{}
	}
}

// grant gives the lease that a quorum has allowed.
func (l *leadership) grant(req leaseRequest) (leaseReply, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := l.n.Map()
	if m.IndexOf(req.Node.ID) == ring.None {
		return leaseReply{Term: l.term, Removed: true, Epoch: m.Epoch}, nil
	}
	v := l.mu.nodes[req.Node.ID]
	if v == nil {
		return leaseReply{}, errNotMember // removed and added again in the meantime
	}
	// By a map that speaks of an earlier process, the node would serve what that process had: the controller sees to that first.
	// Nor by one with changes that have not been made: see backup.go.
	same := req.Report.Epoch <= max(l.mu.floor, m.Epoch) && m.Node(m.IndexOf(req.Node.ID)).Incarnation == req.Node.Incarnation && l.n.levels.mayServe(req.Level, leaseFor(l.n.cfg.NodeTimeout))
	reply := leaseReply{
		Granted: same, Term: l.term, Epoch: max(l.mu.floor, m.Epoch), View: l.view.Load(),
		Next: meeting(l.n.cfg.NodeTimeout).next(Mono()), OnBeat: req.Ages,
	}
	if req.Viewed != 0 && req.Viewed == reply.View.Number && req.AnsweredBy == l.term {
		reply.View, reply.SameView = nil, true
	}
	if same {
		reply.Keys = l.n.keeper.hearKeys(req.Node.ID, req.Keys)
	}
	if req.NeedMap && req.Report.Epoch < m.Epoch {
		if l.mu.of != m.Epoch {
			b, err := m.MarshalBinary()
			if err != nil {
				return leaseReply{}, err
			}
			l.mu.wire, l.mu.of = b, m.Epoch
		}
		reply.Map = l.mu.wire
	}
	if same {
		v.GrantedUntil = Mono() + leaseFor(l.n.cfg.NodeTimeout)
	}
	return reply, nil
}

// hears reports whether a node hears this leader: it has had an answer since its last request that counted. A node whose
// requests arrive, but which hears no answers, has no lease and no replica in sync. Yet it would seem alive as long as it
// asks, and what it says about the replicas that it does not hear would leave its slots without an heir. So its requests
// are answered but do not count. If it hears the answer, its next request counts. A request that comes twice counts too,
// because the network must have brought an answer to set up the second connection.
func (l *leadership) hears(req leaseRequest) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	v := l.mu.nodes[req.Node.ID]
	again := v != nil && v.Describes != nil && v.Describes.Incarnation == req.Node.Incarnation
	return req.AnsweredBy == l.term && (!again || req.Answered >= v.number) || again && req.Number <= v.number
}

// note records what a request says, and wakes the controller if that is new. It returns false for a request that came
// after a later one of the same node: what it says is outdated.
func (l *leadership) note(came time.Duration, req leaseRequest) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	v := l.mu.nodes[req.Node.ID]
	if v == nil {
		v = &Liveness{}
		l.mu.nodes[req.Node.ID] = v
	}
	if d := v.Describes; d != nil && (req.Node.Incarnation < d.Incarnation || req.Node.Incarnation == d.Incarnation && req.Number < v.number) {
		return false
	}
	r := &req.Report
	if req.Term != l.term {
		r.Synced = nil // it may have been long on its way, see Node.heardBy
	}
	news := v.Report == nil || *v.Describes != req.Node || came-v.LastAsked > l.n.cfg.NodeTimeout*livesFor/8 || r.Leaving != v.Report.Leaving ||
		len(r.Behind) > 0
	l.mu.stirred = l.mu.stirred || v.Report == nil || r.stirs(v.Report)
	v.LastAsked, v.Describes, v.Report, v.number, v.Unreached = came, &req.Node, r, req.Number, false
	if !r.Leaving {
		v.LetGo = 0
	}
	if len(r.Released)+len(r.Refused) > 0 {
		signal(l.answers)
	}
	switch {
	case news:
		signal(l.events)
	case len(r.Synced) > 0:
		signal(l.claims)
	}
	return true
}

// verify has Raft send heartbeats at regular times, and answers requests for leases in batches, for which heartbeats are
// sent at once. When a quorum has answered them, all requests are granted that had come before they were sent.
func (l *leadership) verify() {
	meet := meeting(l.n.cfg.NodeTimeout)
	beat := time.NewTimer(0)
	defer beat.Stop()
	for {
		var batch []*leaseAsk
		select {
		case <-l.ctx.Done():
			return
		case <-beat.C:
		case a := <-l.asks:
			batch = append(batch, a)
			if wait := meet.wait(Mono()); wait > 0 {
				select {
				case <-l.ctx.Done():
				case <-time.After(wait):
				}
			}
		}
		for len(l.asks) > 0 {
			batch = append(batch, <-l.asks)
		}
		err := error(nil)
		for round := 0; round == 0 || round < verifyRounds && len(batch) > 0 && err == nil; round++ {
			if err = l.cons.verify(l.ctx); err == nil {
				batch = l.awaitQuorum(batch)
			}
		}
		for _, a := range batch {
			a.done <- errNoQuorum
		}
		next := meet.nextBeat(Mono())
		if len(l.servers()) == 1 { // nobody needs heartbeats: this is for regular work alone
			next += leaseEvery(l.n.cfg.NodeTimeout) / beatsPerLease
		}
		beat.Reset(next)
		l.n.lease.askAlong()
		clock.Along()
	}
}

// awaitQuorum grants requests as voters answer the heartbeats, and returns those that are left after a while. Raft also
// counts the answers of nodes that do not vote, and so it often stops waiting before a quorum has answered.
func (l *leadership) awaitQuorum(batch []*leaseAsk) (rest []*leaseAsk) {
	if len(batch) == 0 {
		return nil
	}
	rest = l.settleAsks(batch)
	late := time.NewTimer(l.n.cfg.NodeTimeout / verifyAgain)
	defer late.Stop()
	for len(rest) > 0 {
		select {
		case <-l.ctx.Done():
			return rest
		case <-late.C:
			return rest
		case <-l.cons.trans.acked:
			rest = l.settleAsks(rest)
		}
	}
	return nil
}

// settleAsks grants what a quorum covers and returns the rest.
func (l *leadership) settleAsks(batch []*leaseAsk) (rest []*leaseAsk) {
	at := l.followedAt(l.servers())
	for _, a := range batch {
		if a.came <= at {
			a.done <- nil
		} else {
			rest = append(rest, a)
		}
	}
	return rest
}
