package control

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

// If a majority of the voters is gone for good, no decision is possible any more, and the nodes that are left serve
// nothing. An administrator can make them go on as a new cluster, with what they have in memory (Recover):
//
//  1. The node that is asked asks all others what they know. If any has a lease, or a majority of the voters answers, there is nothing to recover.
//  2. Each of those that answer promises to follow it alone for a while. So of several that are asked at once, one begins a cluster.
//  3. It begins one, of another id, with itself as the only voter, and the newest map that anybody has, without the nodes that are gone.
//  4. The others ask it what has become of their cluster, and follow (succession.go).
//
// The new id keeps out the nodes that are gone. A node takes no connection from another cluster, and nodes with the old id
// are told that they were given up.

const (
	// promiseFor is how long a node that has promised to follow another promises nothing else. Who begins a cluster does so in half of it.
	promiseFor = 10 * time.Second
	// witnessTimeout bounds the question to one node.
	witnessTimeout = 2 * time.Second
	// maxAddr bounds an address in bytes: the longest name of a host, and a port.
	maxAddr = 253 + 6
	// servedEvery is how often it is looked whether the new cluster serves.
	servedEvery = 10 * time.Millisecond
)

// Why there is no recovery.
var (
	errLed       = errors.New("control: a leader with a majority answers: remove the nodes that are gone instead")
	errElects    = errors.New("control: a majority of the voters answers, and will elect a leader by itself")
	errSoon      = errors.New("control: a majority has answered just now: see whether it comes back")
	errNoCluster = errors.New("control: the node is in no cluster yet")
	errOtherPlan = errors.New("control: other nodes answer now than when the plan was made: look at it again")
	errTooLate   = errors.New("control: the others have taken too long to agree: try again")
	errGone      = errors.New("control: the cluster had removed this node: ask another one")
	errSlow      = errors.New("control: this node was too slow to say what it has itself: try again")
)

// Recovery says how a cluster goes on without the nodes that do not answer.
type Recovery struct {
	Plan  string         `json:"plan"` // names it; another one if other nodes answer
	Nodes []RecoveryNode `json:"nodes"`
	Lost  int            `json:"lost_slots"`        // slots that nobody who answers has whole: they begin anew, empty
	Where string         `json:"lost,omitempty"`    // which ones: ranges
	Done  string         `json:"cluster,omitempty"` // id of the cluster that has been begun
}

// RecoveryNode is one node of the old cluster.
type RecoveryNode struct {
	ID           ring.NodeID `json:"id"`
	Addr         string      `json:"addr"`
	Answers      bool        `json:"answers"`         // it goes on; the others are given up
	Empty        bool        `json:"empty,omitempty"` // it has started anew since, and holds nothing
	Since        int64       `json:"since,omitempty"` // when it lost touch with the majority, in unix ms: it lacks what was written later
	PrimarySlots int         `json:"primary_slots"`   // afterwards
}

// witness is what a node knows of its cluster.
type witness struct {
	Incarnation uint64 `json:"incarnation"`
	Leased      bool   `json:"leased"`
	Map         []byte `json:"map"` // of its cluster, or of the one whose place that has taken, if it has just followed

	Alone  time.Duration `json:"alone"`            // for how long no majority has answered it
	Voters []ring.NodeID `json:"voters,omitempty"` // none where Raft has told it nothing yet
}

// newer answers the newer one of two maps, the one found so far and that of a witness, and who votes by the log that it comes from. A node that was away for long may count on
// some that have lost their votes since: they would never elect a leader.
func (w *witness) newer(m *ring.Map, voters []ring.NodeID) (*ring.Map, []ring.NodeID) {
	knows, err := ring.UnmarshalMap(w.Map)
	newer := err == nil && knows.Epoch > m.Epoch
	if newer {
		m = knows
	}
	if len(w.Voters) > 0 && (newer || len(voters) == 0) {
		voters = w.Voters
	}
	return m, voters
}

// handleWitness answers a member.
func (h *succession) handleWitness(context.Context, bus.Peer, struct{}) (witness, error) {
	b, err := h.n.Map().MarshalBinary()
	return witness{Incarnation: h.n.dir.Incarnation(), Leased: h.n.LeaseUntil() > Mono(), Map: b, Alone: h.n.View().alone(), Voters: h.n.voters()}, err
}

// voters is who votes, as far as this node's Raft knows.
func (n *Plane) voters() (ids []ring.NodeID) {
	c := n.cons.Load()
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

// prospect is a recovery that could be made.
type prospect struct {
	Recovery
	was  string                 // the cluster's id
	stay map[ring.NodeID]uint64 // who answers, with its incarnation
	left []string               // bus addresses of those that do not
	next *ring.Map              // but for its cluster's id
}

// PlanRecovery says what Recover would do now.
func (n *Plane) PlanRecovery(ctx context.Context) (Recovery, error) {
	p, err := n.heritage.prospect(ctx)
	if err != nil {
		return Recovery{}, err
	}
	return p.Recovery, nil
}

// prospect asks everybody.
func (h *succession) prospect(ctx context.Context) (*prospect, error) {
	was, m, voters := h.n.dir.ClusterID(), h.n.Map(), h.n.voters()
	if h.n.cons.Load() == nil || m.Epoch == 0 {
		return nil, errNoCluster
	}
	if h.n.LeaseUntil() > Mono() {
		return nil, errLed
	}
	// By then the leases of all who were only stopped have run out: it shows that they were gone when the new cluster began. See served.
	if h.n.View().alone() < lostAfter*h.n.cfg.NodeTimeout {
		return nil, errSoon
	}
	if r := h.seek(ctx, h.n.peers.peerAddrs()); r.Cluster != "" {
		return nil, fmt.Errorf("control: the cluster goes on already, as %s, and this node is about to know", r.Cluster)
	}
	stay, since := map[ring.NodeID]uint64{}, map[ring.NodeID]int64{}
	for asked := map[ring.NodeID]bool{}; ; {
		heard, err := h.askWitnesses(ctx, m, asked)
		if err != nil {
			return nil, err
		}
		for id, w := range heard {
			stay[id], since[id] = w.Incarnation, time.Now().Add(-w.Alone).UnixMilli()
			m, voters = w.newer(m, voters)
		}
		if len(heard) == 0 { // each map may know of more nodes
			break
		}
	}
	if m.IndexOf(h.n.Self()) == ring.None {
		return nil, errGone
	}
	if _, ok := stay[h.n.Self()]; !ok || ctx.Err() != nil { // the process was stopped for a while, say: the plan would be one for others, or for nobody
		return nil, errSlow
	}
	answer := 0
	for _, id := range voters {
		if _, ok := stay[id]; ok {
			answer++
		}
	}
	if answer > len(voters)/2 {
		return nil, errElects
	}
	p, err := newProspect(m, stay)
	if err != nil {
		return nil, err
	}
	p.was = was
	for i := range p.Nodes {
		if node := &p.Nodes[i]; !node.Empty {
			node.Since = since[node.ID]
		}
	}
	return p, nil
}

// askWitnesses asks those of a map that have not been asked.
func (h *succession) askWitnesses(ctx context.Context, m *ring.Map, asked map[ring.NodeID]bool) (map[ring.NodeID]witness, error) {
	var ids []ring.NodeID
	for i := range m.Nodes {
		if id := m.Nodes[i].ID; !asked[id] {
			asked[id] = true
			ids = append(ids, id)
		}
	}
	ask := func(ctx context.Context, id ring.NodeID) (witness, error) {
		return Call[witness](ctx, h.n, id, "witness", struct{}{})
	}
	heard := map[ring.NodeID]witness{}
	var bad error
	rpc.Broadcast(ctx, ids, rpc.Limits{Timeout: witnessTimeout}, ask, func(i int, w witness, err error) {
		switch {
		case errors.Is(err, rpc.ErrUnknownCall):
			bad = fmt.Errorf("control: node %s is of an older version, which cannot follow: stop it first", m.Node(m.IndexOf(ids[i])).Addr)
		case err != nil:
			h.n.log.Debug("a node does not answer", "node", ids[i], "err", err)
		case w.Leased:
			bad = errLed
		case w.Alone < lostAfter*h.n.cfg.NodeTimeout:
			bad = errSoon
		default:
			heard[ids[i]] = w
		}
	})
	return heard, bad
}

// name is a short name for what a recovery goes by.
func (p *prospect) name(m *ring.Map) string {
	h := sha256.New()
	fmt.Fprintln(h, m.ClusterID, m.Epoch)
	for _, id := range sortedIDs(p.stay) {
		fmt.Fprintln(h, id, p.stay[id])
	}
	return hex.EncodeToString(h.Sum(nil)[:8])
}

// promiseRequest asks a node to follow another into a new cluster, which that one is about to begin.
type promiseRequest struct {
	By      ring.NodeID `json:"by"`
	At      string      `json:"at"` // bus address
	Cluster string      `json:"cluster"`
}

// promise is a request that a node has agreed to.
type promise struct {
	promiseRequest
	until time.Duration // Mono
}

// handlePromise agrees, if the node has not promised itself to another.
func (h *succession) handlePromise(_ context.Context, from bus.Peer, req promiseRequest) (struct{}, error) {
	if h.n.LeaseUntil() > Mono() {
		return struct{}{}, errLed
	}
	if string(req.By) != from.NodeID || !isID(req.Cluster) || len(req.At) > maxAddr {
		return struct{}{}, fmt.Errorf("%w: a promise", rpc.ErrCall)
	}
	h.Lock()
	defer h.Unlock()
	if h.promise.until > Mono() && h.promise.By != req.By {
		return struct{}{}, fmt.Errorf("control: node %s recovers the cluster just now", h.promise.By.Short())
	}
	if was := h.promise.Cluster; was != "" && was != req.Cluster {
		h.earlier = append(h.earlier[max(0, len(h.earlier)-maxFormer/2):], was)
	}
	h.promise = promise{req, Mono() + promiseFor}
	signal(h.wake)
	return struct{}{}, nil
}

// promised is the promise that holds; zero for none, and where this node is to begin the cluster itself.
func (h *succession) promised() promiseRequest {
	h.Lock()
	defer h.Unlock()
	if h.promise.until <= Mono() || h.promise.By == h.n.Self() {
		return promiseRequest{}
	}
	return h.promise.promiseRequest
}

// recovery is a cluster for keepCluster to begin.
type recovery struct {
	was     string // the cluster whose place it takes
	cluster string
	first   *ring.Map
	left    []string      // bus addresses of those that are given up
	by      time.Duration // Mono until which it may begin
	done    chan error    // capacity 1
}

// Recover has the nodes that answer go on as a new cluster, by a plan that PlanRecovery has made, and returns when this node has a lease there.
func (n *Plane) Recover(ctx context.Context, plan string) (Recovery, error) {
	p, err := n.heritage.prospect(ctx)
	if err != nil {
		return Recovery{}, err
	}
	if p.Plan != plan {
		return Recovery{}, errOtherPlan
	}
	r := &recovery{was: p.was, cluster: newClusterID(), left: p.left, by: Mono() + promiseFor/2, done: make(chan error, 1)}
	if r.first, err = p.next.Apply(ring.Form{ClusterID: r.cluster, HashKey: p.next.HashKey}); err != nil {
		return Recovery{}, err
	}
	req := promiseRequest{By: n.Self(), At: n.cfg.Self.Bus, Cluster: r.cluster}
	for _, id := range sortedIDs(p.stay) { // all begin with the same node, so that of several who are asked at once one gets all promises
		if _, err := Call[struct{}](ctx, n, id, "promise", req); err != nil {
			return Recovery{}, err
		}
	}
	select {
	case n.heritage.begin <- r:
	case <-ctx.Done():
		return Recovery{}, ctx.Err()
	case <-n.ctx.Done():
		return Recovery{}, n.ctx.Err()
	}
	select {
	case err = <-r.done:
	case <-ctx.Done():
		err = fmt.Errorf("control: beginning cluster %s takes long: %w", r.cluster, ctx.Err())
	}
	if err != nil {
		return Recovery{}, err
	}
	tick := time.NewTicker(servedEvery)
	defer tick.Stop()
	for n.LeaseUntil() <= Mono() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return Recovery{}, fmt.Errorf("control: cluster %s has begun, and serves nothing yet: %w", r.cluster, ctx.Err())
		}
	}
	p.Done = r.cluster
	return p.Recovery, nil
}

// anew is the file with the map with which a cluster begins that replaces another.
type anew struct {
	Cluster string `json:"cluster"`
	Map     []byte `json:"map"`
}

// refound begins the new cluster. After a crash, the node is either in the old cluster or in the new one, because the note
// of the map counts only in the new one.
func (h *succession) refound(ctx context.Context, r *recovery) error {
	switch {
	case h.n.LeaseUntil() > Mono():
		return errLed
	case Mono() > r.by, h.n.dir.ClusterID() != r.was:
		return errTooLate
	}
	if trouble := h.n.diskTrouble(); trouble != "" {
		return fmt.Errorf("control: the data directory cannot be written: %s", trouble)
	}
	b, err := r.first.MarshalBinary()
	if err != nil {
		return err
	}
	now := time.Now().UnixMilli()
	former := append(h.others(r.cluster, now), forerunner{ID: r.was, At: now, Left: r.left})
	if err := h.n.dir.write(anewFile, anew{r.cluster, b}); err != nil {
		return err
	}
	if err := h.n.dir.succeed(former...); err != nil {
		return err
	}
	if err := h.n.dir.enter(r.cluster, phaseBootstrapping); err != nil {
		return err
	}
	h.n.log.Warn("the cluster has lost its majority for good, and goes on as another with the nodes that answer", "was", r.was, "is", r.cluster, "nodes", len(r.first.Nodes))
	h.n.hint.Store(&rpc.LeaderHint{})
	h.n.changePart(ctx)
	return nil
}

// settledMap is Raft's state machine while its state is replaced: whatever the log and the snapshots say, the map is this one.
type settledMap struct{ m *ring.Map }

func (settledMap) Apply(*raft.Log) any { return nil }

func (s settledMap) Snapshot() (raft.FSMSnapshot, error) { return mapSnapshot(s), nil }

func (settledMap) Restore(r io.ReadCloser) error {
	_, err := io.Copy(io.Discard, r)
	return err
}
