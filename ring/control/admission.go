package control

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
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
	addr string
	err  error
}

// refused reports whether the peer has a different secret or an incompatible version. Its cluster is unknown.
func (p *peerProbe) refused() bool {
	return errors.Is(p.err, bus.ErrSecret) || errors.Is(p.err, bus.ErrVersion)
}

// serves reports whether the peer holds a lease in the given cluster; "" matches any cluster.
func (p *peerProbe) serves(cluster string) bool {
	return p.Timeout != 0 && (cluster == "" || p.Cluster == cluster)
}

// probePeers queries all addresses in parallel. Unless duplicateOf is "", the peers also look for a running process
// with that node ID.
func probePeers(ctx context.Context, c *rpc.Endpoint, addrs []string, duplicateOf ring.NodeID) []peerProbe {
	addrs = slices.Compact(slices.Sorted(slices.Values(addrs)))
	probes := make([]peerProbe, len(addrs))
	probe := func(ctx context.Context, addr string) (reply locateReply, err error) {
		err = c.Call(ctx, addr, "", "answers", locateRequest{duplicateOf}, &reply)
		return reply, err
	}
	rpc.Broadcast(ctx, addrs, rpc.Limits{Timeout: peerProbeTimeout}, probe, func(i int, reply locateReply, err error) {
		probes[i] = peerProbe{reply, addrs[i], err}
	})
	return probes
}

// AwaitAdmission returns true once the node may report itself as started: it has had a lease, or its cluster is down. A
// cluster that is down grants no lease until more nodes start, and a script that starts nodes one by one is waiting for
// this one. The same goes for a restoring node while slots wait. It returns false if ctx ends, or if the node fails or
// is removed.
func (pl *Plane) AwaitAdmission(ctx context.Context) bool {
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
			probes := probePeers(ctx, pl.calls, addrs[:min(len(addrs), maxProbedPeers)], "")
			running := slices.IndexFunc(probes, func(p peerProbe) bool { return p.serves(cluster) || p.refused() })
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
