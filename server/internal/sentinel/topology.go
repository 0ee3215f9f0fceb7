package sentinel

import (
	"cmp"
	"context"
	"hash/crc32"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/ringcache/ringcache/ring/control"
)

// Cluster is what a Server needs from its node. [Member] implements it.
type Cluster interface {
	// Topology returns the latest state, which is never nil.
	Topology() *Topology
	// Unleased returns how long ago the node's lease expired, or 0 while it has one.
	Unleased() time.Duration
	// Use notes that a client of the bucket relies on its master.
	Use(bucket uint8)
	// Probe reports whether a node answers and accepts clients.
	Probe(ctx context.Context, id string) bool
}

// Topology is an immutable view of the nodes that have a sentinel port.
type Topology struct {
	Self    *Node
	Others  []*Node // sorted by ID
	Masters [control.SentinelBuckets]*Node
	Epoch   uint64
	// Provisional means that Self stands in for masters that the leader is about to assign.
	Provisional bool
}

// Node is a node with a sentinel port.
type Node struct {
	ID, Host         string
	Client, Sentinel Ports
	Down             bool // it has failed, or does not serve clients
}

// Ports are the plain and TLS ports of one service; 0 means none.
type Ports struct{ Plain, TLS int }

// like returns the port that matches a client's connection to the sentinel, or else the other one.
func (p Ports) like(isTLS bool) string {
	if isTLS {
		return strconv.Itoa(cmp.Or(p.TLS, p.Plain))
	}
	return strconv.Itoa(cmp.Or(p.Plain, p.TLS))
}

// route is the address at which a client has reached this machine, if that must stand in for loopback addresses. A
// node of this cluster that announces one of those runs on this machine, but the client may not.
type route string

func routeOf(local net.Addr, replaceLoopback bool) route {
	ap, err := netip.ParseAddrPort(local.String())
	ip := ap.Addr().Unmap()
	if usable := err == nil && !ip.IsLoopback() && ip.Zone() == ""; !usable || !replaceLoopback {
		return ""
	}
	return route(ip.String())
}

// host returns the host at which the client reaches n.
func (r route) host(n *Node) string {
	if r == "" {
		return n.Host
	}
	if ip, _ := netip.ParseAddr(n.Host); ip.Unmap().IsLoopback() || n.Host == "localhost" {
		return string(r)
	}
	return n.Host
}

// clientAddr returns the client address of n as events have it.
func (r route) clientAddr(n *Node, isTLS bool) string { return r.host(n) + " " + n.Client.like(isTLS) }

// find returns the node with this ID, or nil.
func (t *Topology) find(id string) *Node {
	if id == t.Self.ID {
		return t.Self
	}
	if at, found := slices.BinarySearchFunc(t.Others, id, func(n *Node, id string) int { return cmp.Compare(n.ID, id) }); found {
		return t.Others[at]
	}
	return nil
}

// listed returns the other sentinels that a client with or without TLS can use, live ones first.
func (t *Topology) listed(isTLS bool) (nodes []*Node) {
	for _, down := range []bool{false, true} {
		for _, n := range t.Others {
			usable := isTLS && n.Sentinel.TLS != 0 || !isTLS && n.Sentinel.Plain != 0
			if usable && n.Down == down && len(nodes) < maxListed {
				nodes = append(nodes, n)
			}
		}
	}
	return nodes
}

// bucketOf returns the bucket of a client. Nodes of all versions must compute the same one.
func bucketOf(addr net.Addr) uint8 {
	ap, err := netip.ParseAddrPort(addr.String())
	if err != nil || ap.Addr().Unmap().IsLoopback() { // localhost may resolve to either family
		return 0
	}
	return uint8(crc32.ChecksumIEEE(ap.Addr().Unmap().AsSlice()))
}
