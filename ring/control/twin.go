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
)

// If a data directory is copied, two processes have one node id. Both would vote in Raft and serve the same slots, so only
// one of them may live. The later one is refused in two ways. Before it opens its port, it asks whether anybody answers
// for its id (RefuseTwin). That fails if the other process can't be reached just then. So the leader also refuses it until
// the other one is gone (leadership.refuseTwin).
//
// Rejected: to leave it to the leader alone, because the copy's Raft would vote before it asks for a lease.

// ErrTwin is the error of a process if another one lives that has the same node id.
var ErrTwin = errors.New("another process runs as this node already, from a copy of the data directory")

const (
	// twinTimeout bounds the search for a process with the same node id.
	twinTimeout = time.Second
	// twinDialTimeout bounds one connection to where such a one may be, made for who searches.
	twinDialTimeout = twinTimeout / 2
	// maxTwinAsked is how many nodes are asked for it: each knows where the members are.
	maxTwinAsked = 16
)

// answersRequest asks another node whether anybody answers for a node id at the address that it knows.
type answersRequest struct {
	Node ring.NodeID `json:"node"`
}

// answersReply has the bus address at which somebody answers; "" if nobody does.
type answersReply struct {
	Bus string `json:"bus,omitempty"`

	// Of the asked node itself, while it has a lease: see ErrNodeTimeout.
	Cluster string        `json:"cluster,omitempty"`
	Timeout time.Duration `json:"timeout,omitempty"`
}

// ErrNodeTimeout is the error of a process whose NodeTimeout differs from that of its running cluster. The leader would
// give it no lease. And if it came to lead itself, it would give no lease to the nodes that have the data.
var ErrNodeTimeout = errors.New("the node timeout must be the same on all nodes")

// RefuseTwin returns ErrTwin if another process lives that has the same node id. It must be called before this process
// listens on the bus, so that whoever answers for the id is another one. It asks where the node was last, and asks nodes
// of the cluster where they know it to be. If nobody answers, the node may start, because it may be the first. The error
// is ErrNodeTimeout if a node of its cluster serves with another nodeTimeout; 0 stands for any. It is ErrRefused if
// none serves that accepts this node, and most of the other members refuse its secret.
func (d *Dir) RefuseTwin(ctx context.Context, id bus.Identity, join []string, nodeTimeout time.Duration) error {
	var addrs []string
	peers := map[ring.NodeID]string{}
	if _, err := d.read(peersFile, &peers); err != nil {
		return err
	}
	for _, addr := range peers {
		addrs = append(addrs, addr)
	}
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	addrs = addrs[:min(len(addrs), maxTwinAsked)]
	members := slices.Clone(addrs)
	for _, client := range join[:min(len(join), maxTwinAsked)] {
		if addr, err := busOf(client); err == nil {
			addrs = append(addrs, addr)
		}
	}
	if d.node.Bus != "" {
		addrs = append(addrs, d.node.Bus)
	}

	c := rpc.NewEndpoint(ctx, id, slog.New(slog.DiscardHandler))
	defer c.Close()
	var other error
	served, refusals := false, 0
	for _, p := range probePeers(ctx, c, addrs, d.NodeID()) {
		switch {
		case errors.Is(p.err, bus.ErrSelf):
			return d.twinAt(p.addr)
		case p.Bus != "":
			return d.twinAt(p.Bus)
		case p.addr == d.node.Bus: // who is there now may be of any cluster
		case p.refused() && slices.Contains(members, p.addr):
			refusals++
		case p.serves(d.ClusterID()):
			served = true
			if nodeTimeout != 0 && p.Timeout != nodeTimeout {
				other = fmt.Errorf("%w: %v here, %v in the cluster", ErrNodeTimeout, nodeTimeout, p.Timeout)
			}
		}
	}
	if d.ClusterID() != "" && !served && 2*refusals > len(members) {
		return fmt.Errorf("%w: %d of %d", ErrRefused, refusals, len(members))
	}
	return other
}

func (d *Dir) twinAt(addr string) error {
	return fmt.Errorf("%w: node %s lives with its bus at %s. Start this one on a new directory to have one more node; %s is of use again once the other has stopped",
		ErrTwin, d.NodeID().Short(), addr, d.path)
}

// handleAnswers finds out whether anybody answers for a node id.
func (n *Plane) handleAnswers(ctx context.Context, _ bus.Peer, req answersRequest) (reply answersReply, err error) {
	if n.LeaseUntil() > Mono() {
		reply.Cluster, reply.Timeout = n.dir.ClusterID(), n.cfg.NodeTimeout
	}
	if addr, err := n.peers.busAddr(req.Node); err == nil && n.answers(ctx, req.Node, addr) {
		reply.Bus = addr
	}
	return reply, nil
}

// answers reports whether a process of that node id answers at a bus address.
func (n *Plane) answers(ctx context.Context, id ring.NodeID, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, twinDialTimeout)
	defer cancel()
	nc, _, err := bus.Dial(ctx, addr, bus.KindControl, n.bus.Identity(), string(id))
	if err != nil {
		return false
	}
	_ = nc.Close()
	return true
}

// refuseTwin looks, on the leader, whether an earlier start of a node still lives that wants to join or to have a lease.
// It returns the address of that process, or "". If it had the same address as the new one, it has ended, because the new
// one could not listen there otherwise.
func (l *leadership) refuseTwin(ctx context.Context, now ring.Node) (at string) {
	m := l.n.Map()
	was := m.Node(m.IndexOf(now.ID))
	if was == nil || now.Incarnation <= was.Incarnation || was.Bus == now.Bus {
		return ""
	}
	l.mu.Lock()
	v := l.mu.nodes[now.ID]
	known := v != nil && v.Describes != nil && v.Describes.Incarnation == now.Incarnation // it was let in, and the map follows
	silent := Mono() - l.since
	if v != nil {
		silent = Mono() - max(v.LastAsked, l.since)
	}
	l.mu.Unlock()
	if known || silent > l.n.cfg.NodeTimeout*downAfter/8 || !l.n.answers(ctx, now.ID, was.Bus) {
		return ""
	}
	return was.Bus
}

// outlive answers a process whose start is earlier than the one that the map speaks of.
func (l *leadership) outlive(ctx context.Context, later *ring.Node, req leaseRequest) (leaseReply, error) {
	if later.Bus != req.Node.Bus && l.n.answers(ctx, later.ID, later.Bus) {
		return l.twinReply(later.Bus, req)
	}
	if req.Level < feature.DuplicateNodeReply {
		return leaseReply{}, fmt.Errorf("control: the cluster knows of a later start of node %s: the data directory is an old copy", later.ID.Short())
	}
	return leaseReply{Term: l.term, Later: later.Incarnation}, nil
}

// twinReply answers a node if another process has its id.
func (l *leadership) twinReply(at string, req leaseRequest) (leaseReply, error) {
	if req.Level < feature.DuplicateNodeReply {
		return leaseReply{}, fmt.Errorf("%w: node %s lives with its bus at %s", ErrTwin, req.Node.ID.Short(), at)
	}
	return leaseReply{Term: l.term, Twin: at}, nil
}

// outlived decides what this node does when the leader names another start of it.
func (lc *leaseClient) outlived(reply leaseReply) bool {
	switch {
	case reply.Twin != "":
		lc.n.fail(lc.n.dir.twinAt(reply.Twin))
	case reply.Later != 0:
		if err := lc.n.dir.outgrow(reply.Later); err != nil {
			lc.n.log.Error("noting a later start of this node", "err", err)
		} else {
			lc.n.fail(ErrStartAnew)
		}
	case reply.Foreign:
		if err := lc.n.foreign(); err != nil {
			lc.n.log.Error("noting that the log is of a backup", "err", err)
		}
	default:
		return false
	}
	return true
}

// mistakenFor is how long, in multiples of NodeTimeout, others may take this node for the leader although it does not
// lead. After a restart they do so until there is a new leader. If it lasts longer, a process with the same id may be
// leading.
const mistakenFor = 5

// mistaken says since when others have named this node as the leader, and when they did so last: times on Mono.
type mistaken struct{ since, last time.Duration }

// mistook is called when another node has said that this one leads, at that address.
func (lc *leaseClient) mistook(ctx context.Context, said rpc.LeaderHint) error {
	now, was := Mono(), lc.mistaken
	lc.mistaken.last = now
	switch {
	case lc.n.cons.Load().State() == raft.Leader || now-was.last > lc.n.cfg.NodeTimeout:
		lc.mistaken.since = now
	case now-was.since > mistakenFor*lc.n.cfg.NodeTimeout && lc.twinAnswers(ctx, said.Bus):
		lc.n.fail(lc.n.dir.twinAt(said.Bus))
	}
	return ErrNoLeader
}

// twinAnswers reports whether another process with this node's id answers at a bus address.
func (lc *leaseClient) twinAnswers(ctx context.Context, addr string) bool {
	return addr != "" && addr != lc.n.cfg.Self.Bus && errors.Is(lc.n.calls.Call(ctx, addr, "", "answers", answersRequest{lc.n.Self()}, &answersReply{}), bus.ErrSelf)
}

// fail ends this node's part in the cluster. It has no lease from now on.
func (n *Plane) fail(err error) {
	n.failOnce.Do(func() {
		n.failure = err
		close(n.failed)
		n.leaseUntil.Store(0)
	})
}

// Failed is closed when this process can't be its node any more; Err says why.
func (n *Plane) Failed() <-chan struct{} { return n.failed }

// Err is why Failed is closed: it wraps ErrTwin, ErrStartAnew or ErrJoinsItself. nil while it is open.
func (n *Plane) Err() error {
	select {
	case <-n.failed:
		return n.failure
	default:
		return nil
	}
}
