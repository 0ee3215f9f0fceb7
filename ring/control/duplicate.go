package control

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// A cloned data directory gives two processes one node ID. Both would vote and serve the same slots, so the later one
// must exit. It looks for the other before it opens its port (CheckDuplicate), because its Raft could vote before its
// first lease request. In case the other was unreachable then, the leader checks too (leadership.findDuplicate).

// ErrDuplicateNode means that another running process has this node's ID.
var ErrDuplicateNode = errors.New("another process is already running as this node, from a copy of its data directory")

const (
	peerProbeTimeout = time.Second
	// duplicateDialTimeout bounds a dial made on behalf of a probing peer.
	duplicateDialTimeout = peerProbeTimeout / 2
	// maxProbedPeers can be small, because each peer knows the addresses of all members.
	maxProbedPeers = 16
)

// locateRequest asks a peer whether Node is running at the address that the peer has for it.
type locateRequest struct {
	Node ring.NodeID `json:"node"`
}

// locateReply has the bus address at which the node is running, or "".
type locateReply struct {
	Bus string `json:"bus,omitempty"`

	// The responder's own cluster ID and NodeTimeout, set only while it holds a lease.
	Cluster string        `json:"cluster,omitempty"`
	Timeout time.Duration `json:"timeout,omitempty"`
	// MayMix means that the cluster accepts a node with another timeout.
	MayMix bool `json:"may_mix,omitempty"`
}

// CheckDuplicate probes the node's last address and its peers, and returns ErrDuplicateNode if another process has this
// node's ID. It must be called before this process listens on the bus. If no peer replies, the node may start.
//
// It returns ErrNodeTimeout if a serving member requires another nodeTimeout (0 matches any), and ErrRefused if no
// serving member accepts this node and most members reject its secret. Other processes at their addresses do not count.
func (d *Dir) CheckDuplicate(ctx context.Context, id bus.Identity, join []string, nodeTimeout time.Duration) error {
	var addrs []string
	peers := map[ring.NodeID]string{}
	if _, err := d.read(peersFile, &peers); err != nil {
		return err
	}
	for _, addr := range peers {
		addrs = append(addrs, addr)
	}
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	addrs = addrs[:min(len(addrs), maxProbedPeers)]
	members := slices.Clone(addrs)
	for _, client := range join[:min(len(join), maxProbedPeers)] {
		if addr, err := busAddrOf(client); err == nil {
			addrs = append(addrs, addr)
		}
	}
	if d.node.Bus != "" {
		addrs = append(addrs, d.node.Bus)
	}

	c := rpc.NewEndpoint(ctx, id, slog.New(slog.DiscardHandler))
	defer c.Close()
	var other, reason error
	served, refusals := false, 0
	for _, p := range d.probePeers(ctx, c, id, addrs, d.NodeID()) {
		switch {
		case errors.Is(p.err, bus.ErrSelf):
			return d.duplicateError(p.addr)
		case p.Bus != "":
			return d.duplicateError(p.Bus)
		case p.addr == d.node.Bus: // a node of any cluster may have the old address by now
		case p.refused && slices.Contains(members, p.addr):
			refusals, reason = refusals+1, p.err
		case p.serves(d.ClusterID()):
			served = true
			if nodeTimeout != 0 && p.Timeout != nodeTimeout && !p.MayMix {
				other = fmt.Errorf("%w: %v here, %v in the cluster", ErrNodeTimeout, nodeTimeout, p.Timeout)
			}
		}
	}
	if d.ClusterID() != "" && !served && 2*refusals > len(members) {
		return fmt.Errorf("%w: %d of %d (%w)", ErrRefused, refusals, len(members), reason)
	}
	return other
}

func (d *Dir) duplicateError(addr string) error {
	return fmt.Errorf("%w: node %s is at bus address %s. To add a node, use another --dir; to use %s, stop the other process first",
		ErrDuplicateNode, d.NodeID().Short(), addr, d.path)
}

func (pl *Plane) handleLocate(ctx context.Context, _ bus.Peer, req locateRequest) (reply locateReply, err error) {
	if pl.LeaseUntil() > Mono() {
		reply.Cluster, reply.Timeout = pl.dir.ClusterID(), pl.cfg.NodeTimeout
		reply.MayMix = controller.MayMixTimeouts(pl.Map(), pl.Level())
	}
	if addr, err := pl.peers.busAddr(req.Node); err == nil && pl.runsAt(ctx, req.Node, addr) {
		reply.Bus = addr
	}
	return reply, nil
}

// runsAt reports whether node id completes a handshake at addr.
func (pl *Plane) runsAt(ctx context.Context, id ring.NodeID, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, duplicateDialTimeout)
	defer cancel()
	nc, _, err := bus.Dial(ctx, addr, bus.KindControl, pl.bus.Identity(), string(id))
	if err != nil {
		return false
	}
	_ = nc.Close()
	return true
}

// findDuplicate returns the bus address of an earlier incarnation of the node that is still running, or "". One with
// the same address must have exited, or the new one could not listen there.
func (l *leadership) findDuplicate(ctx context.Context, now ring.Node) (at string) {
	m := l.plane.Map()
	was := m.Node(m.IndexOf(now.ID))
	if was == nil || now.Incarnation <= was.Incarnation || was.Bus == now.Bus {
		return ""
	}
	l.mu.Lock()
	v := l.mu.nodes[now.ID]
	// The new incarnation may be accepted already, but not yet in the map.
	known := v != nil && v.Advertised != nil && v.Advertised.Incarnation == now.Incarnation
	silent := Mono() - l.since
	if v != nil {
		silent = Mono() - max(v.LastRequest, l.since)
	}
	l.mu.Unlock()
	if known || silent > l.plane.longestTimeout()*controller.DownAfter/8 || !l.plane.runsAt(ctx, now.ID, was.Bus) {
		return ""
	}
	return was.Bus
}

// staleIncarnationReply replies to a process whose incarnation is older than the map's.
func (l *leadership) staleIncarnationReply(ctx context.Context, later *ring.Node, req leaseRequest) (leaseReply, error) {
	if later.Bus != req.Node.Bus && l.plane.runsAt(ctx, later.ID, later.Bus) {
		return l.duplicateReply(later.Bus, req)
	}
	if req.Level < feature.DuplicateNodeReply {
		return leaseReply{}, fmt.Errorf("the data directory of node %s is a stale copy: start the node with another --dir and --join", later.ID.Short())
	}
	return leaseReply{Term: l.term, LaterIncarnation: later.Incarnation}, nil
}

func (l *leadership) duplicateReply(at string, req leaseRequest) (leaseReply, error) {
	if req.Level < feature.DuplicateNodeReply {
		return leaseReply{}, fmt.Errorf("%w: node %s is at bus address %s", ErrDuplicateNode, req.Node.ID.Short(), at)
	}
	return leaseReply{Term: l.term, DuplicateAddr: at}, nil
}

// handleFatalReply fails this node and returns true if the leader says that it is a duplicate, outdated or diverged.
func (lc *leaseClient) handleFatalReply(reply leaseReply) bool {
	switch {
	case reply.DuplicateAddr != "":
		lc.plane.fail(lc.plane.dir.duplicateError(reply.DuplicateAddr))
	case reply.LaterIncarnation != 0:
		if err := lc.plane.dir.raiseIncarnation(reply.LaterIncarnation); err != nil {
			lc.plane.log.Error("could not save this node's new incarnation number", "err", err)
		} else {
			lc.plane.fail(ErrRestartRequired)
		}
	case reply.Diverged:
		if err := lc.plane.markDiverged(); err != nil {
			lc.plane.log.Error("could not mark the Raft log as diverged", "err", err)
		}
	default:
		return false
	}
	return true
}

// selfRedirectTimeouts is how many NodeTimeouts peers may wrongly name this node as leader. That is normal between a
// restart and the next election. If it lasts longer, a duplicate of this node may be leading.
const selfRedirectTimeouts = 5

// selfRedirects holds the Mono times of the first and latest in a series of redirects to this node.
type selfRedirects struct{ since, last time.Duration }

// onSelfRedirect handles a peer's claim that this node is the leader.
func (lc *leaseClient) onSelfRedirect(ctx context.Context, said rpc.LeaderHint) error {
	now, was := Mono(), lc.selfRedirects
	lc.selfRedirects.last = now
	switch {
	case lc.plane.cons.Load().State() == raft.Leader || now-was.last > lc.plane.cfg.NodeTimeout:
		lc.selfRedirects.since = now
	case now-was.since > selfRedirectTimeouts*lc.plane.longestTimeout() && lc.duplicateRunsAt(ctx, said.Bus):
		lc.plane.fail(lc.plane.dir.duplicateError(said.Bus))
	}
	return ErrNoLeader
}

func (lc *leaseClient) duplicateRunsAt(ctx context.Context, addr string) bool {
	return addr != "" && addr != lc.plane.cfg.Self.Bus && errors.Is(lc.plane.calls.Call(ctx, addr, "", "answers", locateRequest{lc.plane.Self()}, &locateReply{}), bus.ErrSelf)
}

// fail records a fatal error and revokes the lease permanently.
func (pl *Plane) fail(err error) {
	pl.failOnce.Do(func() {
		pl.failure = err
		close(pl.failed)
		pl.leaseUntil.Store(0)
	})
}

// Failed is closed when this process must stop acting as its node. Err returns the reason.
func (pl *Plane) Failed() <-chan struct{} { return pl.failed }

// Err returns nil until Failed is closed, and then the reason, such as ErrDuplicateNode or ErrRestartRequired.
func (pl *Plane) Err() error {
	select {
	case <-pl.failed:
		return pl.failure
	default:
		return nil
	}
}
