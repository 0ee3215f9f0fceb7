package control

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/gossip"
)

// Where nodes are. While this node has a lease, the map knows best, because there is a leader who corrects it. Gossip would also
// believe a second process with the id of a node, which the leader refuses. Without a lease, gossip comes first, because it
// hears from the nodes themselves. The last resort is the peers file, which lets a cluster find itself again after all nodes
// were stopped.

// busAddr is where a node's bus is to be reached.
func (n *Plane) busAddr(id ring.NodeID) (string, error) {
	if id == n.Self() {
		return n.cfg.Self.Bus, nil
	}
	m := n.Map()
	agreed := m.Node(m.IndexOf(id))
	if agreed != nil && agreed.Bus != "" && n.LeaseUntil() > Mono() {
		return agreed.Bus, nil
	}
	var heard gossip.Member
	if g := n.gossip.Load(); g != nil {
		heard, _ = g.Lookup(id)
	}
	if heard.Bus != "" && heard.State != gossip.Dead && (agreed == nil || agreed.Incarnation <= heard.Incarnation) {
		return heard.Bus, nil
	}
	if agreed != nil && agreed.Bus != "" {
		return agreed.Bus, nil
	}
	n.peers.Lock()
	addr := n.peers.bus[id]
	n.peers.Unlock()
	if addr == "" {
		return "", fmt.Errorf("%w %s", errNoAddress, id.Short())
	}
	return addr, nil
}

// peerAddrs lists where other nodes of the cluster may be: by the map, the peers file and --join.
func (n *Plane) peerAddrs() []string {
	var out []string
	m := n.Map()
	for i := range m.Nodes {
		if m.Nodes[i].ID != n.Self() {
			out = append(out, m.Nodes[i].Bus)
		}
	}
	n.peers.Lock()
	for _, addr := range n.peers.bus {
		out = append(out, addr)
	}
	n.peers.Unlock()
	for _, client := range n.cfg.Join {
		if addr, err := busOf(client); err == nil && addr != n.cfg.Self.Bus {
			out = append(out, addr)
		}
	}
	return out
}

// heard takes a hint of gossip.
func (n *Plane) heard(e gossip.Event) {
	signal(n.stale)
	if l := n.lead.Load(); l != nil {
		signal(l.events)
	}
	if e.Member.State == gossip.Alive && e.Member.ID != n.Self() && n.lead.Load() == nil && n.leader().ID == "" {
		signal(n.kick) // perhaps it knows who leads
	}
}

// ReportFailure says that a bus connection to a node broke. This is a hint for the leader.
func (n *Plane) ReportFailure(id ring.NodeID) {
	if g := n.gossip.Load(); g != nil {
		g.ReportFailure(id)
	}
}

// saveAgain is the wait before files that could not be written are tried again.
const saveAgain = 2 * time.Second

// keepPeers writes the files of peers, levels and shard ports when they have become untrue, at most once every NodeTimeout, and a last time at the end.
func (n *Plane) keepPeers(ctx context.Context) {
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			n.savePeers()
			return
		case <-n.stale:
		case <-again:
		}
		again = nil
		if !n.savePeers() {
			again = time.After(saveAgain)
		}
		select {
		case <-ctx.Done():
		case <-time.After(n.cfg.NodeTimeout):
		}
	}
}

// savePeers reports false if it could not write.
func (n *Plane) savePeers() bool {
	if err := n.levels.save(n.dir); err != nil {
		n.log.Error("writing the levels file", "err", err)
		return false
	}
	if err := n.shards.save(n); err != nil {
		n.log.Error("writing where shard ports are", "err", err)
		return false
	}
	m := n.Map()
	if m.Epoch == 0 {
		return true // not a member yet: the file keeps what it knew
	}
	now := map[ring.NodeID]string{}
	for i := range m.Nodes {
		if id := m.Nodes[i].ID; id != n.Self() {
			if addr, err := n.busAddr(id); err == nil {
				now[id] = addr
			}
		}
	}
	n.peers.Lock()
	if n.LeaseUntil() < Mono() {
		// Out of touch, the map may be an old one, as after a start: it adds to what the file knows and takes nothing away.
		for id, addr := range n.peers.bus {
			if now[id] == "" {
				now[id] = addr
			}
		}
	}
	same := maps.Equal(now, n.peers.bus) && !n.peers.unsaved
	n.peers.bus, n.peers.unsaved = now, !same
	n.peers.Unlock()
	if same {
		return true
	}
	if err := n.dir.write(peersFile, now); err != nil {
		n.log.Error("writing the peers file", "err", err)
		return false
	}
	n.peers.Lock()
	n.peers.unsaved = false
	n.peers.Unlock()
	return true
}

// leader is who leads, as far as this node knows: by Raft, or as it last heard; zero when it does not know.
func (n *Plane) leader() rpc.LeaderHint {
	if c := n.cons.Load(); c != nil {
		// A Raft that waits for its disk does not know that another leads.
		if _, id := c.LeaderWithID(); id != "" && (ring.NodeID(id) != n.Self() || n.lead.Load() != nil || !c.trans.silent.Load()) {
			addr, _ := n.busAddr(ring.NodeID(id))
			return rpc.LeaderHint{ID: ring.NodeID(id), Bus: addr}
		}
	}
	return *n.hint.Load()
}

// observe asks for a lease at once when Raft names a new leader, instead of waiting for an old one that may be gone.
func (n *Plane) observe(ctx context.Context) {
	c := n.cons.Load()
	seen := make(chan raft.Observation, 16) // changes of leader; Raft drops what does not fit
	o := raft.NewObserver(seen, false, func(o *raft.Observation) bool {
		_, ok := o.Data.(raft.LeaderObservation)
		return ok
	})
	c.RegisterObserver(o)
	defer c.DeregisterObserver(o)
	for {
		select {
		case <-ctx.Done():
			return
		case ob := <-seen:
			if ob.Data.(raft.LeaderObservation).LeaderID == "" {
				continue
			}
			if cancel := n.askCancel.Load(); cancel != nil {
				(*cancel)()
			}
			signal(n.kick)
		}
	}
}
