package control

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// After a permanent loss of quorum, an operator can have the survivors form a new cluster with the data in their
// memory or their journals:
//   - The node that runs Recover polls all others. It refuses if any has a lease, or if a quorum of voters replies.
//   - Each survivor promises to follow only that node for a while, so at most one concurrent recovery succeeds.
//   - The node bootstraps a cluster with a new ID, itself as sole voter, and the newest map minus the lost nodes.
//   - The other survivors discover the successor cluster and join it (recovery_successor.go).
//
// The new ID fences off the lost nodes: their connections are refused, and they are told that they were abandoned.

const (
	// promiseFor is how long a survivor refuses other recoveries. The new cluster must start within half that time.
	promiseFor    = 10 * time.Second
	statusTimeout = 2 * time.Second
	// maxAddr is the length in bytes of the longest host name plus a port.
	maxAddr           = 253 + 6
	leasePollInterval = 10 * time.Millisecond
)

// Reasons for refusing a recovery.
var (
	errHasQuorum      = errors.New("a quorum of voters is reachable: wait for them to elect a leader")
	errQuorumJustLost = errors.New("the quorum was lost only moments ago and may return: wait, then try again")
	errNoCluster      = errors.New("the node has not joined a cluster yet")
	errPlanChanged    = errors.New("the set of reachable nodes has changed: review the recovery plan again")
	errTooLate        = errors.New("timed out waiting for the other nodes to agree: try again")
	errSelfRemoved    = errors.New("this node was removed from the cluster: run the recovery on another node")
	errSelfTimeout    = errors.New("timed out collecting this node's state: try again")
)

// nodeStatus is a node's lease, map and voters, as polled before a recovery with the "witness" RPC.
type nodeStatus struct {
	Incarnation uint64 `json:"incarnation"`
	Restoring   bool   `json:"restoring,omitempty"`
	Leased      bool   `json:"leased"`
	Map         []byte `json:"map"` // encoded map; may predate an earlier recovery

	Catalog ring.CatalogVersions `json:"catalog,omitzero"` // the sections that Map omits

	NoQuorumFor time.Duration `json:"alone"`
	Voters      []ring.NodeID `json:"voters,omitempty"` // empty if Raft has no configuration yet
}

// newer returns the newer of m and the reported map, with the matching voters. A node that was away for long may list
// former voters, which would never elect a leader.
func (s *nodeStatus) newer(m *ring.Map, voters []ring.NodeID) (*ring.Map, []ring.NodeID) {
	knows, err := ring.UnmarshalMap(s.Map)
	newer := err == nil && knows.Epoch > m.Epoch
	if newer {
		m = knows
	}
	if len(s.Voters) > 0 && (newer || len(voters) == 0) {
		voters = s.Voters
	}
	return m, voters
}

func (rm *recoveryManager) handleStatus(_ context.Context, _ bus.Peer, q statusQuery) (nodeStatus, error) {
	if q.LeaseOnly {
		return nodeStatus{Incarnation: rm.plane.dir.Incarnation(), Leased: rm.plane.LeaseUntil() > Mono()}, nil
	}
	m := rm.plane.mapForRecovery()
	b, err := marshalWithoutCatalog(m)
	return nodeStatus{
		Incarnation: rm.plane.dir.Incarnation(), Leased: rm.plane.LeaseUntil() > Mono(), Map: b, Catalog: m.Catalog.Versions(),
		NoQuorumFor: noQuorumFor(rm.plane.View()), Voters: rm.plane.voters(), Restoring: rm.plane.restoring(),
	}, err
}

// mapForRecovery returns the newest map that this node knows. After a restart without a quorum, Raft applies only its
// snapshot, if it has one, whose members and in-sync sets may be outdated. So such a node applies the rest of its log.
func (pl *Plane) mapForRecovery() *ring.Map {
	m, c := pl.Map(), pl.cons.Load()
	restarted := pl.restoring() || !pl.admittedIn(m) && pl.View().NoQuorumSince != 0
	if c == nil || !restarted {
		return m
	}
	logged := *c.loggedMap()
	if logged.Epoch <= m.Epoch {
		return m
	}
	logged.Catalog = m.Catalog // peers fetch the published sections; Recover replays the rest
	return &logged
}

// loggedMap returns the map after all entries of the log, committed or not. Raft must not be applying entries.
func (c *consensus) loggedMap() *ring.Map {
	f := fsm{cur: cmp.Or(c.fsm.applied.Load(), ring.NewMap()), publish: func(*ring.Map) {}, log: slog.New(slog.DiscardHandler)}
	for i := c.AppliedIndex() + 1; i <= c.LastIndex(); i++ {
		var entry raft.Log
		if c.disk.GetLog(i, &entry) != nil {
			break
		}
		if entry.Type == raft.LogCommand {
			f.Apply(&entry)
		}
	}
	return f.cur
}

// voters returns the voters in this node's Raft configuration.
func (pl *Plane) voters() (ids []ring.NodeID) {
	c := pl.cons.Load()
	if c == nil {
		return nil
	}
	for _, s := range c.GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter {
			ids = append(ids, ring.NodeID(s.ID))
		}
	}
	return ids
}

type recoveryPlan struct {
	Recovery
	oldCluster string
	oldMap     *ring.Map              // the newest map of the survivors; not set in withStale
	oldVoters  []ring.NodeID          // the voters of oldMap
	survivors  map[ring.NodeID]uint64 // incarnation of each node that replied
	abandoned  []string               // bus addresses of the other nodes
	next       *ring.Map              // the new map, still without a cluster ID
	withStale  *recoveryPlan          // the plan of Recovery.WithStale, or nil
}

// PlanRecovery returns what Recover would do now.
func (pl *Plane) PlanRecovery(ctx context.Context) (Recovery, error) {
	if pl.slotsWait() {
		return callLeaderWithRetry[Recovery](ctx, pl, "recover-slots", recoverSlotsRequest{})
	}
	p, err := pl.recovery.plan(ctx)
	if err != nil {
		return Recovery{}, err
	}
	return p.Recovery, nil
}

// plan polls all nodes and plans a recovery with those that reply.
func (rm *recoveryManager) plan(ctx context.Context) (*recoveryPlan, error) {
	was, m, voters := rm.plane.dir.ClusterID(), rm.plane.mapForRecovery(), rm.plane.voters()
	if rm.plane.cons.Load() == nil || m.Epoch == 0 {
		return nil, errNoCluster
	}
	if rm.plane.LeaseUntil() > Mono() {
		return nil, controller.ErrHasLeader
	}
	// Wait until the leases of paused nodes have expired, so that their servingHistory has a gap at the recovery.
	if noQuorumFor(rm.plane.View()) < quorumLostAfter*rm.plane.longestTimeout() {
		return nil, errQuorumJustLost
	}
	if r := rm.seek(ctx, rm.plane.peers.peerAddrs()); r.Cluster != "" {
		return nil, fmt.Errorf("the cluster has already been recovered as %s: wait for this node to notice", r.Cluster)
	}
	stay, since := map[ring.NodeID]uint64{}, map[ring.NodeID]int64{}
	var restoring []ring.NodeID
	for asked := map[ring.NodeID]bool{}; ; {
		heard, err := rm.collectStatus(ctx, m, asked)
		if err != nil {
			return nil, err
		}
		for id, w := range heard {
			stay[id], since[id] = w.Incarnation, time.Now().Add(-w.NoQuorumFor).UnixMilli()
			if w.Restoring {
				restoring = append(restoring, id)
			}
			known := m
			if m, voters = w.newer(m, voters); m == known {
				continue
			}
			if m.Catalog, err = rm.plane.catalog.fetch(ctx, id, w.Catalog); err != nil {
				return nil, err
			}
		}
		if len(heard) == 0 { // otherwise poll again, because a newer map may list more nodes
			break
		}
	}
	if m.IndexOf(rm.plane.Self()) == ring.None {
		return nil, errSelfRemoved
	}
	// The plan must include this node, whose own status call may have timed out during a pause.
	if _, ok := stay[rm.plane.Self()]; !ok || ctx.Err() != nil {
		return nil, errSelfTimeout
	}
	answer := 0
	for _, id := range voters {
		if _, ok := stay[id]; ok {
			answer++
		}
	}
	if answer > len(voters)/2 {
		return nil, errHasQuorum
	}
	p, err := newRecoveryPlan(m, stay, restoring...)
	if err != nil {
		return nil, err
	}
	p.oldCluster, p.oldMap, p.oldVoters = was, m, voters
	for i := range p.Nodes {
		if node := &p.Nodes[i]; !node.Empty && !node.Restoring {
			node.Since = since[node.ID]
		}
	}
	return p, rm.addStalePlan(ctx, p, m, restoring)
}

// collectStatus polls the nodes of m that are not yet in asked.
func (rm *recoveryManager) collectStatus(ctx context.Context, m *ring.Map, asked map[ring.NodeID]bool) (map[ring.NodeID]nodeStatus, error) {
	var ids []ring.NodeID
	for i := range m.Nodes {
		if id := m.Nodes[i].ID; !asked[id] {
			asked[id] = true
			ids = append(ids, id)
		}
	}
	ask := func(ctx context.Context, id ring.NodeID) (nodeStatus, error) {
		return Call[nodeStatus](ctx, rm.plane, id, "witness", struct{}{})
	}
	heard := map[ring.NodeID]nodeStatus{}
	var bad error
	rpc.Broadcast(ctx, ids, rpc.Limits{Timeout: statusTimeout}, ask, func(i int, w nodeStatus, err error) {
		switch {
		case errors.Is(err, rpc.ErrUnknownCall):
			bad = fmt.Errorf("node %s runs an older version that does not support recovery: stop it first", m.Node(m.IndexOf(ids[i])).Addr)
		case err != nil:
			rm.plane.log.Debug("a node is not responding", "node", ids[i], "err", err)
		case w.Leased:
			bad = controller.ErrHasLeader
		case w.NoQuorumFor < quorumLostAfter*rm.plane.longestTimeout():
			bad = errQuorumJustLost
		default:
			heard[ids[i]] = w
		}
	})
	return heard, bad
}

// newRecoveryPlan plans a cluster of the survivors, of which some may be restoring from their journals.
func newRecoveryPlan(m *ring.Map, survivors map[ring.NodeID]uint64, restoring ...ring.NodeID) (*recoveryPlan, error) {
	recovery, next, err := controller.ReduceToSurvivors(m, survivors, restoring, time.Now().UnixMilli())
	if err != nil {
		return nil, err
	}
	p := &recoveryPlan{Recovery: recovery, survivors: survivors, next: next}
	p.Plan = p.fingerprint(m)
	for i := range m.Nodes {
		if !p.Nodes[i].Answers {
			p.abandoned = append(p.abandoned, m.Nodes[i].Bus)
		}
	}
	return p, nil
}

// fingerprint returns a short hash of the plan's inputs.
func (p *recoveryPlan) fingerprint(m *ring.Map) string {
	h := sha256.New()
	fmt.Fprintln(h, m.ClusterID, m.Epoch, p.SalvagedWhere)
	for _, id := range slices.Sorted(maps.Keys(p.survivors)) {
		fmt.Fprintln(h, id, p.survivors[id])
	}
	return hex.EncodeToString(h.Sum(nil)[:8])
}

// promiseRequest asks a survivor to follow the sender into the cluster that it is about to bootstrap.
type promiseRequest struct {
	By      ring.NodeID `json:"by"`
	At      string      `json:"at"` // the sender's bus address
	Cluster string      `json:"cluster"`
}

// promise is an accepted promiseRequest.
type promise struct {
	promiseRequest
	until time.Duration // Mono time at which the promise expires
}

// handlePromise accepts unless this node has a lease or an unexpired promise to another node.
func (rm *recoveryManager) handlePromise(_ context.Context, from bus.Peer, req promiseRequest) (struct{}, error) {
	if rm.plane.LeaseUntil() > Mono() {
		return struct{}{}, controller.ErrHasLeader
	}
	if string(req.By) != from.NodeID || !isID(req.Cluster) || len(req.At) > maxAddr {
		return struct{}{}, fmt.Errorf("%w: invalid recovery promise", rpc.ErrMalformedCall)
	}
	rm.Lock()
	defer rm.Unlock()
	if rm.promise.until > Mono() && rm.promise.By != req.By {
		return struct{}{}, fmt.Errorf("node %s is already recovering the cluster", rm.promise.By.Short())
	}
	if was := rm.promise.Cluster; was != "" && was != req.Cluster {
		rm.earlier = append(rm.earlier[max(0, len(rm.earlier)-maxPredecessors/2):], was)
	}
	rm.promise = promise{req, Mono() + promiseFor}
	signal(rm.wake)
	return struct{}{}, nil
}

// promised returns this node's unexpired promise to another node, or the zero value.
func (rm *recoveryManager) promised() promiseRequest {
	rm.Lock()
	defer rm.Unlock()
	if rm.promise.until <= Mono() || rm.promise.By == rm.plane.Self() {
		return promiseRequest{}
	}
	return rm.promise.promiseRequest
}

// bootstrapRequest asks recoveryManager.run to bootstrap a successor cluster.
type bootstrapRequest struct {
	oldCluster string
	cluster    string
	first      *ring.Map
	lost       int           // number of slots that restart empty
	abandoned  []string      // bus addresses of the nodes left out of the new cluster
	deadline   time.Duration // Mono time by which the bootstrap must begin
	done       chan error    // receives the result; capacity 1
}

// Recover executes a plan from PlanRecovery, and returns once this node has a lease in the new cluster, or is
// restoring in it. If the cluster has a quorum, Recover ends the wait of slots instead; see controller/recoverslots.go.
func (pl *Plane) Recover(ctx context.Context, plan string) (Recovery, error) {
	if pl.slotsWait() && plan != "" {
		return callLeaderWithRetry[Recovery](ctx, pl, "recover-slots", recoverSlotsRequest{plan})
	}
	p, err := pl.recovery.plan(ctx)
	if err != nil {
		return Recovery{}, err
	}
	if p.withStale != nil && p.withStale.Plan == plan {
		p = p.withStale
	}
	if p.Plan != plan {
		return Recovery{}, errPlanChanged
	}
	return pl.recovery.execute(ctx, p, func() error { return nil })
}

// execute founds the cluster that p plans. confirm runs once all survivors have promised, and can still prevent that.
func (rm *recoveryManager) execute(ctx context.Context, p *recoveryPlan, confirm func() error) (_ Recovery, err error) {
	pl := rm.plane
	r := &bootstrapRequest{
		oldCluster: p.oldCluster, cluster: newClusterID(), lost: p.Lost, abandoned: p.abandoned, deadline: Mono() + promiseFor/2, done: make(chan error, 1),
	}
	// After a crash, this node's last confirmed updates may be only in its log.
	p.next = p.next.ReplayCatalog(pl.cons.Load().loggedChanges)
	if r.first, err = p.next.Apply(ring.Form{ClusterID: r.cluster, HashKey: p.next.HashKey}); err != nil {
		return Recovery{}, err
	}
	req := promiseRequest{By: pl.Self(), At: pl.cfg.Self.Bus, Cluster: r.cluster}
	// A fixed order lets one of several concurrent recoveries win.
	for _, id := range slices.Sorted(maps.Keys(p.survivors)) {
		if _, err := Call[struct{}](ctx, pl, id, "promise", req); err != nil {
			return Recovery{}, err
		}
	}
	if err := confirm(); err != nil {
		return Recovery{}, err
	}
	select {
	case rm.begin <- r:
	case <-ctx.Done():
		return Recovery{}, ctx.Err()
	case <-pl.ctx.Done():
		return Recovery{}, pl.ctx.Err()
	}
	select {
	case err = <-r.done:
	case <-ctx.Done():
		err = fmt.Errorf("timed out starting the recovered cluster %s: %w", r.cluster, ctx.Err())
	}
	if err != nil {
		return Recovery{}, err
	}
	tick := time.NewTicker(leasePollInterval)
	defer tick.Stop()
	for pl.LeaseUntil() <= Mono() && (!pl.restoring() || pl.View().Epoch < r.first.Epoch) {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return Recovery{}, fmt.Errorf("the recovered cluster %s has started, but is not serving yet: %w", r.cluster, ctx.Err())
		}
	}
	p.Done, p.WithStale = r.cluster, nil
	return p.Recovery, nil
}

// recoveryMap is the content of recoveryMapFile.
type recoveryMap struct {
	Cluster string `json:"cluster"`
	Map     []byte `json:"map"`
}

// bootstrapSuccessor starts the new cluster. It is crash-safe, because recoveryMapFile is ignored until the data
// directory has the new cluster ID.
func (rm *recoveryManager) bootstrapSuccessor(ctx context.Context, r *bootstrapRequest) error {
	switch {
	case rm.plane.LeaseUntil() > Mono():
		return controller.ErrHasLeader
	case Mono() > r.deadline, rm.plane.dir.ClusterID() != r.oldCluster:
		return errTooLate
	}
	if diskProblem := rm.plane.diskProblem(); diskProblem != "" {
		return fmt.Errorf("the data directory cannot be written: %s", diskProblem)
	}
	b, err := r.first.MarshalBinary()
	if err != nil {
		return err
	}
	now := time.Now().UnixMilli()
	former := append(rm.otherPromised(r.cluster, now), predecessor{ID: r.oldCluster, At: now, Abandoned: r.abandoned})
	if err := rm.plane.dir.write(recoveryMapFile, recoveryMap{r.cluster, b}); err != nil {
		return err
	}
	if err := rm.plane.dir.addPredecessors(former...); err != nil {
		return err
	}
	if err := rm.plane.dir.enter(r.cluster, phaseBootstrapping); err != nil {
		return err
	}
	rm.plane.log.Warn("recovering from permanent quorum loss: the survivors form a new cluster", "was", r.oldCluster, "is", r.cluster, "nodes", len(r.first.Nodes), "lost", r.lost)
	rm.plane.hint.Store(&rpc.LeaderHint{})
	var loss Loss
	if r.lost > 0 {
		loss = Loss{At: now, Slots: r.lost}
	}
	rm.plane.restartSession(ctx, loss)
	return nil
}

// fixedFSM is a state machine for raft.RecoverCluster that ignores the log and always snapshots m.
type fixedFSM struct{ m *ring.Map }

func (fixedFSM) Apply(*raft.Log) any { return nil }

func (s fixedFSM) Snapshot() (raft.FSMSnapshot, error) { return mapSnapshot(s), nil }

func (fixedFSM) Restore(r io.ReadCloser) error {
	_, err := io.Copy(io.Discard, r)
	return err
}
