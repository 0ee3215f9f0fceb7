package control

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// The node that created a cluster usually has no --join. If it restarts without its data directory, it would create a
// second, empty cluster at the address that clients use. So members send invitations to the address of each missing
// member, and a new node listens for one before it bootstraps. If an invitation comes late, the node exits instead.
//
// If the missing member had --join, its replacement will too, and a node without one is unrelated. Such invitations
// have their own RPC, because version 0.3.0 would ignore a field that says so.

const (
	inviteCall       = "invite"
	inviteJoinerCall = "invite-joiner"

	// inviteWait is how long a new node listens before it bootstraps. It spans two invitations.
	inviteWait  = 250 * time.Millisecond
	inviteEvery = 100 * time.Millisecond
	// inviteFor is how long a member counts as missing after a failed dial, in NodeTimeouts. Then the view tells.
	inviteFor = 2
	// yieldFor is how long after it has bootstrapped a single node still gives way to an invitation. Later the address
	// is more likely reused on purpose, and the node has keys.
	yieldFor = time.Minute
)

// ErrSecondCluster means that this node has bootstrapped at the address of a member of a running cluster.
var ErrSecondCluster = errors.New("this node has created a new cluster, but its address belongs to a running one")

type invitation struct {
	Cluster string   `json:"cluster"`
	Addr    string   `json:"addr"`           // the sender's client address
	Join    []string `json:"join,omitempty"` // the sender's --join
}

// concerns reports whether a node with this configuration heeds the invitation. Addresses are reused, as those of pods
// are, so --join decides which cluster a node is meant for. A node that never bootstraps needs no invitation.
func (inv invitation) concerns(cfg *Config) bool {
	return len(cfg.Join) == 0 ||
		cfg.BootstrapExpect > 0 && slices.ContainsFunc(cfg.Join, func(seed string) bool { return slices.Contains(inv.Join, seed) })
}

// invitations sends and receives invitations.
type invitations struct {
	plane        *Plane
	listenUntil  time.Duration // Mono time
	received     chan string   // capacity 1: the client address of a member
	bootstrapped atomic.Int64  // Mono time at which this process has bootstrapped, or 0
	wake         chan struct{} // capacity 1: a dial has failed

	mu         sync.Mutex                    // guards dialFailed
	dialFailed map[ring.NodeID]time.Duration // Mono time of the last failed dial
}

func (in *invitations) init(pl *Plane) {
	in.plane, in.received, in.wake = pl, make(chan string, 1), make(chan struct{}, 1)
	in.dialFailed = map[ring.NodeID]time.Duration{}
}

// listen starts to accept invitations.
func (in *invitations) listen() {
	in.listenUntil = Mono() + inviteWait
	rpc.HandleOpen(in.plane.calls, inviteCall, in.handle)
	if len(in.plane.cfg.Join) > 0 {
		rpc.HandleOpen(in.plane.calls, inviteJoinerCall, in.handle)
	}
}

// await waits until the node has listened for inviteWait, unless nobody could invite it. It reports whether an
// invitation is pending.
func (in *invitations) await(ctx context.Context) bool {
	if isolated := in.plane.cfg.Isolated; isolated == nil || !isolated() {
		select {
		case <-ctx.Done():
		case <-time.After(in.listenUntil - Mono()):
		}
	}
	return len(in.received) > 0
}

// take returns the address in the pending invitation, or "".
func (in *invitations) take() string {
	select {
	case addr := <-in.received:
		return addr
	default:
		return ""
	}
}

func (in *invitations) handle(_ context.Context, from bus.Peer, req invitation) (struct{}, error) {
	pl := in.plane
	if from.Proof == bus.ProvedNothing && pl.dir.keys.HasPassword() {
		return struct{}{}, errors.New("an invitation needs this node's password")
	}
	sender := ring.Node{ID: ring.NodeID(from.NodeID), Addr: req.Addr, Bus: req.Addr}
	if _, err := busAddrOf(req.Addr); err != nil || sender.Validate() != nil {
		return struct{}{}, errors.New("the invitation has an invalid address")
	}
	switch own, at := pl.dir.ClusterID(), time.Duration(in.bootstrapped.Load()); {
	case !req.concerns(&pl.cfg):
	case own == "":
		select {
		case in.received <- req.Addr:
		default:
		}
	case own != req.Cluster && at != 0 && Mono()-at < yieldFor && len(pl.Map().Nodes) <= 1:
		// As a removed node, it does not serve its own cluster again when a supervisor restarts it.
		pl.fail(errors.Join(fmt.Errorf("%w: start it with --join %s", ErrSecondCluster, req.Addr), pl.dir.enter(own, phaseRemoved)))
	}
	return struct{}{}, nil
}

// DialFailed says that a member could not be reached. It is the earliest sign that its process has been replaced.
func (pl *Plane) DialFailed(id ring.NodeID) {
	in := &pl.invitations
	in.mu.Lock()
	in.dialFailed[id] = Mono()
	in.mu.Unlock()
	signal(in.wake)
}

// run sends invitations while members are missing.
func (in *invitations) run(ctx context.Context) {
	pl := in.plane
	calls := rpc.NewEndpoint(ctx, pl.clusterlessIdentity(), pl.log)
	defer calls.Close()
	ticks, ticker := clock.NewTicker(pl.cfg.NodeTimeout)
	defer ticker.Stop()
	var sending sync.WaitGroup
	defer sending.Wait()
	for {
		members, often := in.missing()
		for _, n := range members { // at most maxProbedPeers * peerProbeTimeout / inviteEvery calls are in flight
			call := inviteCall
			if pl.View().Nodes[n.ID].HasJoin {
				call = inviteJoinerCall
			}
			sending.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, peerProbeTimeout)
				defer cancel()
				_ = calls.Call(ctx, n.Bus, "", call, invitation{pl.dir.ClusterID(), pl.cfg.Self.Addr, pl.cfg.Join}, &struct{}{})
			})
		}
		if len(members) == 0 {
			calls.CloseIdle()
		} else {
			select {
			case <-ctx.Done():
				return
			case <-time.After(inviteEvery):
			}
		}
		if !often {
			select {
			case <-ctx.Done():
				return
			case <-ticks:
			case <-in.wake:
			}
		}
	}
}

// missing returns some missing members, and whether to invite them frequently. To bound the
// traffic in a large cluster, only its voters invite.
func (in *invitations) missing() (members []*ring.Node, often bool) {
	pl := in.plane
	m, view := pl.Map(), pl.View()
	if m.Epoch == 0 && view.NoQuorumSince != 0 && pl.cfg.AutoRecover {
		return pl.peers.saved(maxProbedPeers), true // a restarted survivor gets no map until it has recovered
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	maps.DeleteFunc(in.dialFailed, func(_ ring.NodeID, at time.Duration) bool { return Mono()-at > inviteFor*pl.cfg.NodeTimeout })
	if pl.isRemoved() || pl.departures.leaving.Load() || len(m.Nodes) > controller.MaxVoters && !view.Nodes[pl.Self()].Voter {
		return nil, false
	}
	inUse := map[string]bool{} // a replacement may have the address of a member that is down
	for i := range m.Nodes {
		n := &m.Nodes[i]
		_, failed := in.dialFailed[n.ID]
		if n.ID == pl.Self() || !failed && view.StateOf(n.ID, pl.Self()).Serving() {
			inUse[n.Bus] = true
		}
	}
	// Once the leader knows of an outage, its frequent invitations suffice.
	responsible := pl.lead.Load() != nil || view.NoQuorumSince != 0
	for _, i := range rand.Perm(len(m.Nodes)) {
		if n := &m.Nodes[i]; !inUse[n.Bus] && len(members) < maxProbedPeers {
			members, often = append(members, n), often || responsible || view.Nodes[n.ID].Outage.Since == 0
		}
	}
	return members, often
}
