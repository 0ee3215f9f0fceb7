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
	// admissionRetry is the wait between two checks whether the cluster of a node that has no lease yet still runs.
	admissionRetry = time.Second
	// admissionWarnEvery checks are worth a line in the log.
	admissionWarnEvery = 10
)

// ErrRefused is the error of a member whose cluster secret or password is refused by most of the other members.
var ErrRefused = errors.New("the cluster secret must be the same on all nodes, or the password if there is no secret; members that refuse this node")

// peerProbe is how the process at a bus address has answered the call "answers".
type peerProbe struct {
	answersReply
	addr string
	err  error
}

// refused reports whether a node runs there that this one cannot talk to. Which cluster it belongs to is unknown.
func (p *peerProbe) refused() bool {
	return errors.Is(p.err, bus.ErrSecret) || errors.Is(p.err, bus.ErrVersion)
}

// serves reports whether a node with a lease of the given cluster runs there; "" stands for any cluster.
func (p *peerProbe) serves(cluster string) bool {
	return p.Timeout != 0 && (cluster == "" || p.Cluster == cluster)
}

// probePeers asks each address once, all in parallel, for at most twinTimeout. The peers also look for a process with
// the node id twin, unless that is "".
func probePeers(ctx context.Context, c *rpc.Endpoint, addrs []string, twin ring.NodeID) []peerProbe {
	addrs = slices.Compact(slices.Sorted(slices.Values(addrs)))
	probes := make([]peerProbe, len(addrs))
	probe := func(ctx context.Context, addr string) (reply answersReply, err error) {
		err = c.Call(ctx, addr, "", "answers", answersRequest{twin}, &reply)
		return reply, err
	}
	rpc.Broadcast(ctx, addrs, rpc.Limits{Timeout: twinTimeout}, probe, func(i int, reply answersReply, err error) {
		probes[i] = peerProbe{reply, addrs[i], err}
	})
	return probes
}

// AwaitAdmission returns true when the node may present itself as started: it has had a lease, or it is a member of a
// cluster that is down. In the second case no lease can come before more nodes start, and whoever starts them one by
// one waits for this node. It returns false if ctx ends first, or if the node fails or has been removed.
func (n *Plane) AwaitAdmission(ctx context.Context) bool {
	ctx, cancel := context.WithCancel(ctx)
	down := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		if n.awaitClusterDown(ctx) {
			close(down)
		}
	})
	defer wg.Wait()
	defer cancel()
	select {
	case <-n.ready:
	case <-down:
	case <-n.failed:
	case <-n.removed:
	case <-ctx.Done():
	}
	return ctx.Err() == nil && n.Err() == nil && !n.isRemoved()
}

// awaitClusterDown returns true when this node is a member, and no other node serves or refuses it; false if ctx ends
// first. Nodes behind a network partition look like nodes that are down.
func (n *Plane) awaitClusterDown(ctx context.Context) bool {
	for round := 1; ; round++ {
		if cluster := n.dir.ClusterID(); cluster != "" {
			addrs := slices.Compact(slices.Sorted(slices.Values(n.peers.peerAddrs())))
			rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
			probes := probePeers(ctx, n.calls, addrs[:min(len(addrs), maxTwinAsked)], "")
			running := slices.IndexFunc(probes, func(p peerProbe) bool { return p.serves(cluster) || p.refused() })
			if running < 0 {
				return ctx.Err() == nil
			}
			if p := probes[running]; round%admissionWarnEvery == 0 {
				n.log.Warn("the client port stays closed until this node has joined its running cluster", "peer", p.addr, "err", p.err)
			}
		}
		select {
		case <-ctx.Done():
			return false
		case <-time.After(admissionRetry):
		}
	}
}
