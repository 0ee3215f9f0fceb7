package control

import (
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
	maxFormer = 16
	// The number of peers asked for a successor per round, and at startup.
	seekPeers, atStart = 3, 16
	// seekTimeout bounds one round.
	seekTimeout = time.Second
	// The interval between rounds, in NodeTimeouts, without and with a lease.
	seekAlone, seekLed = 1, 5
	// followEvery is the time between two rounds after a promise.
	followEvery  = 50 * time.Millisecond
	warnTwoEvery = time.Minute
	againAfter   = time.Second
	// A new cluster probes up to maxAbandoned abandoned nodes, and stops eventually because addresses get reused.
	maxLeft, seekLeftFor = 16, 24 * time.Hour
)

// recoveryManager moves the node from a cluster that has lost its quorum to the successor cluster.
type succession struct {
	n     *Plane
	wake  chan struct{}  // capacity 1: a promise was made
	begin chan *recovery // read by run, the only goroutine that switches clusters

	warned atomic.Int64 // Mono time of the last split-brain warning, or 0
	served served

	sync.Mutex
	promise promise  // the latest promise
	earlier []string // cluster IDs from earlier promises
}

// predecessor is a cluster that a recovery has replaced.
type forerunner struct {
	ID   string   `json:"id"`
	At   int64    `json:"at"`             // recovery time in Unix ms; on the wire, ms ago, since clocks differ
	Left []string `json:"left,omitempty"` // bus addresses
}

// flipPredecessorTimes converts each At between Unix time and its relative wire form.
func turnFormer(former []forerunner) []forerunner {
	now, out := time.Now().UnixMilli(), slices.Clone(former)
	for i := range out {
		out[i].At = now - out[i].At
	}
	return out
}

// addPredecessors persists replaced clusters. A new entry overwrites an old one with the same ID.
func (d *Dir) succeed(clusters ...forerunner) error {
	if len(clusters) == 0 {
		return nil
	}
	now := slices.Clone(*d.former.Load())
	for _, f := range clusters[max(0, len(clusters)-maxFormer-1):] {
		if isID(f.ID) {
			f.Left = f.Left[:min(len(f.Left), maxLeft)]
			now = append(slices.DeleteFunc(now, func(x forerunner) bool { return x.ID == f.ID }), f)
		}
	}
	now = now[max(0, len(now)-maxFormer):]
	if err := d.write(formerFile, now); err != nil {
		return err
	}
	d.former.Store(&now)
	return nil
}

func (d *Dir) tookPlaceOf(cluster string) bool {
	return slices.ContainsFunc(*d.former.Load(), func(f forerunner) bool { return f.ID == cluster })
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
	Former  []forerunner   `json:"former,omitempty"`
	Leader  rpc.LeaderHint `json:"leader"`

	Served []period `json:"served,omitempty"` // serving history, if both nodes are in the same cluster
	Rival  string   `json:"rival,omitempty"`  // the responder's cluster, in a split brain; see isRival
}

// handleSuccessor accepts requests from nodes of any cluster.
func (h *succession) handleSuccessor(_ context.Context, from bus.Peer, req successorRequest) (successorReply, error) {
	m, own, former := h.n.Map(), h.n.dir.ClusterID(), *h.n.dir.former.Load()
	if req.Cluster == own {
		return successorReply{Served: h.served.ago(Mono())}, nil
	}
	at := slices.IndexFunc(former, func(f forerunner) bool { return f.ID == req.Cluster })
	switch {
	case m.ClusterID != own:
		return successorReply{}, nil
	case at < 0 && h.isRival(req.Former):
		return successorReply{Rival: own}, nil
	case at < 0:
		return successorReply{}, nil
	}
	leader, stays := h.n.leader(), m.IndexOf(ring.NodeID(from.NodeID)) != ring.None
	if stays && leader.ID == "" {
		return successorReply{}, nil // the requester retries, and then learns the leader too
	}
	return successorReply{
		Cluster: own, Stays: stays, Ago: max(0, time.Since(time.UnixMilli(former[at].At))), Former: turnFormer(former), Leader: leader,
	}, nil
}

// isRival reports a split brain: this node's cluster is serving, although it is one of the requester's predecessors,
// former, or has replaced one of them too.
func (h *succession) isRival(former []string) bool {
	switch {
	case h.n.LeaseUntil() <= Mono():
		return false
	case slices.Contains(former, h.n.dir.ClusterID()): // only once this node has decided not to yield
		return h.warned.Load() != 0
	}
	return slices.ContainsFunc(former, h.n.dir.tookPlaceOf)
}

// run looks for a successor cluster and moves the node to it, or bootstraps one on request.
func (h *succession) keepCluster(ctx context.Context) {
	timer := time.NewTimer(seekAlone * h.n.cfg.NodeTimeout)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.n.removed:
			return
		case r := <-h.begin:
			r.done <- h.refound(ctx, r)
		case <-h.wake:
		case <-timer.C:
		}
		next := seekAlone * h.n.cfg.NodeTimeout
		if h.n.LeaseUntil() > Mono() {
			next = seekLed * h.n.cfg.NodeTimeout
		}
		addrs := h.missing()
		if p := h.promised(); p.At != "" {
			addrs, next = []string{p.At}, followEvery
		}
		if r := h.successor(ctx, addrs); r.Cluster != "" {
			h.follow(ctx, r)
		}
		timer.Reset(next)
	}
}

// missing returns a random sample of peers that are not known to be serving. It includes nodes abandoned in a recovery,
// because they may be running as a separate cluster.
func (h *succession) missing() (addrs []string) {
	if h.n.LeaseUntil() <= Mono() {
		addrs = h.n.peers.peerAddrs()
	} else {
		m, v := h.n.Map(), h.n.View()
		for i := range m.Nodes {
			if id := m.Nodes[i].ID; id != h.n.Self() && v.Nodes[id].State == StateDown {
				addrs = append(addrs, m.Nodes[i].Bus)
			}
		}
		for _, f := range *h.n.dir.former.Load() {
			if time.Since(time.UnixMilli(f.At)) < seekLeftFor {
				addrs = append(addrs, f.Left...)
			}
		}
	}
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	return addrs[:min(len(addrs), seekPeers)]
}

// clusterlessIdentity returns this node's identity without a cluster ID, so that other clusters accept its calls.
func (n *Plane) anybody() bus.Identity {
	id := n.bus.Identity()
	id.ClusterID = func() string { return "" }
	return id
}

// successor is like seek, but consults more peers before it accepts that this node was abandoned. They may know that
// the cluster was serving at the time of the recovery, before this node started.
func (h *succession) successor(ctx context.Context, addrs []string) successorReply {
	r := h.seek(ctx, addrs)
	if r.Cluster == "" || r.Stays {
		return r
	}
	others := h.n.peers.peerAddrs()
	rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	return h.seek(ctx, append(others[:min(len(others), atStart)], addrs...))
}

// seek asks addrs for a successor of this node's cluster. It ignores a successor that the cluster must not yield to.
func (h *succession) seek(ctx context.Context, addrs []string) (found successorReply) {
	if len(addrs) == 0 {
		return found
	}
	c := rpc.NewEndpoint(ctx, h.n.anybody(), h.n.log)
	defer c.Close()
	req := successorRequest{Cluster: h.n.dir.ClusterID()}
	for _, f := range *h.n.dir.former.Load() {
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
		others = append(others, turn(r.Served, now)...)
		if r.Rival != "" {
			rival = r.Rival
		}
		if r.Cluster != "" && !found.Stays { // an abandoned node that rejoined has a new ID
			found, began = r, now-r.Ago
		}
	})
	if h.n.cons.Load() == nil { // at startup, adopt the peers' history
		h.served.add(h.n.cfg.NodeTimeout, others...)
	}
	if found.Cluster != "" && (h.served.at(began, others) || h.served.since(began) > keepsAfter) {
		rival, found = found.Cluster, successorReply{}
	}
	if rival != "" {
		h.warnTwo(rival)
	}
	return found
}

func (r *successorReply) valid() bool {
	return (r.Cluster == "" || isID(r.Cluster)) && (r.Rival == "" || isID(r.Rival)) && len(r.Served) <= maxPeriods && len(r.Former) <= maxFormer
}

// followAtStart looks for a successor before Raft starts, so that old nodes that restart at once do not elect a leader
// first. It ignores unreachable peers, and reports whether the node has changed cluster.
func (h *succession) succeedAtStart() (moved bool) {
	addrs := h.n.peers.peerAddrs()
	r := h.seek(h.n.ctx, addrs[:min(len(addrs), atStart)])
	switch {
	case r.Cluster == "":
	case !r.Stays:
		h.leftOut(r)
	default:
		if err := h.moveTo(r); err != nil {
			h.n.log.Error("moving to the successor cluster", "err", err)
			return false
		}
		return true
	}
	return false
}

// follow moves the node to the new cluster.
func (h *succession) follow(ctx context.Context, r successorReply) {
	if !r.Stays {
		h.leftOut(r)
		return
	}
	h.n.log.Warn("the cluster was recovered after quorum loss: this node joins the new cluster with its data", "was", h.n.dir.ClusterID(), "is", r.Cluster)
	if err := h.moveTo(r); err != nil {
		h.n.log.Error("following the cluster", "err", err)
		return
	}
	h.Lock()
	h.promise, h.earlier = promise{}, nil
	h.Unlock()
	h.n.changePart(ctx)
}

// markAbandoned marks this node as removed, because the successor cluster does not include it.
func (h *succession) leftOut(r successorReply) {
	h.n.log.Error("this node was abandoned when its cluster was recovered: its data is obsolete", "was", h.n.dir.ClusterID(), "is", r.Cluster)
	if err := h.n.dir.enter(h.n.dir.ClusterID(), phaseRemoved); err != nil {
		h.n.log.Error("removed from the cluster", "err", err) // the next start will be told again
	}
	h.n.leaseUntil.Store(0) // repeated below, in case a renewal races with this
	h.n.removeOne.Do(func() { close(h.n.removed) })
	h.n.leaseUntil.Store(0)
}

// warnSplitBrain logs that cachectl recover ran during a partition and two clusters are serving. Each may have data
// that the other lacks, so an operator must choose which one to stop.
func (h *succession) warnTwo(other string) {
	now := Mono()
	if was := h.warned.Load(); (was == 0 || now-time.Duration(was) > warnTwoEvery) && h.warned.CompareAndSwap(was, int64(now)) {
		h.n.log.Error("split brain: two clusters have been serving independently since cachectl recover. Stop the nodes of one of them, and start them on new directories with --join",
			"this", h.n.dir.ClusterID(), "other", other)
	}
}

// moveTo switches the data directory to the successor cluster, and marks the Raft log for deletion.
func (h *succession) moveTo(r successorReply) error {
	began := time.Now().Add(-r.Ago).UnixMilli()
	former := append(h.others(r.Cluster, began), forerunner{ID: h.n.dir.ClusterID(), At: began})
	for _, step := range []func() error{
		func() error { return h.n.dir.succeed(append(former, turnFormer(r.Former)...)...) },
		func() error { return h.n.dir.write(foreignFile, foreignNote{Cluster: r.Cluster}) },
		func() error { return h.n.dir.enter(r.Cluster, phaseJoining) },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	h.n.hint.Store(&r.Leader)
	return nil
}

// otherPromised returns the other clusters that this node promised to join. One of them may have started and lost its
// bootstrapping node before this node could follow.
func (h *succession) others(than string, at int64) (former []forerunner) {
	h.Lock()
	defer h.Unlock()
	for _, id := range append(slices.Clone(h.earlier), h.promise.Cluster) {
		if id != "" && id != than {
			former = append(former, forerunner{ID: id, At: at})
		}
	}
	return former
}

// restartSession restarts Raft and gossip in the data directory's new cluster. It retries until it succeeds, because
// this node may have the last of the data.
func (n *Plane) changePart(ctx context.Context) {
	n.endPart()
	n.fromRaft.Store(false)
	n.lease.reset()
	v := *n.View()
	v.Term = 0 // terms from the old cluster are meaningless
	n.view.Store(&v)
	n.calls.CloseConns()
	for {
		err := n.takePart()
		if err == nil {
			return
		}
		n.log.Error("entering the cluster", "err", err)
		select {
		case <-ctx.Done():
			return
		case <-time.After(againAfter):
		}
	}
}

// appendNoop appends an entry for the recovery snapshot to be taken at. The log may be empty if this node just joined a
// cluster that then failed, and Raft never sends a snapshot at index 0.
func beginLog(store raftStore, snaps raft.SnapshotStore) error {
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
		end = beginning{Term: list[0].Term, Index: list[0].Index}
	}
	return store.StoreLog(&raft.Log{Index: end.Index + 1, Term: max(end.Term, 1), Type: raft.LogNoop})
}

// installRecoveryMap replaces Raft's state with the map in recoveryMapFile, if any, and this node as sole voter. It is
// idempotent, and therefore crash-safe.
func (d *Dir) beginAnew(c *raft.Config, store raftStore, snaps raft.SnapshotStore, trans raft.Transport, first raft.Configuration) error {
	var a anew
	found, err := d.read(anewFile, &a)
	if err != nil || !found || a.Cluster != d.ClusterID() {
		return err
	}
	m, err := ring.UnmarshalMap(a.Map)
	if err != nil {
		return fmt.Errorf("control: the map to begin with: %w", err)
	}
	if err := beginLog(store, snaps); err != nil {
		return err
	}
	if err := raft.RecoverCluster(c, settledMap{m}, store, store, snaps, trans, first); err != nil {
		return err
	}
	return d.drop(anewFile)
}
