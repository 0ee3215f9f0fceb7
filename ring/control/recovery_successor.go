package control

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

// Each node of a recovered cluster (recover.go) knows which clusters it replaced, and every node with unreachable peers
// periodically asks for a successor cluster. A survivor then joins the successor with its data, and an abandoned node
// marks itself removed. So however old nodes return, they leave the old cluster once they reach the new one.

const (
	// maxPredecessors is how many replaced clusters are remembered; the oldest are dropped.
	maxPredecessors = 16
	// The number of peers asked for a successor per round, and at startup.
	seekPeers, seekPeersAtStart = 3, 16
	// seekTimeout bounds one round of asking peers for a successor cluster.
	seekTimeout = time.Second
	// The interval between rounds, in NodeTimeouts, without and with a lease.
	seekEveryUnleased, seekEveryLeased = 1, 5
	// followEvery is how often a node that has agreed to a recovery asks whether the new cluster has started.
	followEvery           = 50 * time.Millisecond
	splitBrainLogInterval = time.Minute
	sessionRetry          = time.Second
	// A new cluster probes up to maxAbandoned abandoned nodes, and stops eventually because addresses get reused.
	maxAbandoned, seekAbandonedFor = 16, 24 * time.Hour
)

// recoveryManager moves the node from a cluster that has lost its quorum to the successor cluster.
type recoveryManager struct {
	plane *Plane
	wake  chan struct{}          // capacity 1: this node has agreed to a recovery
	begin chan *bootstrapRequest // read by run, the only goroutine that switches clusters

	warned atomic.Int64 // Mono time of the last split-brain warning, or 0
	served servingHistory

	sync.Mutex
	promise promise  // the last recovery that this node agreed to join
	earlier []string // cluster IDs of recoveries that it agreed to before
}

// predecessor is a cluster that a recovery has replaced.
type predecessor struct {
	ID        string   `json:"id"`
	At        int64    `json:"at"`             // recovery time in Unix ms; on the wire, ms ago, since clocks differ
	Abandoned []string `json:"left,omitempty"` // bus addresses of the nodes that the recovery left out
}

// flipPredecessorTimes converts each At between Unix time and its relative wire form.
func flipPredecessorTimes(former []predecessor) []predecessor {
	now, out := time.Now().UnixMilli(), slices.Clone(former)
	for i := range out {
		out[i].At = now - out[i].At
	}
	return out
}

// addPredecessors persists replaced clusters. A new entry overwrites an old one with the same ID.
func (d *Dir) addPredecessors(clusters ...predecessor) error {
	if len(clusters) == 0 {
		return nil
	}
	now := slices.Clone(*d.predecessors.Load())
	for _, f := range clusters[max(0, len(clusters)-maxPredecessors-1):] {
		if isID(f.ID) {
			f.Abandoned = f.Abandoned[:min(len(f.Abandoned), maxAbandoned)]
			now = append(slices.DeleteFunc(now, func(x predecessor) bool { return x.ID == f.ID }), f)
		}
	}
	now = now[max(0, len(now)-maxPredecessors):]
	if err := d.write(predecessorsFile, now); err != nil {
		return err
	}
	d.predecessors.Store(&now)
	return nil
}

func (d *Dir) hasPredecessor(cluster string) bool {
	return slices.ContainsFunc(*d.predecessors.Load(), func(f predecessor) bool { return f.ID == cluster })
}

// successorRequest asks whether a cluster has been replaced.
type successorRequest struct {
	Cluster string   `json:"cluster"`
	Former  []string `json:"former,omitempty"` // the predecessors of Cluster
}

// successorReply names the successor in Cluster, which is "" if the responder knows of none.
type successorReply struct {
	Cluster string         `json:"cluster,omitempty"`
	Stays   bool           `json:"stays,omitempty"` // the requester is a member of the successor
	Ago     time.Duration  `json:"ago"`             // time since the successor started
	Former  []predecessor  `json:"former,omitempty"`
	Leader  rpc.LeaderHint `json:"leader"`

	Served []period `json:"served,omitempty"` // serving history, if both nodes are in the same cluster
	Rival  string   `json:"rival,omitempty"`  // the responder's cluster, in a split brain; see isRival

	Pending bool `json:"pending,omitempty"` // the responder has promised to join a successor that may be starting
}

// handleSuccessor accepts requests from nodes of any cluster.
func (rm *recoveryManager) handleSuccessor(_ context.Context, from bus.Peer, req successorRequest) (successorReply, error) {
	m, own, former := rm.plane.Map(), rm.plane.dir.ClusterID(), *rm.plane.dir.predecessors.Load()
	if req.Cluster == own {
		return successorReply{Served: rm.served.ago(Mono()), Pending: rm.isPending(own)}, nil
	}
	at := slices.IndexFunc(former, func(f predecessor) bool { return f.ID == req.Cluster })
	switch {
	case m.ClusterID != own:
		return successorReply{Pending: at >= 0}, nil
	case at < 0 && rm.isRival(req.Former):
		return successorReply{Rival: own}, nil
	case at < 0:
		return successorReply{}, nil
	}
	leader, stays := rm.plane.leader(), m.IndexOf(ring.NodeID(from.NodeID)) != ring.None
	if stays && leader.ID == "" {
		return successorReply{Pending: true}, nil // the requester retries, and then learns the leader too
	}
	return successorReply{
		Cluster: own, Stays: stays, Ago: max(0, time.Since(time.UnixMilli(former[at].At))), Former: flipPredecessorTimes(former), Leader: leader,
	}, nil
}

// isPending reports whether this node has an unexpired promise to leave the given cluster.
func (rm *recoveryManager) isPending(cluster string) bool {
	rm.Lock()
	defer rm.Unlock()
	return rm.promise.until > Mono() && rm.promise.Cluster != cluster
}

// isRival reports a split brain: this node's cluster is serving, although it is one of the requester's predecessors,
// former, or has replaced one of them too.
func (rm *recoveryManager) isRival(former []string) bool {
	switch {
	case rm.plane.LeaseUntil() <= Mono():
		return false
	case slices.Contains(former, rm.plane.dir.ClusterID()): // a rival only once it has refused to yield
		return rm.warned.Load() != 0
	}
	return slices.ContainsFunc(former, rm.plane.dir.hasPredecessor)
}

// run looks for a successor cluster and moves the node to it, or bootstraps one on request.
func (rm *recoveryManager) run(ctx context.Context) {
	timer := time.NewTimer(seekEveryUnleased * rm.plane.cfg.NodeTimeout)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-rm.plane.removed:
			return
		case r := <-rm.begin:
			r.done <- rm.bootstrapSuccessor(ctx, r)
		case <-rm.wake:
		case <-timer.C:
		}
		next := seekEveryUnleased * rm.plane.cfg.NodeTimeout
		if rm.plane.LeaseUntil() > Mono() {
			next = seekEveryLeased * rm.plane.cfg.NodeTimeout
		}
		addrs := rm.missing()
		if p := rm.promised(); p.At != "" {
			addrs, next = []string{p.At}, followEvery
		}
		if r := rm.successor(ctx, addrs); r.Cluster != "" {
			rm.follow(ctx, r)
		}
		timer.Reset(next)
	}
}

// missing returns a random sample of peers that are not known to be serving. It includes nodes abandoned in a recovery,
// because they may be running as a separate cluster.
func (rm *recoveryManager) missing() (addrs []string) {
	if rm.plane.LeaseUntil() <= Mono() {
		addrs = rm.plane.peers.peerAddrs()
	} else {
		m, v := rm.plane.Map(), rm.plane.View()
		for i := range m.Nodes {
			if id := m.Nodes[i].ID; id != rm.plane.Self() && v.Nodes[id].State == StateDown {
				addrs = append(addrs, m.Nodes[i].Bus)
			}
		}
		for _, f := range *rm.plane.dir.predecessors.Load() {
			if time.Since(time.UnixMilli(f.At)) < seekAbandonedFor {
				addrs = append(addrs, f.Abandoned...)
			}
		}
	}
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	return addrs[:min(len(addrs), seekPeers)]
}

// clusterlessIdentity returns this node's identity without a cluster ID, so that other clusters accept its calls.
func (pl *Plane) clusterlessIdentity() bus.Identity {
	id := pl.bus.Identity()
	id.ClusterID = func() string { return "" }
	return id
}

// successor is like seek, but consults more peers before it accepts that this node was abandoned. They may know that
// the cluster was serving at the time of the recovery, before this node started.
func (rm *recoveryManager) successor(ctx context.Context, addrs []string) successorReply {
	r := rm.seek(ctx, addrs)
	if r.Cluster == "" || r.Stays {
		return r
	}
	others := rm.plane.peers.peerAddrs()
	rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	return rm.seek(ctx, append(others[:min(len(others), seekPeersAtStart)], addrs...))
}

// seek asks addrs for a successor of this node's cluster. It ignores a successor that the cluster must not yield to.
func (rm *recoveryManager) seek(ctx context.Context, addrs []string) (found successorReply) {
	if len(addrs) == 0 {
		return found
	}
	c := rpc.NewEndpoint(ctx, rm.plane.clusterlessIdentity(), rm.plane.log)
	defer c.Close()
	req := successorRequest{Cluster: rm.plane.dir.ClusterID()}
	for _, f := range *rm.plane.dir.predecessors.Load() {
		req.Former = append(req.Former, f.ID)
	}
	ask := func(ctx context.Context, addr string) (reply successorReply, err error) {
		err = c.Call(ctx, addr, "", "successor", req, &reply)
		return reply, err
	}
	var others []period     // serving history reported by peers
	var began time.Duration // Mono time at which the successor started
	rival := ""
	rpc.Broadcast(ctx, addrs, rpc.Limits{Timeout: seekTimeout}, ask, func(_ int, r successorReply, err error) {
		if err != nil || !r.valid() {
			return
		}
		now := Mono()
		others = append(others, flipPeriods(r.Served, now)...)
		if r.Rival != "" {
			rival = r.Rival
		}
		found.Pending = found.Pending || r.Pending
		if r.Cluster != "" && !found.Stays { // prefer a reply that counts this node as a member
			found, began = r, now-r.Ago
		}
	})
	if rm.plane.cons.Load() == nil { // at startup, adopt the peers' history
		rm.served.add(rm.plane.cfg.NodeTimeout, others...)
	}
	if found.Cluster != "" && (rm.served.at(began, others) || rm.served.since(began) > yieldLimit) {
		rival, found = found.Cluster, successorReply{}
	}
	if rival != "" {
		rm.warnSplitBrain(rival)
	}
	return found
}

func (r *successorReply) valid() bool {
	return (r.Cluster == "" || isID(r.Cluster)) && (r.Rival == "" || isID(r.Rival)) && len(r.Served) <= maxPeriods && len(r.Former) <= maxPredecessors
}

// followAtStart looks for a successor before Raft starts, so that old nodes that restart at once do not elect a leader
// first. It waits for a recovery that is under way, ignores unreachable peers, and reports whether the node has changed
// cluster.
func (rm *recoveryManager) followAtStart() (moved bool) {
	addrs := rm.plane.peers.peerAddrs()
	addrs = addrs[:min(len(addrs), seekPeersAtStart)]
	r := rm.seek(rm.plane.ctx, addrs)
	for until := Mono() + promiseFor; r.Cluster == "" && r.Pending && Mono() < until; r = rm.seek(rm.plane.ctx, addrs) {
		select {
		case <-rm.plane.ctx.Done():
		case <-time.After(followEvery):
		}
	}
	switch {
	case r.Cluster == "":
	case !r.Stays:
		rm.markAbandoned(r)
	default:
		if err := rm.moveTo(r); err != nil {
			rm.plane.log.Error("could not switch to the recovered cluster", "err", err)
			return false
		}
		return true
	}
	return false
}

// follow moves the node to the new cluster.
func (rm *recoveryManager) follow(ctx context.Context, r successorReply) {
	if !r.Stays {
		rm.markAbandoned(r)
		return
	}
	rm.plane.log.Warn("the cluster was recovered after quorum loss: this node joins the new cluster with its data", "was", rm.plane.dir.ClusterID(), "is", r.Cluster)
	if err := rm.moveTo(r); err != nil {
		rm.plane.log.Error("could not join the recovered cluster", "err", err)
		return
	}
	rm.Lock()
	rm.promise, rm.earlier = promise{}, nil
	rm.Unlock()
	rm.plane.restartSession(ctx, Loss{})
}

// markAbandoned marks this node as removed, because the successor cluster does not include it.
func (rm *recoveryManager) markAbandoned(r successorReply) {
	rm.plane.log.Error("the cluster was recovered without this node, so its data is obsolete: restart it with --join", "was", rm.plane.dir.ClusterID(), "is", r.Cluster)
	if err := rm.plane.dir.enter(rm.plane.dir.ClusterID(), phaseRemoved); err != nil {
		// After a restart, the peers report the removal again.
		rm.plane.log.Error("could not record this node's removal in the data directory", "err", err)
	}
	rm.plane.leaseUntil.Store(0) // cleared again below, in case a concurrent renewal sets it
	rm.plane.removedOnce.Do(func() { close(rm.plane.removed) })
	rm.plane.leaseUntil.Store(0)
}

// warnSplitBrain logs that cachectl recover ran during a partition and two clusters are serving. Each may have data
// that the other lacks, so an operator must choose which one to stop.
func (rm *recoveryManager) warnSplitBrain(other string) {
	now := Mono()
	if was := rm.warned.Load(); (was == 0 || now-time.Duration(was) > splitBrainLogInterval) && rm.warned.CompareAndSwap(was, int64(now)) {
		rm.plane.log.Error("split brain: two clusters have been serving independently since cachectl recover. Stop the nodes of one of them, and start them on new directories with --join",
			"this", rm.plane.dir.ClusterID(), "other", other)
	}
}

// moveTo switches the data directory to the successor cluster, and marks the Raft log for deletion.
func (rm *recoveryManager) moveTo(r successorReply) error {
	began := time.Now().Add(-r.Ago).UnixMilli()
	former := append(rm.otherPromised(r.Cluster, began), predecessor{ID: rm.plane.dir.ClusterID(), At: began})
	for _, step := range []func() error{
		func() error {
			return rm.plane.dir.addPredecessors(append(former, flipPredecessorTimes(r.Former)...)...)
		},
		func() error { return rm.plane.dir.write(divergedFile, divergedMarker{Cluster: r.Cluster}) },
		func() error { return rm.plane.dir.enter(r.Cluster, phaseJoining) },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	rm.plane.hint.Store(&r.Leader)
	return nil
}

// otherPromised returns the other clusters that this node promised to join. One of them may have started and lost its
// bootstrapping node before this node could follow.
func (rm *recoveryManager) otherPromised(than string, at int64) (former []predecessor) {
	rm.Lock()
	defer rm.Unlock()
	for _, id := range append(slices.Clone(rm.earlier), rm.promise.Cluster) {
		if id != "" && id != than {
			former = append(former, predecessor{ID: id, At: at})
		}
	}
	return former
}

// restartSession restarts Raft and gossip in the data directory's new cluster. It retries until it succeeds, because
// this node may have the last of the data. If this node founds that cluster, its views report loss.
func (pl *Plane) restartSession(ctx context.Context, loss Loss) {
	pl.stopSession()
	pl.fromRaft.Store(false)
	pl.lease.reset()
	v := *pl.View()
	v.Term = 0 // terms from the old cluster are meaningless
	v.Loss = cmp.Or(loss, v.Loss)
	pl.view.Store(&v)
	pl.calls.CloseConns()
	for {
		err := pl.startSession()
		if err == nil {
			return
		}
		pl.log.Error("could not join the cluster", "err", err)
		select {
		case <-ctx.Done():
			return
		case <-time.After(sessionRetry):
		}
	}
}

// appendNoop appends an entry for the recovery snapshot to be taken at. The log may be empty if this node just joined a
// cluster that then failed, and Raft never sends a snapshot at index 0.
func appendNoop(store raftStore, snaps raft.SnapshotStore) error {
	last, err := store.LastIndex()
	if err != nil {
		return err
	}
	list, err := snaps.List()
	if err != nil {
		return err
	}
	end := entryAt(store, last)
	if len(list) > 0 && list[0].Index > end.Index {
		end = termStart{Term: list[0].Term, Index: list[0].Index}
	}
	return store.StoreLog(&raft.Log{Index: end.Index + 1, Term: max(end.Term, 1), Type: raft.LogNoop})
}

// installRecoveryMap replaces Raft's state with the map in recoveryMapFile, if any, and this node as sole voter. It is
// idempotent, and therefore crash-safe.
func (d *Dir) installRecoveryMap(c *raft.Config, store raftStore, snaps raft.SnapshotStore, trans raft.Transport, first raft.Configuration) error {
	var a recoveryMap
	found, err := d.read(recoveryMapFile, &a)
	if err != nil || !found || a.Cluster != d.ClusterID() {
		return err
	}
	m, err := ring.UnmarshalMap(a.Map)
	if err != nil {
		return fmt.Errorf("initial map of the recovered cluster: %w", err)
	}
	if err := appendNoop(store, snaps); err != nil {
		return err
	}
	if err := raft.RecoverCluster(c, fixedFSM{m}, store, store, snaps, trans, first); err != nil {
		return err
	}
	return d.drop(recoveryMapFile)
}
