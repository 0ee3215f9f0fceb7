package control

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

const (
	// quorumCheckQueue allows two pending quorum checks per node.
	quorumCheckQueue = 2 * ring.MaxNodes
	// verifyRounds is how many heartbeat rounds a batch of checks gets, because the first round may be satisfied by
	// heartbeats that predate the requests.
	verifyRounds = 3
	// A round without a quorum ends after NodeTimeout/verifyTimeoutDivisor.
	verifyTimeoutDivisor = 20
	// maxLeaseAge bounds leaseReply.Age, in sixteenths of the holder's timeout. A lease lasts 12, and heartbeats are at
	// most 2 apart.
	maxLeaseAge = 3
)

var (
	// Nodes of 0.2.0 and later recognize errNoQuorum by its exact text (isRefusal), so it must not change.
	errNoQuorum     = errors.New("control: the leader has no quorum")
	errStaleRequest = errors.New("a newer lease request has superseded this one")
)

// quorumCheck is a lease or exit request that waits until a quorum acknowledges a heartbeat sent after it arrived.
type quorumCheck struct {
	received time.Duration
	done     chan error // receives the check's result; capacity 1
}

// lease handles a lease request.
func (l *leadership) lease(ctx context.Context, req leaseRequest) (leaseReply, error) {
	received := Mono()
	m := l.plane.Map()
	if at := l.findDuplicate(ctx, req.Node); at != "" {
		return l.duplicateReply(at, req)
	}
	switch n := m.Node(m.IndexOf(req.Node.ID)); {
	case n == nil:
		// The node was removed, or a newer leader admitted it. The quorum check below tells which.
	case req.Node.Incarnation < n.Incarnation:
		return l.staleIncarnationReply(ctx, n, req)
	case !l.receivesReplies(req):
		return leaseReply{Term: l.term, Epoch: m.Epoch}, nil
	case !l.recordRequest(received, req):
		return leaseReply{}, errStaleRequest
	}
	l.plane.levels.record(req.Node.ID, req.Level, m)
	// Declaring a node removed or diverged needs a fresh quorum check. A plain lease can be shortened instead.
	servers := l.servers()
	l.cons.trans.setHalfRate(raft.ServerID(req.Node.ID), req.SupportsAge && !servers[req.Node.ID] && req.Timeout >= l.plane.cfg.NodeTimeout)
	if age := received - l.lastQuorumTime(servers); req.SupportsAge && req.TermStart == nil && m.IndexOf(req.Node.ID) != ring.None && age <= req.Timeout*maxLeaseAge/16 {
		reply, err := l.grant(req)
		if reply.Removed {
			return leaseReply{}, controller.ErrNotMember
		}
		reply.Age = max(0, age)
		return reply, err
	}
	if err := l.confirmLeadership(ctx, received); err != nil {
		return leaseReply{}, err
	}
	if req.TermStart.divergesFrom(l.cons.disk) {
		return leaseReply{Term: l.term, Diverged: true}, nil
	}
	return l.grant(req)
}

// lastQuorumTime returns the latest Mono time at which a quorum is known to have followed this leader.
func (l *leadership) lastQuorumTime(servers map[ring.NodeID]bool) time.Duration {
	var voters []raft.ServerID
	for id, votes := range servers {
		if votes {
			voters = append(voters, raft.ServerID(id))
		}
	}
	return l.cons.trans.quorumSince(l.term, raft.ServerID(l.plane.Self()), voters)
}

// confirmLeadership waits until a quorum acknowledges a heartbeat sent after received.
func (l *leadership) confirmLeadership(ctx context.Context, received time.Duration) error {
	ask := &quorumCheck{received: received, done: make(chan error, 1)}
	select {
	case l.quorumChecks <- ask:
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

// grant builds the lease reply. The caller must have confirmed the quorum.
func (l *leadership) grant(req leaseRequest) (leaseReply, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := l.plane.Map()
	if m.IndexOf(req.Node.ID) == ring.None {
		return leaseReply{Term: l.term, Removed: true, AutoRemoves: l.plane.cfg.AutoRemoveAfter > 0, Epoch: m.Epoch}, nil
	}
	v := l.mu.nodes[req.Node.ID]
	if v == nil {
		return leaseReply{}, controller.ErrNotMember // the node was removed and added again since its request
	}
	if err := l.plane.checkCanReadMap(req.Level); err != nil {
		return leaseReply{}, err // the map has changed since handleLease checked
	}
	// Grant nothing while the map has an older incarnation, or the node would serve slots whose data it has lost. The
	// same goes for a node whose map has diverged; see backup.go.
	same := req.Report.Epoch <= max(l.mu.floor, m.Epoch) && m.Node(m.IndexOf(req.Node.ID)).Incarnation == req.Node.Incarnation && l.plane.levels.mayServe(req.Level, controller.LeaseDuration(l.plane.timeoutsIn(m).Longest))
	same = same && l.plane.coversLease(m, req.Timeout)
	same = same && (Mono() > l.mu.fencedUntil || !slices.Contains(l.mu.fenced, req.Node.ID))
	reply := leaseReply{
		Granted: same, Term: l.term, Epoch: max(l.mu.floor, m.Epoch),
		Next: renewalSchedule(l.plane.cfg.NodeTimeout).next(Mono()), RenewOnHeartbeat: req.SupportsAge,
	}
	if same && l.mayExtend(m, &req.Node) {
		reply.ExtendsAt = m.Epoch
	}
	reply.WantOffer = !same && v.Report != nil && v.Report.Journal.State == JournalLoaded && v.Report.Journal.Offer == nil
	reply.setView(l.view.Load(), &req)
	if same {
		reply.Keys = l.plane.keyManager.recordReport(req.Node.ID, req.Keys)
	}
	if req.NeedMap && req.Report.Epoch < m.Epoch {
		if l.mu.wireEpoch != m.Epoch {
			b, err := marshalWithoutCatalog(m)
			if err != nil {
				return leaseReply{}, err
			}
			l.mu.wire, l.mu.wireEpoch = b, m.Epoch
		}
		reply.Map, reply.Catalog = l.mu.wire, m.Catalog.Versions()
	}
	if same {
		v.GrantedUntil = Mono() + controller.LeaseDuration(req.Timeout)
	}
	return reply, nil
}

// receivesReplies reports whether the node has received a reply since its last recorded request. A node that can send
// but not receive would otherwise look alive, and would report all its replicas as behind, leaving its slots without a
// successor. Its requests get replies but are not recorded. A duplicate request also passes, because opening the second
// connection took two-way traffic.
func (l *leadership) receivesReplies(req leaseRequest) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	v := l.mu.nodes[req.Node.ID]
	again := v != nil && v.Advertised != nil && v.Advertised.Incarnation == req.Node.Incarnation
	last := l.mu.requests[req.Node.ID]
	return req.AnsweredBy == l.term && (!again || req.Answered >= last) || again && req.Number <= last
}

// recordRequest stores a request's report and wakes the controller if needed. It returns false if a later request from
// the same node has already been recorded.
func (l *leadership) recordRequest(received time.Duration, req leaseRequest) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	v := l.mu.nodes[req.Node.ID]
	if v == nil {
		v = &Liveness{}
		l.mu.nodes[req.Node.ID] = v
	}
	overtaken := req.Number < l.mu.requests[req.Node.ID]
	if d := v.Advertised; d != nil && (req.Node.Incarnation < d.Incarnation || req.Node.Incarnation == d.Incarnation && overtaken) {
		return false
	}
	r := &req.Report
	if req.Term != l.term {
		r.Synced = nil // may be a delayed report for an earlier leader; see leaseClient.reportAcked
	}
	describedAnew := v.Report == nil || *v.Advertised != req.Node || r.Leaving != v.Report.Leaving
	wasSilent := received-v.LastRequest > req.Timeout*controller.FreshFor/8
	changed := describedAnew || wasSilent || len(r.Behind) > 0
	changed = l.recordJournal(v, received, &req) || changed
	l.mu.reportsChanged = l.mu.reportsChanged || v.Report == nil || controller.ReportChanged(r, v.Report)
	v.LastRequest, v.Advertised, v.Report, l.mu.requests[req.Node.ID], v.Unreachable = received, &req.Node, r, req.Number, false
	v.Timeout = req.Timeout
	l.publishDisk(req.Node.ID, r)
	if !r.Leaving {
		v.ExitApproved = 0
	}
	if len(r.Released)+len(r.Refused) > 0 {
		signal(l.handoffReplies)
	}
	switch {
	case changed:
		signal(l.events)
	case len(r.Synced) > 0:
		signal(l.syncReports)
	}
	return true
}

// publishDisk puts the state of a node's disk into the view. The controller would do so too, but it may be waiting for
// that disk. The caller must hold l.mu.
func (l *leadership) publishDisk(id ring.NodeID, r *Report) {
	before := l.view.Load()
	if before == nil {
		return
	}
	node, known := before.Nodes[id]
	if !known || node.Disk == r.Disk && node.SlowDisk == r.SlowDisk {
		return
	}
	v := *before
	v.Nodes = maps.Clone(before.Nodes)
	node.Disk, node.SlowDisk = r.Disk, r.SlowDisk
	v.Nodes[id] = node
	controller.FollowView(&v, before, 0)
	l.view.Store(&v)
}

// recordJournal notes when a process was first heard from, and carries its offer over to req. It reports whether the
// controller should run now. The caller must hold l.mu, and has yet to store the report in v.
func (l *leadership) recordJournal(v *Liveness, received time.Duration, req *leaseRequest) bool {
	j := &req.Report.Journal
	if v.Advertised == nil || v.Advertised.Incarnation != req.Node.Incarnation {
		if v.FirstRequest = received; j.State.Restoring() {
			l.mu.lastRestore = received
		}
		return true
	}
	before := &v.Report.Journal
	if j.State == JournalLoaded && j.Offer == nil {
		j.Offer = before.Offer
	}
	// Slots may be waiting to hear that this node has outlived another's restart.
	return j.State != before.State || j.Offer != before.Offer || v.LastRequest < l.mu.lastRestore
}

// heartbeatLoop triggers Raft heartbeats periodically, and for each batch of quorum checks. A check succeeds once a
// quorum acknowledges a heartbeat sent after the request arrived.
func (l *leadership) heartbeatLoop() {
	heartbeats := verifier{cons: l.cons}
	beat := time.NewTimer(0)
	defer beat.Stop()
	for {
		var batch []*quorumCheck
		select {
		case <-l.ctx.Done():
			return
		case <-beat.C:
		case a := <-l.quorumChecks:
			batch = append(batch, a)
			if wait := l.schedule().wait(Mono()); wait > 0 {
				select {
				case <-l.ctx.Done():
				case <-time.After(wait):
				}
			}
		}
		for len(l.quorumChecks) > 0 {
			batch = append(batch, <-l.quorumChecks)
		}
		err := error(nil)
		for round := 0; round == 0 || round < verifyRounds && len(batch) > 0 && err == nil; round++ {
			if err = heartbeats.verify(l.ctx); err == nil {
				batch = l.awaitQuorum(batch)
			}
		}
		for _, a := range batch {
			a.done <- errNoQuorum
		}
		next := l.schedule().nextHeartbeat(Mono())
		if len(l.servers()) == 1 { // no followers: the timer only drives periodic work
			next += controller.RenewInterval(l.plane.cfg.NodeTimeout) / heartbeatsPerRenewal
		}
		beat.Reset(next)
		l.plane.lease.renewIfDue()
		clock.RunDue()
	}
}

// schedule paces the heartbeats for the follower that is the first to suspect its leader.
func (l *leadership) schedule() renewalSchedule {
	return renewalSchedule(l.plane.timeoutsIn(l.plane.Map()).Shortest)
}

// awaitQuorum completes checks as voters acknowledge, and returns those still pending at the timeout. VerifyLeader also
// counts non-voters, so it often returns before a quorum has acknowledged.
func (l *leadership) awaitQuorum(batch []*quorumCheck) (rest []*quorumCheck) {
	if len(batch) == 0 {
		return nil
	}
	rest = l.completeChecks(batch)
	late := time.NewTimer(l.plane.cfg.NodeTimeout / verifyTimeoutDivisor)
	defer late.Stop()
	for len(rest) > 0 {
		select {
		case <-l.ctx.Done():
			return rest
		case <-late.C:
			return rest
		case <-l.cons.trans.acked:
			rest = l.completeChecks(rest)
		}
	}
	return nil
}

// completeChecks completes the checks that the latest quorum covers, and returns the rest.
func (l *leadership) completeChecks(batch []*quorumCheck) (rest []*quorumCheck) {
	at := l.lastQuorumTime(l.servers())
	for _, a := range batch {
		if a.received <= at {
			a.done <- nil
		} else {
			rest = append(rest, a)
		}
	}
	return rest
}
