package control

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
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

// keepLease asks the leader for a lease every quarter of NodeTimeout, and at once when there is something to say.
func (n *Plane) keepLease(ctx context.Context) {
	every := leaseEvery(n.cfg.NodeTimeout)
	if n.contact.until == 0 {
		n.contact.until = Mono()
	}
	timer := clock.NewAlarm(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-n.beat:
		case <-n.answered:
		case <-n.kick:
			select {
			case <-ctx.Done():
				return
			case <-n.answered:
			case <-time.After(askGather):
			}
		}
		ok := n.ask(ctx)
		if n.isRemoved() || n.Err() != nil {
			return
		}
		switch {
		case !ok:
			timer.Reset(min(every, askRetry))
		case n.onBeat.Load():
			timer.Reset(every + every/beatLate) // it may hear no heartbeats, and reach the leader all the same
		default:
			timer.Reset(n.askIn(every))
		}
	}
}

// askAlong has the node ask for its next lease, if that is due. It is called when a heartbeat of the leader has come, because the process is awake then. Where none
// comes, keepLease asks a little later.
func (n *Plane) askAlong() {
	if n.onBeat.Load() && Mono()-time.Duration(n.askedAt.Load()) >= leaseEvery(n.cfg.NodeTimeout)*3/4 {
		signal(n.beat)
	}
}

// askIn is in how long the next request is due: when the leader wants it, which is never later than every.
func (n *Plane) askIn(every time.Duration) time.Duration {
	if n.askNext > 0 && n.askNext < every {
		return n.askNext
	}
	return every
}

// ask asks once; true when the node now has a new lease.
func (n *Plane) ask(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, n.cfg.NodeTimeout/2)
	defer cancel()
	n.askCancel.Store(&cancel)
	n.asked++
	view := n.View()
	term := view.Term
	req := leaseRequest{
		Node: n.cfg.Self, Timeout: n.cfg.NodeTimeout, Report: n.report(), Number: n.asked, Term: term, NeedMap: n.needMap,
		Answered: n.lastAnswer.number, AnsweredBy: n.lastAnswer.by, Level: feature.Current, Ages: true, Keys: n.keyReport(),
	}
	if view.Since == 0 && term == n.lastAnswer.by {
		req.Viewed = view.Number
	}
	asked, jumps := Mono(), n.jumps.Load()
	n.askedAt.Store(int64(asked))
	if n.LeaseUntil() < asked+leaseFor(n.cfg.NodeTimeout)/2 {
		req.Began = lastBeginning(n.cons.Load().disk)
	}
	reply, err := n.askLeader(ctx, req)
	if err != nil {
		n.complain(err)
		n.outOfTouch(err)
		return false
	}
	if n.outlived(reply) {
		return false
	}
	if reply.Age < 0 || reply.Age > 0 && reply.Term < n.lastAnswer.newest {
		return false // its quorum may follow another leader by now, who has answered this node already: see heardBy
	}
	n.lastAnswer.number, n.lastAnswer.by, n.lastAnswer.newest = n.asked, reply.Term, max(reply.Term, n.lastAnswer.newest)
	n.askNext = reply.Next
	n.onBeat.Store(reply.OnBeat)
	if reply.SameView {
		reply.View = view
	}
	if reply.View != nil && reply.View.Term != term && len(req.Report.Synced) > 0 {
		signal(n.kick) // another leader than the report was for: what it claims did not count
	}
	if n.needMap = reply.Granted && len(reply.Map) == 0 && !n.catchUp(ctx, reply.Epoch); n.needMap {
		return false
	}
	if !n.take(asked-reply.Age, jumps, reply) {
		return false
	}
	if reply.View != nil {
		n.learnKeys(reply.Keys, reply.View.Leader)
	}
	n.otherReplicas.look(n)
	n.heardBy(req.Report)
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
func (n *Plane) heardBy(r Report) {
	if n.cfg.Heard != nil {
		n.cfg.Heard(r)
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
func (n *Plane) complain(err error) {
	if now := Mono(); objection(err) && now-n.complained > complainEvery {
		n.complained = now
		n.log.Warn("the leader gives no lease", "err", err)
		return
	}
	n.log.Debug("asking for a lease", "err", err)
}

// catchUp waits until the map is of an epoch at least; false when that takes too long. Raft brings maps nearly as soon as a leader answers by them, and at
// a fraction of the cost of sending them whole.
func (n *Plane) catchUp(ctx context.Context, epoch uint64) bool {
	if n.Map().Epoch >= epoch {
		return true
	}
	late := time.NewTimer(n.cfg.NodeTimeout / mapLateAfter)
	defer late.Stop()
	for n.Map().Epoch < epoch {
		select {
		case <-ctx.Done():
			return false
		case <-late.C:
			return false
		case <-n.fresh:
		}
	}
	return true
}

// take uses the leader's answer. The lease counts from asked on.
func (n *Plane) take(asked time.Duration, jumps uint64, reply leaseReply) bool {
	if len(reply.Map) > 0 {
		m, err := ring.UnmarshalMap(reply.Map)
		if err != nil || m.ClusterID != n.dir.ClusterID() {
			n.log.Error("the leader sent a map that cannot be used", "err", err)
			return false
		}
		n.publish(m)
	}
	if reply.View != nil {
		n.tellNeeded(reply.View)
	}
	if reply.View != nil && !reply.SameView {
		n.view.Store(reply.View)
		if n.levels.learn(reply.View, reply.View.Leader == n.Self()) || n.shards.news(n, reply.View) {
			signal(n.stale)
		}
	}
	m := n.Map()
	if reply.Removed && n.leave(reply.Epoch) {
		return false
	}
	if !reply.Granted || m.Epoch < reply.Epoch || m.IndexOf(n.Self()) == ring.None || n.ctx.Err() != nil {
		return false
	}
	n.leaseUntil.Store(int64(asked + leaseFor(n.cfg.NodeTimeout)))
	if n.jumps.Load() != jumps || n.Err() != nil || n.isRemoved() {
		n.leaseUntil.Store(0)
		return false
	}
	n.inTouch(asked + leaseFor(n.cfg.NodeTimeout))
	n.readyOnce.Do(func() { close(n.ready) })
	return true
}

// report is the server's report with what the control plane knows.
func (n *Plane) report() Report {
	// The epoch is read before the server looks at its slots: what it reports holds for a map at least as new.
	n.pub.Lock()
	epoch := n.cur.Load().Epoch
	var released, refused SlotSet
	for slot, free := range n.pub.marks {
		if free {
			released.Add(slot)
		} else {
			refused.Add(slot)
		}
	}
	n.pub.Unlock()
	r := n.cfg.Report()
	r.Epoch, r.Released, r.Refused = epoch, released, refused
	if r.ShardPortAssumed && !n.dir.NamesShardPorts() {
		r.ShardPort = 0
	}
	r.Disk = n.diskTrouble()
	r.Replicas, r.Settings, r.NodeFlags = &n.cfg.Replicas, n.cfg.Settings, n.cfg.NodeFlags
	r.Leaving = r.Leaving || n.farewells.leaving.Load()
	r.MayEnd = n.farewells.mayEnd.Load()
	r.Relieved = n.relieved.Load()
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
func (n *Plane) askLeader(ctx context.Context, req leaseRequest) (leaseReply, error) {
	reply, err := CallLeader[leaseReply](ctx, n, "lease", req)
	var remote *rpc.RemoteError
	if err == nil || errors.As(err, &remote) || ctx.Err() != nil {
		return reply, err
	}
	peers := n.peerAddrs()
	if len(peers) == 0 {
		return reply, err
	}
	addr := peers[rand.IntN(len(peers))]
	var not *rpc.NotLeaderError
	err = n.calls.Call(ctx, addr, "", "lease", req, &reply)
	switch {
	case err == nil:
		return reply, nil
	case errors.As(err, &not) && not.Leader.ID == n.Self():
		return reply, n.mistook(ctx, not.Leader)
	case errors.As(err, &not) && not.Leader.ID != "":
		n.hint.Store(&not.Leader)
		err = n.calls.Call(ctx, not.Leader.Bus, not.Leader.ID, "lease", req, &reply)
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
