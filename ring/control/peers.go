package control

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/gossip"
)

// While this node has a lease, the map is the best source of addresses: the leader keeps it current and, unlike gossip,
// rejects duplicate node IDs. Without a lease, gossip is fresher. The last resort is the peers file, which lets nodes
// find each other after a full cluster restart.

// addressBook resolves node IDs to bus addresses, and keeps the last known addresses in the peers file.
type addressBook struct {
	plane *Plane
	stale chan struct{} // capacity 1: addresses may have changed

	sync.Mutex
	bus     map[ring.NodeID]string // last known addresses
	unsaved bool                   // the addresses differ from those in peersFile
}

func (b *addressBook) busAddr(id ring.NodeID) (string, error) {
	if id == b.plane.Self() {
		return b.plane.cfg.Self.Bus, nil
	}
	m := b.plane.Map()
	agreed := m.Node(m.IndexOf(id))
	if agreed != nil && agreed.Bus != "" && b.plane.LeaseUntil() > Mono() {
		return agreed.Bus, nil
	}
	var heard gossip.Member
	if g := b.plane.gossip.Load(); g != nil {
		heard, _ = g.Lookup(id)
	}
	if heard.Bus != "" && heard.State != gossip.Dead && (agreed == nil || agreed.Incarnation <= heard.Incarnation) {
		return heard.Bus, nil
	}
	if agreed != nil && agreed.Bus != "" {
		return agreed.Bus, nil
	}
	b.Lock()
	addr := b.bus[id]
	b.Unlock()
	if addr == "" {
		return "", fmt.Errorf("%w %s", errNoAddress, id.Short())
	}
	return addr, nil
}

// peerAddrs returns the possible bus addresses of peers, from the map, the peers file and --join.
func (b *addressBook) peerAddrs() []string {
	var out []string
	m := b.plane.Map()
	for i := range m.Nodes {
		if m.Nodes[i].ID != b.plane.Self() {
			out = append(out, m.Nodes[i].Bus)
		}
	}
	b.Lock()
	for _, addr := range b.bus {
		out = append(out, addr)
	}
	b.Unlock()
	for _, client := range b.plane.cfg.Join {
		if addr, err := busAddrOf(client); err == nil && addr != b.plane.cfg.Self.Bus {
			out = append(out, addr)
		}
	}
	// If two members have swapped addresses, all of the above may lead each to itself.
	if previous := b.plane.dir.node.PreviousBus; previous != "" && slices.Contains(out, b.plane.cfg.Self.Bus) {
		out = append(out, previous)
	}
	return out
}

// saved returns the IDs and bus addresses of up to limit arbitrary peers from the peers file.
func (b *addressBook) saved(limit int) (peers []*ring.Node) {
	b.Lock()
	defer b.Unlock()
	for id, addr := range b.bus {
		peers = append(peers, &ring.Node{ID: id, Bus: addr})
	}
	return peers[:min(len(peers), limit)]
}

// OtherMembers returns the client addresses of the other members. A restarted node may have no current map until there
// is a quorum, so without a lease the result includes the peers file, with short IDs in place of addresses.
func (pl *Plane) OtherMembers() map[ring.NodeID]string {
	members := map[ring.NodeID]string{}
	if pl.LeaseUntil() <= Mono() {
		pl.peers.Lock()
		for id := range pl.peers.bus {
			members[id] = id.Short()
		}
		pl.peers.Unlock()
	}
	m := pl.Map()
	for i := range m.Nodes {
		members[m.Nodes[i].ID] = m.Nodes[i].Addr
	}
	delete(members, pl.Self())
	return members
}

func (pl *Plane) onGossipEvent(e gossip.Event) {
	signal(pl.peers.stale)
	if l := pl.lead.Load(); l != nil {
		signal(l.events)
	}
	if e.Member.State == gossip.Alive && e.Member.ID != pl.Self() && pl.lead.Load() == nil && pl.leader().ID == "" {
		signal(pl.lease.kick) // that peer may know the leader
	}
}

const saveRetry = 2 * time.Second

// persistLoop saves changed peer addresses, levels and shard ports at most once per NodeTimeout, and at shutdown.
func (b *addressBook) persistLoop(ctx context.Context) {
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			b.savePeers()
			return
		case <-b.stale:
		case <-again:
		}
		again = nil
		if !b.savePeers() {
			again = time.After(saveRetry)
		}
		select {
		case <-ctx.Done():
		case <-time.After(b.plane.cfg.NodeTimeout):
		}
	}
}

// savePeers writes the files that are out of date and reports whether it succeeded.
func (b *addressBook) savePeers() bool {
	if err := b.plane.levels.save(b.plane.dir); err != nil {
		b.plane.log.Error("could not write the levels file", "err", err)
		return false
	}
	if err := b.plane.shards.save(b.plane); err != nil {
		b.plane.log.Error("could not write the shard ports file", "err", err)
		return false
	}
	m := b.plane.Map()
	if m.Epoch == 0 {
		return true // not a member yet: keep the file as it is
	}
	now := map[ring.NodeID]string{}
	for i := range m.Nodes {
		if id := m.Nodes[i].ID; id != b.plane.Self() {
			if addr, err := b.busAddr(id); err == nil {
				now[id] = addr
			}
		}
	}
	b.Lock()
	if b.plane.LeaseUntil() < Mono() {
		// Without a lease the map may be stale, so do not remove any address.
		for id, addr := range b.bus {
			if now[id] == "" {
				now[id] = addr
			}
		}
	}
	same := maps.Equal(now, b.bus) && !b.unsaved
	b.bus, b.unsaved = now, !same
	b.Unlock()
	if same {
		return true
	}
	if err := b.plane.dir.write(peersFile, now); err != nil {
		b.plane.log.Error("could not write the peers file", "err", err)
		return false
	}
	b.Lock()
	b.unsaved = false
	b.Unlock()
	return true
}

// leader returns the leader according to Raft or the last redirect, or the zero value if it is unknown.
func (pl *Plane) leader() rpc.LeaderHint {
	if c := pl.cons.Load(); c != nil {
		// A Raft instance blocked on its disk may not know that it lost leadership.
		if _, id := c.LeaderWithID(); id != "" && (ring.NodeID(id) != pl.Self() || pl.lead.Load() != nil || !c.trans.silent.Load()) {
			addr, _ := pl.peers.busAddr(ring.NodeID(id))
			return rpc.LeaderHint{ID: ring.NodeID(id), Bus: addr}
		}
	}
	return *pl.hint.Load()
}

// observe aborts the lease request in flight and renews immediately when Raft reports a new leader.
func (pl *Plane) observe(ctx context.Context) {
	c := pl.cons.Load()
	seen := make(chan raft.Observation, 16) // Raft drops observations that do not fit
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
			if cancel := pl.lease.cancelRequest.Load(); cancel != nil {
				(*cancel)()
			}
			signal(pl.lease.kick)
		}
	}
}
