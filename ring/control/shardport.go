package control

import (
	"errors"
	"maps"
	"net"
	"strconv"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/hostname"
	"github.com/ringcache/ringcache/ring"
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

// shardPorts persists all nodes' shard ports and hostnames, so that a starting node can advertise them before it
// reaches the leader. Some clients ask only once.
type shardPorts struct {
	saved atomic.Pointer[map[ring.NodeID]int]
	names atomic.Pointer[map[ring.NodeID]string]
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
		if validPort(port) {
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
	n.view.Store(v)
	return nil
}

// changed reports whether v differs from the saved state.
func (p *shardPorts) changed(n *Plane, v *View) bool {
	return v.ShardPorts && !n.dir.AdvertisesShardPorts() || !maps.Equal(v.shardPorts(), *p.saved.Load()) ||
		!maps.Equal(v.hostnames(), *p.names.Load())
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
	return errors.Join(saveChanged(n.dir, shardsFile, &p.saved, v.shardPorts()), saveChanged(n.dir, hostnamesFile, &p.names, v.hostnames()))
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

func (v *View) shardPorts() map[ring.NodeID]int {
	ports := make(map[ring.NodeID]int, len(v.Nodes))
	for id, node := range v.Nodes {
		if node.ShardPort != 0 {
			ports[id] = node.ShardPort
		}
	}
	return ports
}

func (v *View) hostnames() map[ring.NodeID]string {
	names := map[ring.NodeID]string{}
	for id, node := range v.Nodes {
		if node.Hostname != "" {
			names[id] = node.Hostname
		}
	}
	return names
}

func validPort(port int) bool { return port > 0 && port <= 65535 }
