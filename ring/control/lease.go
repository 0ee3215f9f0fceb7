package control

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

const (
	// askGather is how long a request that an event asked for waits for more events of its kind: copies become complete one by one, hundreds in a row.
	askGather = 2 * time.Millisecond
	// askRetry is the wait after a request that was answered but not granted: an election, or a map on its way.
	askRetry = 20 * time.Millisecond
	// mapLateAfter is how many times in one NodeTimeout Raft could bring a map that it is waited for; else the leader is asked for it.
	mapLateAfter = 20
	// beatLate is the part of the time between two requests by which the heartbeat may be late that the next one waits for.
	beatLate = 4
	// complainEvery is the least time between two warnings that the leader gives no lease.
	complainEvery = 5 * time.Second
)

// leaseRequest is a node's request for a lease, and its report.
type leaseRequest struct {
	Node    ring.Node     `json:"node"`
	Timeout time.Duration `json:"timeout"` // the asker's NodeTimeout
	Report  Report        `json:"report"`

	// Number grows with each request of a process, so that one that was long on its way is known to be overtaken; Term is Raft's, of the
	// last leader that has answered. See Node.heardBy.
	Number uint64 `json:"number"`
	Term   uint64 `json:"term"`
	// Answered is the number of the last request that the node has had an answer to, AnsweredBy the term of the leader who gave it: see leadership.hears.
	Answered   uint64 `json:"answered,omitempty"`
	AnsweredBy uint64 `json:"answered_by,omitempty"`

	Viewed uint64 `json:"viewed,omitempty"` // View.Number of what the node has heard last from the leader of the term AnsweredBy

	NeedMap bool `json:"need_map,omitempty"` // the answer is to have the leader's map, where that is newer
	Level   int  `json:"level,omitempty"`    // the protocol level that the node speaks; 0 = it knows of none
	Ages    bool `json:"ages,omitempty"`     // the node knows leaseReply.Age

	Keys *keyReport `json:"keys,omitempty"`

	Began *beginning `json:"began,omitempty"` // from who has had no answer for a while: see backup.go
}

// leaseReply answers it.
type leaseReply struct {
	Granted bool   `json:"granted"`
	Term    uint64 `json:"term"`          // the leader's, for the next request's AnsweredBy
	Epoch   uint64 `json:"epoch"`         // the lease may be used only with a map at least as new
	Map     []byte `json:"map,omitempty"` // the leader's, where the asker's is older and it asks for it
	View    *View  `json:"view,omitempty"`
	// SameView says that the leader has nothing to add to the view that the node named in its request.
	SameView bool `json:"same_view,omitempty"`

	Keys    *keyWord `json:"keys,omitempty"`
	Removed bool     `json:"removed,omitempty"` // the asker is not in the leader's map, which is of Epoch

	// Age is how long before the request a quorum is known to have followed the leader; 0 = it did so after that. A lease is so much shorter.
	Age time.Duration `json:"age,omitempty"`
	// OnBeat says that the next request should leave when a heartbeat of the leader comes: see askAlong.
	OnBeat bool `json:"on_beat,omitempty"`

	// Next is in how long the node should ask again, if it has nothing to say before: see meeting. 0 = the leader does not care.
	Next time.Duration `json:"next,omitempty"`

	// Twin is where another process lives that is this node already; Later is the incarnation of a later start that is gone: see outlived.
	Twin  string `json:"twin,omitempty"`
	Later uint64 `json:"later,omitempty"`

	Foreign bool `json:"foreign,omitempty"` // the asker's log has a term of another leader than the cluster's: see backup.go
}

// leaseClient renews this node's lease with the leader, and applies the map and the view that come with each reply.
type leaseClient struct {
	n *Plane

	// Each of these channels has capacity 1, and wakes keepLease.
	kick     chan struct{} // renew soon: there is something to report
	answered chan struct{} // renew now: this node has answered handoffs
	beat     chan struct{} // renew now: a renewal is due, and a heartbeat has woken the process
	fresh    chan struct{} // the map has changed

	askCancel atomic.Pointer[context.CancelFunc] // aborts the request in flight
	askedAt   atomic.Int64                       // Mono at the last request
	onBeat    atomic.Bool                        // see leaseReply.OnBeat
	jumps     atomic.Uint64                      // counts jumps of the clock; see watchClock

	// Only the goroutine of keepLease uses the fields below.
	asked      uint64        // number of the last request
	askNext    time.Duration // see leaseReply.Next
	needMap    bool          // Raft has not delivered the map, so the next request asks for it
	complained time.Duration // Mono at the last warning about a refused lease
	lastAnswer struct {
		number, by uint64 // the last request that was answered, and the term of the leader that answered it
		newest     uint64 // the highest term in any reply
	}
	contact       contact
	mistaken      mistaken
	otherReplicas otherReplicas
}

func (lc *leaseClient) init(n *Plane) {
	lc.n, lc.needMap = n, true
	for _, c := range []*chan struct{}{&lc.kick, &lc.answered, &lc.beat, &lc.fresh} {
		*c = make(chan struct{}, 1)
	}
}

// reset forgets the state that belongs to the node's previous cluster. keepLease must not be running.
func (lc *leaseClient) reset() {
	lc.needMap, lc.mistaken = true, mistaken{}
	lc.lastAnswer.number, lc.lastAnswer.by, lc.lastAnswer.newest = 0, 0, 0
}

// keepLease asks the leader for a lease every quarter of NodeTimeout, and at once when there is something to say.
func (lc *leaseClient) keepLease(ctx context.Context) {
	every := leaseEvery(lc.n.cfg.NodeTimeout)
	if lc.contact.until == 0 {
		lc.contact.until = Mono()
	}
	timer := clock.NewAlarm(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-lc.beat:
		case <-lc.answered:
		case <-lc.kick:
			select {
			case <-ctx.Done():
				return
			case <-lc.answered:
			case <-time.After(askGather):
			}
		}
		ok := lc.ask(ctx)
		if lc.n.isRemoved() || lc.n.Err() != nil {
			return
		}
		switch {
		case !ok:
			timer.Reset(min(every, askRetry))
		case lc.onBeat.Load():
			timer.Reset(every + every/beatLate) // it may hear no heartbeats, and reach the leader all the same
		default:
			timer.Reset(lc.askIn(every))
		}
	}
}

// askAlong has the node ask for its next lease, if that is due. It is called when a heartbeat of the leader has come, because the process is awake then. Where none
// comes, keepLease asks a little later.
func (lc *leaseClient) askAlong() {
	if lc.onBeat.Load() && Mono()-time.Duration(lc.askedAt.Load()) >= leaseEvery(lc.n.cfg.NodeTimeout)*3/4 {
		signal(lc.beat)
	}
}

// askIn is in how long the next request is due: when the leader wants it, which is never later than every.
func (lc *leaseClient) askIn(every time.Duration) time.Duration {
	if lc.askNext > 0 && lc.askNext < every {
		return lc.askNext
	}
	return every
}

// ask asks once; true when the node now has a new lease.
func (lc *leaseClient) ask(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, lc.n.cfg.NodeTimeout/2)
	defer cancel()
	lc.askCancel.Store(&cancel)
	lc.asked++
	view := lc.n.View()
	term := view.Term
	req := leaseRequest{
		Node: lc.n.cfg.Self, Timeout: lc.n.cfg.NodeTimeout, Report: lc.report(), Number: lc.asked, Term: term, NeedMap: lc.needMap,
		Answered: lc.lastAnswer.number, AnsweredBy: lc.lastAnswer.by, Level: feature.Current, Ages: true, Keys: lc.n.keeper.keyReport(),
	}
	if view.Since == 0 && term == lc.lastAnswer.by {
		req.Viewed = view.Number
	}
	asked, jumps := Mono(), lc.jumps.Load()
	lc.askedAt.Store(int64(asked))
	if lc.n.LeaseUntil() < asked+leaseFor(lc.n.cfg.NodeTimeout)/2 {
		req.Began = lastBeginning(lc.n.cons.Load().disk)
	}
	reply, err := lc.askLeader(ctx, req)
	if err != nil {
		lc.complain(err)
		lc.outOfTouch(err)
		return false
	}
	if lc.outlived(reply) {
		return false
	}
	if reply.Age < 0 || reply.Age > 0 && reply.Term < lc.lastAnswer.newest {
		return false // its quorum may follow another leader by now, who has answered this node already: see heardBy
	}
	lc.lastAnswer.number, lc.lastAnswer.by, lc.lastAnswer.newest = lc.asked, reply.Term, max(reply.Term, lc.lastAnswer.newest)
	lc.askNext = reply.Next
	lc.onBeat.Store(reply.OnBeat)
	if reply.SameView {
		reply.View = view
	}
	if reply.View != nil && reply.View.Term != term && len(req.Report.Synced) > 0 {
		signal(lc.kick) // another leader than the report was for: what it claims did not count
	}
	if lc.needMap = reply.Granted && len(reply.Map) == 0 && !lc.catchUp(ctx, reply.Epoch); lc.needMap {
		return false
	}
	if !lc.take(asked-reply.Age, jumps, reply) {
		return false
	}
	if reply.View != nil {
		lc.n.keeper.learnKeys(reply.Keys, reply.View.Leader)
	}
	lc.otherReplicas.look(lc.n)
	lc.heardBy(req.Report)
	return true
}

// heardBy tells the server that the leader has heard a report. The server needs this before it stops waiting for a
// replica: after that, no decision may come that puts the replica in sync because of an older report. None does:
//
//   - The leader that granted had noted this report before it did, and ignores those with lower numbers from then on. A decision by an
//     older one it had made before; the epoch that the decision's batch was to make has been the floor of leases since, under the same
//     lock, so the map here has that batch, or the batch has failed for good, or it was there before.
//   - A leader before it had its batches committed or overwritten when this one began, which the barrier at its beginning tells; they
//     are in every map that this one answers with. It can't propose any more: a quorum has followed the granter since the request.
//   - A leader after it has none of the older reports that count: claims count only in requests that name its own term, which a node
//     learns from its first answer. That answer came after this report had been sent, or a quorum would not have followed the granter.
//     Where the quorum followed the granter before that (leaseReply.Age), ask sees to it that no later leader had answered.
//
// The claims of an earlier process of this node do not count either: it is not the one that the map speaks of.
func (lc *leaseClient) heardBy(r Report) {
	if lc.n.cfg.Heard != nil {
		lc.n.cfg.Heard(r)
	}
}

// objection reports whether err is what the leader said against this node. A leader that has no quorum says nothing against
// anybody.
func objection(err error) bool {
	var remote *rpc.RemoteError
	return errors.As(err, &remote) && remote.Text != errNoQuorum.Error()
}

// complain logs why a request failed. What the leader said against it is a warning, but not at every try. All else is due
// to elections and nodes that are down, which others report.
func (lc *leaseClient) complain(err error) {
	if now := Mono(); objection(err) && now-lc.complained > complainEvery {
		lc.complained = now
		lc.n.log.Warn("the leader gives no lease", "err", err)
		return
	}
	lc.n.log.Debug("asking for a lease", "err", err)
}

// catchUp waits until the map is of an epoch at least; false when that takes too long. Raft brings maps nearly as soon as a leader answers by them, and at
// a fraction of the cost of sending them whole.
func (lc *leaseClient) catchUp(ctx context.Context, epoch uint64) bool {
	if lc.n.Map().Epoch >= epoch {
		return true
	}
	late := time.NewTimer(lc.n.cfg.NodeTimeout / mapLateAfter)
	defer late.Stop()
	for lc.n.Map().Epoch < epoch {
		select {
		case <-ctx.Done():
			return false
		case <-late.C:
			return false
		case <-lc.fresh:
		}
	}
	return true
}

// take uses the leader's answer. The lease counts from asked on.
func (lc *leaseClient) take(asked time.Duration, jumps uint64, reply leaseReply) bool {
	if len(reply.Map) > 0 {
		m, err := ring.UnmarshalMap(reply.Map)
		if err != nil || m.ClusterID != lc.n.dir.ClusterID() {
			lc.n.log.Error("the leader sent a map that cannot be used", "err", err)
			return false
		}
		lc.n.publish(m)
	}
	if reply.View != nil {
		lc.tellNeeded(reply.View)
	}
	if reply.View != nil && !reply.SameView {
		lc.n.view.Store(reply.View)
		if lc.n.levels.learn(reply.View, reply.View.Leader == lc.n.Self()) || lc.n.shards.news(lc.n, reply.View) {
			signal(lc.n.peers.stale)
		}
	}
	m := lc.n.Map()
	if reply.Removed && lc.n.leave(reply.Epoch) {
		return false
	}
	if !reply.Granted || m.Epoch < reply.Epoch || m.IndexOf(lc.n.Self()) == ring.None || lc.n.ctx.Err() != nil {
		return false
	}
	lc.n.leaseUntil.Store(int64(asked + leaseFor(lc.n.cfg.NodeTimeout)))
	if lc.jumps.Load() != jumps || lc.n.Err() != nil || lc.n.isRemoved() {
		lc.n.leaseUntil.Store(0)
		return false
	}
	lc.inTouch(asked + leaseFor(lc.n.cfg.NodeTimeout))
	lc.n.readyOnce.Do(func() { close(lc.n.ready) })
	return true
}

// report is the server's report with what the control plane knows.
func (lc *leaseClient) report() Report {
	// The epoch is read before the server looks at its slots: what it reports holds for a map at least as new.
	lc.n.pub.Lock()
	epoch := lc.n.cur.Load().Epoch
	var released, refused SlotSet
	for slot, free := range lc.n.pub.marks {
		if free {
			released.Add(slot)
		} else {
			refused.Add(slot)
		}
	}
	lc.n.pub.Unlock()
	r := lc.n.cfg.Report()
	r.Epoch, r.Released, r.Refused = epoch, released, refused
	if r.ShardPortAssumed && !lc.n.dir.NamesShardPorts() {
		r.ShardPort = 0
	}
	r.Disk = lc.n.diskTrouble()
	r.Replicas, r.Settings, r.NodeFlags = &lc.n.cfg.Replicas, lc.n.cfg.Settings, lc.n.cfg.NodeFlags
	r.Leaving = r.Leaving || lc.n.farewells.leaving.Load()
	r.MayEnd = lc.n.farewells.mayEnd.Load()
	r.Relieved = lc.n.relieved.Load()
	if r.CopiesEpoch == 0 {
		r.CopiesEpoch = epoch
	}
	return r
}

// diskTrouble is what is wrong with the disk of the data directory; "" = nothing.
func (n *Plane) diskTrouble() string {
	if s := n.cons.Load().disk.trouble(); s != "" {
		return s
	}
	return n.dir.trouble()
}

// askLeader asks the node that this one takes for the leader. If that fails, it asks others, which may know better.
func (lc *leaseClient) askLeader(ctx context.Context, req leaseRequest) (leaseReply, error) {
	reply, err := CallLeader[leaseReply](ctx, lc.n, "lease", req)
	var remote *rpc.RemoteError
	if err == nil || errors.As(err, &remote) || ctx.Err() != nil {
		return reply, err
	}
	peers := lc.n.peers.peerAddrs()
	if len(peers) == 0 {
		return reply, err
	}
	addr := peers[rand.IntN(len(peers))]
	var not *rpc.NotLeaderError
	err = lc.n.calls.Call(ctx, addr, "", "lease", req, &reply)
	switch {
	case err == nil:
		return reply, nil
	case errors.As(err, &not) && not.Leader.ID == lc.n.Self():
		return reply, lc.mistook(ctx, not.Leader)
	case errors.As(err, &not) && not.Leader.ID != "":
		lc.n.hint.Store(&not.Leader)
		err = lc.n.calls.Call(ctx, not.Leader.Bus, not.Leader.ID, "lease", req, &reply)
	}
	return reply, err
}

// handleLease answers a request for a lease on the leader.
func (n *Plane) handleLease(ctx context.Context, from bus.Peer, req leaseRequest) (leaseReply, error) {
	l := n.lead.Load()
	if l == nil {
		return leaseReply{}, n.notLeader()
	}
	if from.NodeID != string(req.Node.ID) {
		return leaseReply{}, errors.New("control: a node asks for a lease for another")
	}
	if err := errors.Join(req.Node.Validate(), n.sameTimeout(req.Timeout), n.reads(req.Level), req.Report.validate()); err != nil {
		return leaseReply{}, err
	}
	return l.lease(ctx, req)
}

// sameTimeout refuses a node with another NodeTimeout: its lease might outlast what this leader waits for.
func (n *Plane) sameTimeout(theirs time.Duration) error {
	if theirs != n.cfg.NodeTimeout {
		return fmt.Errorf("control: the node timeout must be the same on all nodes: %v there, %v on the leader", theirs, n.cfg.NodeTimeout)
	}
	return nil
}
