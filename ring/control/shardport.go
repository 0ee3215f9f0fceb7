package control

import (
	"errors"
	"maps"
	"net"
	"strconv"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/hostname"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// A cluster bootstrapped by a version without shard ports (see docs/internals/design.md) does not advertise them by
// default, because a firewall may block the new ports. Each member stores which kind of cluster it is in.

// AdvertisesShardPorts reports whether the cluster advertises default shard ports to clients.
func (d *Dir) AdvertisesShardPorts() bool { return d.cluster.Load().ShardPorts }

func (d *Dir) setShardPorts(named bool) error {
	d.clusterMu.Lock()
	defer d.clusterMu.Unlock()
	cs := *d.cluster.Load()
	if cs.ShardPorts == named {
		return nil
	}
	cs.ShardPorts = named
	return d.setCluster(cs)
}

// PeerUsesPort reports whether host and port are the last known client or bus address of another member.
func (d *Dir) PeerUsesPort(host string, port int) bool {
	var peers map[ring.NodeID]string
	if _, err := d.read(peersFile, &peers); err != nil {
		return false // Start reports the error
	}
	for _, addr := range peers {
		at, text, _ := net.SplitHostPort(addr)
		if bus, _ := strconv.Atoi(text); at == host && (port == bus || port == bus-BusOffset) {
			return true
		}
	}
	return false
}

// TLSPortOf returns the TLS port that the node of a data directory has last advertised, or 0 if none is known.
func TLSPortOf(path string) int {
	var node nodeState
	var ports map[ring.NodeID]TLSPorts
	d := &Dir{path: path}
	_, _ = d.read(nodeFile, &node)
	_, _ = d.read(tlsPortsFile, &ports)
	return ports[node.ID].Port
}

// shardPorts persists all nodes' shard ports, TLS ports and hostnames, so that a starting node can advertise them
// before it reaches the leader. Some clients ask only once. It also persists NodeView.HasJoin, which a missing member
// cannot report after a full restart.
type shardPorts struct {
	saved atomic.Pointer[map[ring.NodeID]int]
	names atomic.Pointer[map[ring.NodeID]string]
	tls   atomic.Pointer[map[ring.NodeID]TLSPorts]
	joins atomic.Pointer[map[ring.NodeID]bool]
}

// load seeds the node's first View with the saved ports and hostnames.
func (p *shardPorts) load(n *Plane) error {
	saved := map[ring.NodeID]int{}
	if _, err := n.dir.read(shardsFile, &saved); err != nil {
		return err
	}
	p.saved.Store(&saved)
	v := &View{Nodes: make(map[ring.NodeID]NodeView, len(saved))}
	for id, port := range saved {
		if controller.ValidPort(port) {
			v.Nodes[id] = NodeView{ShardPort: port}
		}
	}
	names := map[ring.NodeID]string{}
	if _, err := n.dir.read(hostnamesFile, &names); err != nil {
		return err
	}
	p.names.Store(&names)
	for id, name := range names {
		if hostname.Check(name) == nil {
			v.Nodes[id] = NodeView{ShardPort: v.Nodes[id].ShardPort, Hostname: name}
		}
	}
	tls := map[ring.NodeID]TLSPorts{}
	if _, err := n.dir.read(tlsPortsFile, &tls); err != nil {
		return err
	}
	p.tls.Store(&tls)
	for id, ports := range tls {
		if node := v.Nodes[id]; controller.ValidTLSPorts(ports) {
			node.TLSPorts = ports
			v.Nodes[id] = node
		}
	}
	joins := map[ring.NodeID]bool{}
	if _, err := n.dir.read(joinersFile, &joins); err != nil {
		return err
	}
	p.joins.Store(&joins)
	for id, hasJoin := range joins {
		node := v.Nodes[id]
		node.HasJoin = hasJoin
		v.Nodes[id] = node
	}
	n.view.Store(v)
	return nil
}

// changed reports whether v differs from the saved state.
func (p *shardPorts) changed(n *Plane, v *View) bool {
	samePorts := maps.Equal(shardPortsIn(v), *p.saved.Load()) && maps.Equal(tlsPortsIn(v), *p.tls.Load())
	same := samePorts && maps.Equal(hostnamesIn(v), *p.names.Load()) && maps.Equal(joinersIn(v), *p.joins.Load())
	return !same || v.ShardPorts && !n.dir.AdvertisesShardPorts()
}

// save persists the ports and hostnames in the current View. A node that joined with an older version learns here
// that the cluster advertises shard ports.
func (p *shardPorts) save(n *Plane) error {
	v := n.View()
	if v.Leader == "" {
		return nil // no view from a leader yet
	}
	if v.ShardPorts {
		if err := n.dir.setShardPorts(true); err != nil {
			return err
		}
	}
	return errors.Join(saveChanged(n.dir, shardsFile, &p.saved, shardPortsIn(v)), saveChanged(n.dir, hostnamesFile, &p.names, hostnamesIn(v)),
		saveChanged(n.dir, tlsPortsFile, &p.tls, tlsPortsIn(v)), saveChanged(n.dir, joinersFile, &p.joins, joinersIn(v)))
}

// saveChanged writes now to the file, unless it equals saved.
func saveChanged[V comparable](dir *Dir, file string, saved *atomic.Pointer[map[ring.NodeID]V], now map[ring.NodeID]V) error {
	if maps.Equal(now, *saved.Load()) {
		return nil
	}
	err := dir.write(file, now)
	if err == nil {
		saved.Store(&now)
	}
	return err
}

func shardPortsIn(v *View) map[ring.NodeID]int {
	return nonZeroByNode(v, func(n NodeView) int { return n.ShardPort })
}

func hostnamesIn(v *View) map[ring.NodeID]string {
	return nonZeroByNode(v, func(n NodeView) string { return n.Hostname })
}

func tlsPortsIn(v *View) map[ring.NodeID]TLSPorts {
	return nonZeroByNode(v, func(n NodeView) TLSPorts { return n.TLSPorts })
}

func joinersIn(v *View) map[ring.NodeID]bool {
	return nonZeroByNode(v, func(n NodeView) bool { return n.HasJoin })
}

func nonZeroByNode[V comparable](v *View, field func(NodeView) V) map[ring.NodeID]V {
	var zero V
	values := map[ring.NodeID]V{}
	for id, node := range v.Nodes {
		if value := field(node); value != zero {
			values[id] = value
		}
	}
	return values
}
