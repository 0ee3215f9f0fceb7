package control

import (
	"maps"
	"net"
	"strconv"
	"sync/atomic"

	"github.com/ringcache/ringcache/ring"
)

// Shard ports (see docs/design.md) are newer than some clusters. The clients of such a cluster may reach only the ports
// that they know, because of a firewall. So a cluster that was founded by a version without shard ports does not name any
// by itself. Each member knows which kind its cluster is.

// NamesShardPorts reports whether clients of the node's cluster are told of shard ports that nobody has set.
func (d *Dir) NamesShardPorts() bool { return d.cluster.Load().ShardPorts }

// setShardPorts notes it.
func (d *Dir) setShardPorts(named bool) error {
	d.entering.Lock()
	defer d.entering.Unlock()
	cs := *d.cluster.Load()
	if cs.ShardPorts == named {
		return nil
	}
	cs.ShardPorts = named
	return d.setCluster(cs)
}

// PeerNeeds reports whether another node of the cluster was last seen at that host, with that port for its clients or its
// bus.
func (d *Dir) PeerNeeds(host string, port int) bool {
	var peers map[ring.NodeID]string
	if _, err := d.read(peersFile, &peers); err != nil {
		return false // the start fails by it
	}
	for _, addr := range peers {
		at, text, _ := net.SplitHostPort(addr)
		if bus, _ := strconv.Atoi(text); at == host && (port == bus || port == bus-BusOffset) {
			return true
		}
	}
	return false
}

// shardPorts knows the shard ports of all nodes, which are also in a file. A node that starts names them before a leader
// has told it, because some clients ask only once.
type shardPorts struct {
	saved atomic.Pointer[map[ring.NodeID]int]
}

// load has the node's first View name them.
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
	n.view.Store(v)
	return nil
}

// news reports whether the leader says anything that the data directory does not know.
func (p *shardPorts) news(n *Plane, v *View) bool {
	return v.ShardPorts && !n.dir.NamesShardPorts() || !maps.Equal(v.shardPorts(), *p.saved.Load())
}

// save notes in the data directory what the leader has said. Whoever joined the cluster with a version that knew of no shard ports learns of them here.
func (p *shardPorts) save(n *Plane) error {
	v := n.View()
	if v.Leader == "" {
		return nil // nobody has said anything
	}
	if v.ShardPorts {
		if err := n.dir.setShardPorts(true); err != nil {
			return err
		}
	}
	now := v.shardPorts()
	if maps.Equal(now, *p.saved.Load()) {
		return nil
	}
	err := n.dir.write(shardsFile, now)
	if err == nil {
		p.saved.Store(&now)
	}
	return err
}

// shardPorts are those of the nodes that have one.
func (v *View) shardPorts() map[ring.NodeID]int {
	ports := make(map[ring.NodeID]int, len(v.Nodes))
	for id, node := range v.Nodes {
		if node.ShardPort != 0 {
			ports[id] = node.ShardPort
		}
	}
	return ports
}

func validPort(port int) bool { return port > 0 && port <= 65535 }
