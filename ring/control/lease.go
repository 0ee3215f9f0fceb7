package control

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

const (
	// renewBatchDelay lets an event-triggered renewal collect more events: slots finish syncing in bursts of hundreds.
	renewBatchDelay = 2 * time.Millisecond
	// renewRetry is the delay after a failed renewal, typically during an election or a map change.
	renewRetry = 20 * time.Millisecond
	// A node waits NodeTimeout/mapWaitDivisor for Raft to deliver a map before it requests the map from the leader.
	mapWaitDivisor = 20
	// A renewal waits up to RenewInterval/heartbeatGraceDivisor for a late heartbeat.
	heartbeatGraceDivisor = 4
	refusalLogInterval    = 5 * time.Second
)

type leaseRequest struct {
	Node    ring.Node     `json:"node"`
	Timeout time.Duration `json:"timeout"` // the sender's NodeTimeout
	Report  Report        `json:"report"`

	// Number is a per-process sequence number that exposes delayed requests. Term is the Raft term of the node's
	// current View. See leaseClient.reportAcked.
	Number uint64 `json:"number"`
	Term   uint64 `json:"term"`
	// Answered is the number of the last request that got a reply, and AnsweredBy is that reply's term. See
	// leadership.receivesReplies.
	Answered   uint64 `json:"answered,omitempty"`
	AnsweredBy uint64 `json:"answered_by,omitempty"`

	ViewNumber    uint64 `json:"viewed,omitempty"` // the last View.Number received in term AnsweredBy
	SupportsDelta bool   `json:"deltas,omitempty"` // the sender understands leaseReply.DeltaView

	NeedMap     bool `json:"need_map,omitempty"` // asks for the leader's map, if that is newer
	Level       int  `json:"level,omitempty"`    // protocol level; 0 if the sender predates levels
	SupportsAge bool `json:"ages,omitempty"`     // the sender understands leaseReply.Age

	Keys *keyReport `json:"keys,omitempty"`

	TermStart *termStart `json:"began,omitempty"` // sent after a gap in renewals; see backup.go
}

type leaseReply struct {
	Granted bool   `json:"granted"`
	Term    uint64 `json:"term"`          // echoed in the next request's AnsweredBy
	Epoch   uint64 `json:"epoch"`         // the lease is valid only with at least this map epoch
	Map     []byte `json:"map,omitempty"` // the encoded cluster map, if NeedMap asked for it
	View    *View  `json:"view,omitempty"`
	// ExtendsAt, if not 0, is an epoch below Epoch with which the lease is valid too; see leasefloor.go.
	ExtendsAt uint64 `json:"extends_at,omitempty"`
	// SameView means that View is omitted, because the requester already has it.
	SameView bool `json:"same_view,omitempty"`
	// DeltaView means that View.Nodes has only the nodes that have changed since leaseRequest.ViewNumber.
	DeltaView bool `json:"delta_view,omitempty"`

	Catalog ring.CatalogVersions `json:"catalog,omitzero"` // the sections that Map omits

	Keys    *leaderKeys `json:"keys,omitempty"`
	Removed bool        `json:"removed,omitempty"` // the requester is not in the map at Epoch
	// AutoRemoves accompanies Removed if the leader has --auto-remove-after; see Plane.ShouldRejoin.
	AutoRemoves bool `json:"auto_removes,omitempty"`

	// Age is how long before the request the leader last confirmed its quorum, or 0. It shortens the lease.
	Age time.Duration `json:"age,omitempty"`
	// RenewOnHeartbeat asks the node to send its next request when a heartbeat arrives; see renewIfDue.
	RenewOnHeartbeat bool `json:"on_beat,omitempty"`

	Wall int64 `json:"wall,omitempty"` // the leader's clock in Unix µs; 0 from older leaders. See clockoffset.go.

	// Next is the suggested delay until the next renewal, or 0 for no preference; see renewalSchedule.
	Next time.Duration `json:"next,omitempty"`

	// DuplicateAddr is the bus address of another process with the requester's ID. LaterIncarnation is a newer
	// incarnation of the requester that has exited. See handleFatalReply.
	DuplicateAddr    string `json:"twin,omitempty"`
	LaterIncarnation uint64 `json:"later,omitempty"`

	WantOffer bool `json:"want_offer,omitempty"` // the next request should carry JournalReport.Offer, which is large

	Diverged bool `json:"foreign,omitempty"` // the requester's log has diverged; see backup.go
}

// leaseEpoch returns the lowest map epoch with which the lease is valid.
func (r *leaseReply) leaseEpoch() uint64 { return cmp.Or(r.ExtendsAt, r.Epoch) }

// leaseClient renews this node's lease with the leader, and applies the map and the view that come with each reply.
type leaseClient struct {
	plane *Plane

	// Each of these channels has capacity 1, and wakes run.
	kick           chan struct{} // renew soon: there is something to report
	handoffReplied chan struct{} // renew now: this node has released or refused handoffs
	heartbeat      chan struct{} // renew now: a renewal is due, and a heartbeat has woken the process
	mapChanged     chan struct{}

	cancelRequest    atomic.Pointer[context.CancelFunc] // aborts the request in flight
	requestedAt      atomic.Int64                       // Mono time of the last request
	renewOnHeartbeat atomic.Bool                        // the leader wants renewals timed to its heartbeats
	restoring        atomic.Bool                        // this process has reported a journal to offer
	jumps            atomic.Uint64                      // counts jumps of the clock; see watchClock

	// Only the run goroutine uses the fields below.
	requestNumber uint64
	mustConfirm   uint64        // number of the catalogue snapshot that the last granted lease required
	nextRenewal   time.Duration // the leader's suggested delay until the next renewal, or 0
	needMap       bool          // Raft has not delivered the map, so the next request asks for it
	wantOffer     bool          // leaseReply.WantOffer of the last request
	restoreHeard  bool          // the leader has all that this restoring node has to say
	lastWarning   time.Duration // Mono time of the last warning about a refused lease
	lastReply     struct {
		number, by uint64 // the last request that was answered, and the term of the leader that answered it
		newest     uint64 // the highest term in any reply
	}
	silentLeader     rpc.LeaderHint // the last request has timed out there
	clockOffset      clockOffset
	connectivity     connectivity
	selfRedirects    selfRedirects
	replicasMismatch replicasMismatch
}

func (lc *leaseClient) init(n *Plane) {
	lc.plane, lc.needMap = n, true
	for _, c := range []*chan struct{}{&lc.kick, &lc.handoffReplied, &lc.heartbeat, &lc.mapChanged} {
		*c = make(chan struct{}, 1)
	}
}

// reset clears the state of the node's previous cluster. The run goroutine must be stopped.
func (lc *leaseClient) reset() {
	lc.needMap, lc.selfRedirects = true, selfRedirects{}
	lc.lastReply.number, lc.lastReply.by, lc.lastReply.newest = 0, 0, 0
}

// run renews the lease every RenewInterval, and immediately when there is something to report.
func (lc *leaseClient) run(ctx context.Context) {
	every := controller.RenewInterval(lc.plane.cfg.NodeTimeout)
	if lc.connectivity.leaseEnd == 0 {
		lc.connectivity.leaseEnd = Mono()
	}
	timer := clock.NewAlarm(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-lc.heartbeat:
		case <-lc.handoffReplied:
		case <-lc.kick:
			select {
			case <-ctx.Done():
				return
			case <-lc.handoffReplied:
			case <-time.After(renewBatchDelay):
			}
		}
		ok := lc.renew(ctx)
		if lc.plane.isRemoved() || lc.plane.Err() != nil {
			return
		}
		switch {
		case lc.restoreHeard:
			timer.Reset(every / 2) // loading may take long, and publish signals the new incarnation
		case !ok:
			timer.Reset(min(every, renewRetry))
		case lc.renewOnHeartbeat.Load():
			timer.Reset(every + every/heartbeatGraceDivisor) // renew even if no heartbeat arrives
		default:
			timer.Reset(lc.renewDelay(every))
		}
	}
}

// renewIfDue triggers a renewal that is nearly due. It runs on each heartbeat, when the process is awake anyway.
func (lc *leaseClient) renewIfDue() {
	if lc.renewOnHeartbeat.Load() && Mono()-time.Duration(lc.requestedAt.Load()) >= controller.RenewInterval(lc.plane.cfg.NodeTimeout)*3/4 {
		signal(lc.heartbeat)
	}
}

// renewDelay returns the delay that the leader suggested, capped at every.
func (lc *leaseClient) renewDelay(every time.Duration) time.Duration {
	if lc.nextRenewal > 0 && lc.nextRenewal < every {
		return lc.nextRenewal
	}
	return every
}

// renew sends one lease request and reports whether the node got a new lease, and the leader its report.
func (lc *leaseClient) renew(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, lc.plane.cfg.NodeTimeout/2)
	defer cancel()
	lc.cancelRequest.Store(&cancel)
	withOffer := lc.wantOffer
	lc.wantOffer, lc.restoreHeard = false, false
	if lc.plane.catalog.awaitConfirmed(ctx, lc.mustConfirm) != nil {
		return false // a node that cannot use a lease stays silent, so that the leader replaces it
	}
	lc.requestNumber++
	view := lc.plane.View()
	term := view.Term
	req := leaseRequest{
		Node: lc.plane.cfg.Self, Timeout: lc.plane.cfg.NodeTimeout, Report: lc.report(), Number: lc.requestNumber, Term: term, NeedMap: lc.needMap,
		Answered: lc.lastReply.number, AnsweredBy: lc.lastReply.by, Level: feature.Current, SupportsAge: true, Keys: lc.plane.keyManager.keyReport(),
	}
	if req.Report.Journal.State.Restoring() {
		lc.restoring.Store(true)
	}
	if !withOffer {
		req.Report.Journal.Offer = nil
	}
	if term == lc.lastReply.by {
		req.ViewNumber, req.SupportsDelta = view.Number, true
	}
	asked, jumps := Mono(), lc.jumps.Load()
	lc.requestedAt.Store(int64(asked))
	if lc.plane.LeaseUntil() < asked+controller.LeaseDuration(lc.plane.cfg.NodeTimeout)/2 {
		req.TermStart = lastTermStart(lc.plane.cons.Load().disk)
	}
	sent := lc.plane.wallMicros()
	reply, err := lc.requestLease(ctx, req)
	if err != nil {
		lc.logFailure(err)
		lc.markDisconnected(err)
		return false
	}
	if lc.handleFatalReply(reply) {
		return false
	}
	if reply.Age < 0 || reply.Age > 0 && reply.Term < lc.lastReply.newest {
		return false // a newer leader has already replied, so this quorum is stale; see reportAcked
	}
	lc.lastReply.number, lc.lastReply.by, lc.lastReply.newest = lc.requestNumber, reply.Term, max(reply.Term, lc.lastReply.newest)
	lc.clockOffset.record(sent, lc.plane.wallMicros(), &reply)
	lc.nextRenewal = reply.Next
	lc.renewOnHeartbeat.Store(reply.RenewOnHeartbeat)
	reply.completeView(view)
	if lc.wantOffer = reply.WantOffer; reply.View != nil && !reply.Granted && req.Report.Journal.State.Restoring() {
		lc.restoreHeard = !reply.WantOffer
		lc.markQuorum(asked + controller.LeaseDuration(lc.plane.cfg.NodeTimeout))
	}
	if !reply.Granted && reply.Term != req.AnsweredBy {
		signal(lc.kick) // a leader grants nothing until a request echoes its term; see leadership.receivesReplies
	}
	if reply.View != nil && reply.View.Term != term && len(req.Report.Synced) > 0 {
		signal(lc.kick) // the new leader ignored Report.Synced, so send it again
	}
	// An extension is no reason not to wait for the map: it usually comes at once, and the report needs it.
	lc.needMap = reply.Granted && len(reply.Map) == 0 && !lc.catchUp(ctx, reply.Epoch) && lc.plane.Map().Epoch < reply.leaseEpoch()
	if lc.needMap || !lc.applyReply(ctx, asked-reply.Age, jumps, reply) {
		return false
	}
	if reply.View != nil {
		lc.plane.keyManager.recordLeaderKeys(reply.Keys, reply.View.Leader)
	}
	lc.replicasMismatch.check(lc.plane)
	if lc.plane.Map().Epoch < reply.Epoch {
		return false // the lease was only extended, so the report must be repeated
	}
	lc.reportAcked(req.Report)
	return true
}

// reportAcked tells the server that the leader has accepted r. The server may then stop waiting for a replica, so no
// later decision may mark that replica in sync because of an older report. None can:
//   - The granting leader recorded r first, and now ignores older reports. Any decision based on them raised the lease
//     floor under the same lock, so it is either in this node's map or has failed for good.
//   - An earlier leader's proposals were committed or overwritten before the granting leader's initial barrier. It can
//     commit no more, because a quorum has followed the granting leader since the request.
//   - A later leader accepts Report.Synced only from requests that name its term, which a node learns from its first
//     reply. That reply came after r was sent, or the granting leader would have had no quorum. If the quorum predates
//     the request (leaseReply.Age), renew checks that no later leader has replied.
//
// Reports from an earlier process of this node are ignored, because the map has a different incarnation.
func (lc *leaseClient) reportAcked(r Report) {
	if lc.plane.cfg.OnReportAcked != nil {
		lc.plane.cfg.OnReportAcked(r)
	}
}

// isRefusal reports whether the leader rejected this node, as opposed to being unreachable or lacking a quorum.
func isRefusal(err error) bool {
	var remote *rpc.RemoteError
	return errors.As(err, &remote) && remote.Text != errNoQuorum.Error()
}

// logFailure logs a failed renewal. Refusals are rate-limited warnings. Other errors come from elections and node
// failures, which are reported elsewhere.
func (lc *leaseClient) logFailure(err error) {
	if now := Mono(); isRefusal(err) && now-lc.lastWarning > refusalLogInterval {
		lc.lastWarning = now
		lc.plane.log.Warn("the leader refuses to grant a lease", "err", err)
		return
	}
	lc.plane.log.Debug("could not renew the lease", "err", err)
}

// catchUp waits briefly for Raft to deliver the map at epoch, and reports whether it arrived. That is almost as fast as
// fetching the full map from the leader, and far cheaper.
func (lc *leaseClient) catchUp(ctx context.Context, epoch uint64) bool {
	if lc.plane.Map().Epoch >= epoch {
		return true
	}
	late := time.NewTimer(lc.plane.cfg.NodeTimeout / mapWaitDivisor)
	defer late.Stop()
	for lc.plane.Map().Epoch < epoch {
		select {
		case <-ctx.Done():
			return false
		case <-late.C:
			return false
		case <-lc.mapChanged:
		}
	}
	return true
}

// applyReply installs a reply's map, view and lease, and reports whether the lease, counted from asked, is usable.
func (lc *leaseClient) applyReply(ctx context.Context, asked time.Duration, jumps uint64, reply leaseReply) bool {
	if len(reply.Map) > 0 {
		m, err := ring.UnmarshalMap(reply.Map)
		if err != nil || m.ClusterID != lc.plane.dir.ClusterID() {
			lc.plane.log.Error("the leader sent an invalid cluster map", "err", err)
			return false
		}
		if lc.needMap = !lc.plane.catalog.attach(m, &reply); lc.needMap {
			return false
		}
		lc.plane.publish(m)
	}
	if reply.View != nil {
		lc.warnSoleVoter(reply.View)
	}
	if reply.View != nil && !reply.SameView {
		controller.InheritSentinels(reply.View, lc.plane.View())
		lc.plane.view.Store(reply.View)
		level := lc.plane.Level()
		if lc.plane.levels.applyView(reply.View, reply.View.Leader == lc.plane.Self()) || lc.plane.shards.changed(lc.plane, reply.View) {
			signal(lc.plane.peers.stale)
		}
		if lc.plane.Level() != level {
			lc.plane.catalog.levelChanged()
		}
	}
	if reply.Removed && lc.plane.markRemoved(reply.Epoch, reply.AutoRemoves && lc.wasAway()) {
		return false
	}
	if !reply.Granted || lc.plane.Map().Epoch < reply.leaseEpoch() {
		return false
	}
	lc.mustConfirm = lc.plane.catalog.markCurrent()
	if lc.plane.catalog.awaitConfirmed(ctx, lc.mustConfirm) != nil || lc.plane.Map().IndexOf(lc.plane.Self()) == ring.None || lc.plane.ctx.Err() != nil {
		return false
	}
	lc.plane.leaseUntil.Store(int64(asked + controller.LeaseDuration(lc.plane.cfg.NodeTimeout)))
	if lc.jumps.Load() != jumps || lc.plane.Err() != nil || lc.plane.isRemoved() {
		lc.plane.leaseUntil.Store(0)
		return false
	}
	lc.markConnected(asked + controller.LeaseDuration(lc.plane.cfg.NodeTimeout))
	lc.plane.readyOnce.Do(func() { close(lc.plane.ready) })
	return true
}

// report returns the server's report with the control plane's fields filled in.
func (lc *leaseClient) report() Report {
	// Read the epoch first, so that the server's report holds for a map at least that new.
	lc.plane.pub.Lock()
	epoch := lc.plane.cur.Load().Epoch
	var released, refused SlotSet
	for slot, free := range lc.plane.pub.marks {
		if free {
			released.Add(slot)
		} else {
			refused.Add(slot)
		}
	}
	lc.plane.pub.Unlock()
	r := lc.plane.cfg.Report()
	r.Epoch, r.Released, r.Refused = epoch, released, refused
	if r.ShardPortAssumed && !lc.plane.dir.AdvertisesShardPorts() {
		r.ShardPort = 0
	}
	r.Disk, r.Journal.JournalStatus = lc.plane.diskProblem(), controller.ClipJournalStatus(r.Journal.JournalStatus)
	r.SlowDisk = lc.plane.cons.Load().disk.isSlow()
	r.Replicas, r.Settings, r.NodeFlags = &lc.plane.cfg.Replicas, lc.plane.cfg.Settings, lc.plane.cfg.NodeFlags
	r.Leaving = r.Leaving || lc.plane.departures.leaving.Load()
	r.MayExit = lc.plane.departures.mayExit.Load()
	r.Demoted = lc.plane.demoted.Load()
	r.Links, r.ClockOffset = lc.plane.links.report(r.Suspects), lc.clockOffset.reported()
	if r.CopiesEpoch == 0 {
		r.CopiesEpoch = epoch
	}
	return r
}

// diskProblem describes any problem with writing the data directory, or returns "".
func (pl *Plane) diskProblem() string {
	if s := pl.cons.Load().disk.problem(); s != "" {
		return s
	}
	return pl.dir.problem()
}

// requestLease calls the presumed leader. If that is unreachable, it tries a random peer and follows its redirect.
// A call to a silent address takes all the time, so the next request of a node without a lease begins with the peer.
func (lc *leaseClient) requestLease(ctx context.Context, req leaseRequest) (reply leaseReply, err error) {
	leader := lc.plane.leader()
	bypass := leader == lc.silentLeader && leader.ID != lc.plane.Self() && lc.plane.LeaseUntil() <= Mono()
	lc.silentLeader, err = rpc.LeaderHint{}, ErrNoLeader
	if !bypass {
		reply, err = CallLeader[leaseReply](ctx, lc.plane, "lease", req)
	}
	if deadline, _ := ctx.Deadline(); err != nil && !time.Now().Before(deadline) {
		lc.silentLeader = leader
		return reply, err
	}
	var remote *rpc.RemoteError
	if err == nil || errors.As(err, &remote) || ctx.Err() != nil {
		return reply, err
	}
	peers := lc.plane.peers.peerAddrs()
	if len(peers) == 0 {
		return reply, err
	}
	addr := peers[rand.IntN(len(peers))]
	var not *rpc.NotLeaderError
	err = lc.plane.calls.Call(ctx, addr, "", "lease", req, &reply)
	switch {
	case err == nil:
		return reply, nil
	case errors.As(err, &not) && not.Leader.ID == lc.plane.Self():
		return reply, lc.onSelfRedirect(ctx, not.Leader)
	case errors.As(err, &not) && not.Leader.ID != "":
		lc.plane.hint.Store(&not.Leader)
		err = lc.plane.calls.Call(ctx, not.Leader.Bus, not.Leader.ID, "lease", req, &reply)
	}
	return reply, err
}

func (pl *Plane) handleLease(ctx context.Context, from bus.Peer, req leaseRequest) (leaseReply, error) {
	l := pl.lead.Load()
	if l == nil {
		return leaseReply{}, pl.notLeader()
	}
	if from.NodeID != string(req.Node.ID) {
		return leaseReply{}, errors.New("a node cannot request a lease for another node")
	}
	if err := errors.Join(req.Node.Validate(), pl.checkCanReadMap(req.Level), controller.ValidateReport(&req.Report)); err != nil {
		return leaseReply{}, err
	}
	if err := pl.checkTimeout(req.Node.ID, req.Timeout, req.Level); err != nil {
		return leaseReply{}, err
	}
	reply, err := l.lease(ctx, req)
	reply.Wall = pl.wallMicros()
	return reply, err
}
