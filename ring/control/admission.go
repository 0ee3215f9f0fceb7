package control

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

const (
	// admissionRetry is how often a node without a lease checks whether its cluster is still running.
	admissionRetry = time.Second
	// admissionWarnEvery is the number of checks between two warnings.
	admissionWarnEvery = 10
)

// ErrRefused means that most other members reject this member's cluster secret or password.
var ErrRefused = errors.New("the cluster secret must be the same on all nodes, or the password if there is no secret; members that reject this node")

// peerProbe is the result of the "answers" RPC to one bus address.
type peerProbe struct {
	locateReply
	addr    string
	err     error
	refused bool // the peer may be a member, and has other credentials or an incompatible version
}

// serves reports whether the peer holds a lease in the given cluster; "" matches any cluster.
func (p *peerProbe) serves(cluster string) bool {
	return p.Timeout != 0 && (cluster == "" || p.Cluster == cluster)
}

// probePeers queries all addresses in parallel. Unless duplicateOf is "", the peers also look for a running process
// with that node ID.
func (d *Dir) probePeers(ctx context.Context, c *rpc.Endpoint, id bus.Identity, addrs []string, duplicateOf ring.NodeID) []peerProbe {
	addrs = slices.Compact(slices.Sorted(slices.Values(addrs)))
	probes := make([]peerProbe, len(addrs))
	probe := func(limited context.Context, addr string) (p peerProbe, err error) {
		err = c.Call(limited, addr, "", "answers", locateRequest{duplicateOf}, &p.locateReply)
		p.refused = errors.Is(err, bus.ErrVersion) || errors.Is(err, bus.ErrSecret) && d.mayBeMember(ctx, addr, id)
		return p, err
	}
	rpc.Broadcast(ctx, addrs, rpc.Limits{Timeout: peerProbeTimeout}, probe, func(i int, p peerProbe, err error) {
		p.addr, p.err = addrs[i], err
		probes[i] = p
	})
	return probes
}

// mayBeMember reports whether the process that has refused this node at addr may belong to its cluster. A node that is
// too old to say so may be a member only if the cluster had such nodes.
func (d *Dir) mayBeMember(ctx context.Context, addr string, id bus.Identity) bool {
	if answer := bus.QueryMembership(ctx, addr, id); answer != bus.MaybeMember {
		return answer == bus.Member
	}
	var levels map[ring.NodeID]int
	_, err := d.read(levelsFile, &levels)
	return err != nil || len(levels) == 0 || slices.Min(slices.Collect(maps.Values(levels))) < feature.PartialFailures
}

// AwaitAdmission returns true once the node may report itself as started: it has had a lease, or its cluster is down. A
// cluster that is down grants no lease until more nodes start, and a script that starts nodes one by one is waiting for
// this one. The same goes for a restoring node while slots wait. It returns false if ctx ends, or if the node fails or
// is removed.
func (pl *Plane) AwaitAdmission(ctx context.Context) bool {
	pl.Kick() // the first lease may have come before the server could report, or learn of it
	ctx, cancel := context.WithCancel(ctx)
	down := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		if pl.awaitClusterDown(ctx) {
			close(down)
		}
	})
	defer wg.Wait()
	defer cancel()
	select {
	case <-pl.ready:
	case <-down:
	case <-pl.failed:
	case <-pl.removed:
	case <-ctx.Done():
	}
	pl.discovery.awaitFormed(ctx)
	return ctx.Err() == nil && pl.Err() == nil && !pl.isRemoved()
}

// awaitClusterDown returns true once this node is a member and no peer is serving or refusing it, or once it is
// restoring while slots wait. It returns false if ctx ends first. Partitioned peers look like peers that are down.
func (pl *Plane) awaitClusterDown(ctx context.Context) bool {
	for round := 1; ; round++ {
		if cluster := pl.dir.ClusterID(); cluster != "" {
			addrs := slices.Compact(slices.Sorted(slices.Values(pl.peers.peerAddrs())))
			rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
			probes := pl.dir.probePeers(ctx, pl.calls, pl.bus.Identity(), addrs[:min(len(addrs), maxProbedPeers)], "")
			running := slices.IndexFunc(probes, func(p peerProbe) bool { return p.serves(cluster) || p.refused })
			if running < 0 || pl.restoring() && pl.View().Waiting.Slots > 0 {
				return ctx.Err() == nil
			}
			if p := probes[running]; round%admissionWarnEvery == 0 {
				pl.log.Warn("the client port stays closed until this node has joined its running cluster", "peer", p.addr, "err", p.err)
			}
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(admissionRetry):
		}
	}
}
