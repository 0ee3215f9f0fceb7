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

// A cluster whose majority is gone for good goes on as a new one: see recover.go. Each node of the new cluster knows which
// cluster it has replaced, and tells anybody who asks. Every node that misses others asks. Then a survivor follows into
// the new cluster with all that it has in memory, and a node that was given up notes that it was removed. So nodes may
// come back one by one, or all at once, or may only have been cut off: as soon as they reach a node of the new cluster,
// they stop going on as the old one.

const (
	// maxFormer bounds the clusters whose places one has taken; the oldest go.
	maxFormer = 16
	// seekPeers is how many nodes are asked at a time, and atStart how many when a node starts.
	seekPeers, atStart = 3, 16
	// seekTimeout bounds one round.
	seekTimeout = time.Second
	// seekAlone and seekLed in multiples of NodeTimeout are the times between two rounds, without a lease and with one.
	seekAlone, seekLed = 1, 5
	// followEvery is the time between two rounds after a promise.
	followEvery = 50 * time.Millisecond
	// warnTwoEvery is the least time between two lines of the log about two clusters.
	warnTwoEvery = time.Minute
	// againAfter is the wait before a node tries again to take part in the new cluster.
	againAfter = time.Second
	// maxLeft bounds the nodes that a new cluster looks for among those that it gave up, and seekLeftFor how long it does: another machine may have the address later.
	maxLeft, seekLeftFor = 16, 24 * time.Hour
)

// succession is what a node knows and does when another cluster takes the place of its own.
type succession struct {
	n     *Plane
	wake  chan struct{}  // capacity 1: there is a promise
	begin chan *recovery // for keepCluster, the only one that moves the node from one cluster to another

	warned atomic.Int64 // Mono at the last line about two clusters; 0 none
	served served

	sync.Mutex
	promise promise  // the last one
	earlier []string // clusters that were promised before
}

// forerunner is a cluster that another one has replaced.
type forerunner struct {
	ID   string   `json:"id"`
	At   int64    `json:"at"`             // when, in unix ms; to other nodes, whose clocks may differ, how many ms ago: see turnFormer
	Left []string `json:"left,omitempty"` // bus addresses of nodes that were given up then
}

// turnFormer converts the times for other nodes, and back.
func turnFormer(former []forerunner) []forerunner {
	now, out := time.Now().UnixMilli(), slices.Clone(former)
	for i := range out {
		out[i].At = now - out[i].At
	}
	return out
}

// succeed adds clusters that this node's cluster has replaced. If a cluster is there already, the newer entry counts.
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

// tookPlaceOf reports whether this node's cluster has replaced that one.
func (d *Dir) tookPlaceOf(cluster string) bool {
	return slices.ContainsFunc(*d.former.Load(), func(f forerunner) bool { return f.ID == cluster })
}

// successorRequest asks what has become of a cluster.
type successorRequest struct {
	Cluster string   `json:"cluster"`
	Former  []string `json:"former,omitempty"` // clusters that this one has replaced
}

// successorReply names the cluster that has replaced it; "" = the asked node knows of none
type successorReply struct {
	Cluster string         `json:"cluster,omitempty"`
	Stays   bool           `json:"stays,omitempty"` // the asker is a member
	Ago     time.Duration  `json:"ago"`             // since that cluster began
	Former  []forerunner   `json:"former,omitempty"`
	Leader  rpc.LeaderHint `json:"leader"`

	Served []period `json:"served,omitempty"` // set if the asked node belongs to the same cluster: how long ago that has served
	Rival  string   `json:"rival,omitempty"`  // the asked node's cluster, if it goes on although the asker's cluster has replaced the same one, or this one
}

// handleSuccessor answers a node, of whichever cluster.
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
		return successorReply{}, nil // it asks again, and need not look for the leader then
	}
	return successorReply{
		Cluster: own, Stays: stays, Ago: max(0, time.Since(time.UnixMilli(former[at].At))), Former: turnFormer(former), Leader: leader,
	}, nil
}

// isRival reports whether two clusters go on in the place of one: this node's cluster, and that of the asker, which has
// replaced the clusters in former.
func (h *succession) isRival(former []string) bool {
	switch {
	case h.n.LeaseUntil() <= Mono():
		return false
	case slices.Contains(former, h.n.dir.ClusterID()): // it finds out by itself whether it is to end
		return h.warned.Load() != 0
	}
	return slices.ContainsFunc(former, h.n.dir.tookPlaceOf)
}

// keepCluster moves the node to another cluster if its own has gone on as that one.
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

// missing returns the addresses of nodes that are not known to serve. If this node has a lease, the leader says which
// nodes serve. Nodes that were given up in a recovery count too, because they may have gone on without this cluster.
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

// anybody is the identity with which this node speaks to nodes of any cluster, because nodes of another cluster refuse
// members of this one.
func (n *Plane) anybody() bus.Identity {
	id := n.bus.Identity()
	id.ClusterID = func() string { return "" }
	return id
}

// successor is seek for a node that acts on the result. Before the node gives up what it has, it also asks the other nodes
// of its cluster. It may have started after the time that matters, and may not have heard of it from them.
func (h *succession) successor(ctx context.Context, addrs []string) successorReply {
	r := h.seek(ctx, addrs)
	if r.Cluster == "" || r.Stays {
		return r
	}
	others := h.n.peers.peerAddrs()
	rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	return h.seek(ctx, append(others[:min(len(others), atStart)], addrs...))
}

// seek asks at some addresses what has become of this node's cluster.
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
	var others []period     // in which others say that this cluster has served
	var began time.Duration // Mono when the one was begun that is found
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
		if r.Cluster != "" && !found.Stays { // who was left out and has joined anew has another id
			found, began = r, now-r.Ago
		}
	})
	if h.n.cons.Load() == nil { // it has just started: the others remember for it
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

// valid checks what came from another node.
func (r *successorReply) valid() bool {
	return (r.Cluster == "" || isID(r.Cluster)) && (r.Rival == "" || isID(r.Rival)) && len(r.Served) <= maxPeriods && len(r.Former) <= maxFormer
}

// succeedAtStart asks before Raft begins, so that nodes of the old cluster that start together do not elect a leader
// first. An address that does not answer is no problem. It reports whether the node belongs to another cluster now.
func (h *succession) succeedAtStart() (moved bool) {
	addrs := h.n.peers.peerAddrs()
	r := h.seek(h.n.ctx, addrs[:min(len(addrs), atStart)])
	switch {
	case r.Cluster == "":
	case !r.Stays:
		h.leftOut(r)
	default:
		if err := h.moveTo(r); err != nil {
			h.n.log.Error("going on in the cluster that has taken the place of this node's", "err", err)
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
	h.n.log.Warn("the cluster has lost its majority and goes on as another: this node follows with what it has", "was", h.n.dir.ClusterID(), "is", r.Cluster)
	if err := h.moveTo(r); err != nil {
		h.n.log.Error("following the cluster", "err", err)
		return
	}
	h.Lock()
	h.promise, h.earlier = promise{}, nil
	h.Unlock()
	h.n.changePart(ctx)
}

// leftOut notes that the cluster goes on without this node.
func (h *succession) leftOut(r successorReply) {
	h.n.log.Error("this node was given up when its cluster had lost the majority: what it has is of no use any more", "was", h.n.dir.ClusterID(), "is", r.Cluster)
	if err := h.n.dir.enter(h.n.dir.ClusterID(), phaseRemoved); err != nil {
		h.n.log.Error("removed from the cluster", "err", err) // the next start hears of it again
	}
	h.n.leaseUntil.Store(0) // and once more below, as one may just be coming
	h.n.removeOne.Do(func() { close(h.n.removed) })
	h.n.leaseUntil.Store(0)
}

// warnTwo logs that two clusters have taken the place of one, because the network was cut when somebody ran cachectl
// recover. Each may have data that the other lacks, so a person must decide which of them is to end.
func (h *succession) warnTwo(other string) {
	now := Mono()
	if was := h.warned.Load(); (was == 0 || now-time.Duration(was) > warnTwoEvery) && h.warned.CompareAndSwap(was, int64(now)) {
		h.n.log.Error("there are two clusters in the place of one, and both live: since cachectl recover was used, each has served without the other. End the nodes of one of them, and start them on new directories with --join",
			"this", h.n.dir.ClusterID(), "other", other)
	}
}

// moveTo makes the data directory belong to the new cluster, which has no use for Raft's log.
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

// others are the clusters that this node has promised to follow into, except for the one to which it goes in the end. Such
// a cluster may have begun, and the node that began it may have gone before this one could follow.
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

// changePart starts what the node runs in the cluster that its data directory belongs to now. It tries until it succeeds,
// because the node may be the only one that still has the data.
func (n *Plane) changePart(ctx context.Context) {
	n.endPart()
	n.fromRaft.Store(false)
	n.lease.reset()
	v := *n.View()
	v.Term = 0 // the terms are those of another cluster from now on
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

// beginLog adds an entry to a log before the snapshot of the new map is made. So the snapshot comes after all entries, and
// belongs to one. Without this, the log could be empty, if this node has just followed a cluster that was gone the next
// moment. A snapshot of entry 0 would be sent to nobody.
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

// beginAnew replaces Raft's state by that of a new cluster with one voter, this node, and with the chosen map, if there is
// one. Raft itself offers this for a lost majority. To do it twice has the same result, so a crash does no harm.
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
