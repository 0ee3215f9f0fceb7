package clustertest

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/clustertest/delayline"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// Network is a virtual switch built from Linux network namespaces. The bridge has its own namespace, so the host's
// firewall does not apply. Veth pairs connect it to each node's namespace and to the host, where the clients run.
//
// Nodes have static ARP tables. To partition one direction, Network points an entry at an unused MAC address, so
// packets are dropped silently. To delay one direction, it points the entry at a [delayline.Line]. That needs only the
// ip tool, and neither a packet filter nor netem.
type Network struct {
	// RTT is the round-trip time that [Network.Heal] gives all links between nodes.
	RTT time.Duration

	t          testing.TB
	name       string // prefix of interface and namespace names; contains the PID
	prefix     netip.Prefix
	hosts      []*Node
	namespaces []string        // removed on cleanup
	delays     *delayline.Line // nil until the first delay
}

const (
	maxHosts    = 10 // the subnet has 14 usable addresses
	subnetBits  = 28
	nodePort    = 7000 // all nodes can use one port, since each has its own IP address
	noHost      = 0xff // frames to its MAC address are lost
	spacePrefix = "rct"
)

// subnets is the range reserved for network benchmarks (RFC 2544).
var subnets = netip.MustParsePrefix("198.18.0.0/15")

var networks atomic.Int64 // counter that makes this process's network names unique

// hostInterfaces is read-locked by each Network, which adds an interface to the machine and removes it. A test
// that needs the machine's addresses to stay the same locks it.
var hostInterfaces sync.RWMutex

// subnetMu is held from choosing a free subnet until it is assigned to an interface.
var subnetMu sync.Mutex

// NewNetwork creates a network that is removed when the test ends. It skips the test without the necessary privileges.
// A missing tool fails the test in CI.
func NewNetwork(t testing.TB, nodes int) *Network {
	t.Helper()
	needNetworks(t)
	if nodes > maxHosts {
		t.Fatalf("%d nodes in one network; at most %d", nodes, maxHosts)
	}
	hostInterfaces.RLock()
	t.Cleanup(hostInterfaces.RUnlock)
	subnetMu.Lock()
	defer subnetMu.Unlock()
	removeLeftOvers()
	w := &Network{t: t, name: fmt.Sprintf("%s%d-%d", spacePrefix, os.Getpid(), networks.Add(1)), prefix: freeSubnet(t)}
	t.Cleanup(w.remove)
	space := w.addNamespace("s")
	w.ip("-n", space, "link", "add", "switch", "type", "bridge")
	w.ip("-n", space, "link", "set", "switch", "up")
	w.ip("link", "add", w.name, "type", "veth", "peer", "name", "machine", "netns", space)
	w.ip("addr", "add", netip.PrefixFrom(w.addr(maxHosts+1), subnetBits).String(), "dev", w.name)
	w.ip("link", "set", w.name, "up")
	w.ip("-n", space, "link", "set", "machine", "master", "switch", "up")
	for i := range nodes {
		w.addHost(space, i, nodes)
	}
	return w
}

// addHost creates the namespace, interface and ARP table of node i.
func (w *Network) addHost(sw string, i, nodes int) {
	w.t.Helper()
	space, port := w.addNamespace(strconv.Itoa(i)), "port"+strconv.Itoa(i)
	w.ip("-n", sw, "link", "add", port, "type", "veth", "peer", "name", "eth0", "address", mac(i).String(), "netns", space)
	w.ip("-n", sw, "link", "set", port, "master", "switch", "up")
	w.ip("-n", space, "addr", "add", netip.PrefixFrom(w.addr(i), subnetBits).String(), "dev", "eth0")
	w.ip("-n", space, "link", "set", "lo", "up")
	w.ip("-n", space, "link", "set", "eth0", "up")
	w.hosts = append(w.hosts, nil)
	for j := range nodes {
		if j != i {
			w.neighbour(i, j, mac(j))
		}
	}
}

// NewNode prepares the next node of the network, with a directory of its own; Start runs it.
func (w *Network) NewNode(args ...string) *Node {
	w.t.Helper()
	for i, n := range w.hosts {
		if n != nil {
			continue
		}
		addr := w.addr(i).String()
		w.hosts[i] = prepare(w.t, &Node{
			t: w.t, Port: nodePort, Dir: filepath.Join(testenv.FastDir(w.t), "node"), host: addr, launch: []string{"ip", "netns", "exec", w.namespaceOf(i)},
			args: append([]string{"--bind", addr, "--cluster-secret", "of the test"}, args...),
		})
		return w.hosts[i]
	}
	w.t.Fatalf("a network for %d nodes is full", len(w.hosts))
	return nil
}

// StartInNamespaces is like [Start], but runs each node in its own network namespace.
func StartInNamespaces(t testing.TB, opt Options) (*Cluster, *Network) {
	t.Helper()
	if opt.Nodes == 0 {
		opt.Nodes = 3
	}
	w := NewNetwork(t, opt.Nodes)
	c := &Cluster{t: t}
	for range opt.Nodes {
		args := opt.Args
		if len(c.Nodes) > 0 {
			args = append([]string{"--join", c.Nodes[0].Addr()}, args...)
		}
		n := w.NewNode(args...)
		if opt.HTTP {
			n.UseHTTP()
		}
		c.Nodes = append(c.Nodes, n)
		n.Start()
	}
	c.waitFormed()
	return c, w
}

// CutOneWay drops all packets from one node to another.
func (w *Network) CutOneWay(from, to *Node) {
	w.t.Helper()
	w.neighbour(w.index(from), w.index(to), mac(noHost))
}

// Cut drops all packets between two nodes.
func (w *Network) Cut(a, b *Node) {
	w.t.Helper()
	w.CutOneWay(a, b)
	w.CutOneWay(b, a)
}

// Isolate partitions n from all other nodes. Clients can still reach it.
func (w *Network) Isolate(n *Node) {
	w.t.Helper()
	for _, m := range w.hosts {
		if m != nil && m != n {
			w.Cut(n, m)
		}
	}
}

// Unplug takes a node's link down, so that neither nodes nor clients can reach it.
func (w *Network) Unplug(n *Node) {
	w.t.Helper()
	w.link(n, "down")
}

// Heal removes all partitions, resets all delays to RTT, and brings all links up.
func (w *Network) Heal() {
	w.t.Helper()
	for i, n := range w.hosts {
		if n == nil {
			continue
		}
		w.link(n, "up")
		for j, m := range w.hosts {
			switch {
			case j == i:
			case m != nil && w.RTT > 0:
				w.DelayOneWay(n, m, w.RTT/2)
			default:
				w.neighbour(i, j, mac(j))
			}
		}
	}
}

// DelayOneWay makes all packets from one node to another take d. It replaces an earlier cut or delay in that direction.
func (w *Network) DelayOneWay(from, to *Node, d time.Duration) {
	w.t.Helper()
	if w.delays == nil {
		var name string
		w.delays, name = openDelayLine(w.t)
		w.ip("link", "set", name, "netns", w.name+"s")
		w.ip("-n", w.name+"s", "link", "set", name, "master", "switch", "up")
	}
	w.neighbour(w.index(from), w.index(to), w.delays.Detour(mac(w.index(to)), d))
}

// Delay adds rtt to the round-trip time between n and each other node. Clients are not affected.
func (w *Network) Delay(n *Node, rtt time.Duration) {
	w.t.Helper()
	for _, m := range w.hosts {
		if m != nil && m != n {
			w.DelayOneWay(n, m, rtt/2)
			w.DelayOneWay(m, n, rtt/2)
		}
	}
}

// openDelayLine returns a line that is closed when the test ends, and the name of its device. It skips the test if the
// system offers no TAP devices.
func openDelayLine(t testing.TB) (_ *delayline.Line, name string) {
	t.Helper()
	name = fmt.Sprintf("%s%d-%d", spacePrefix, os.Getpid(), networks.Add(1))
	line, err := delayline.Open(name)
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, os.ErrPermission) {
		testenv.SkipUnprivileged(t, "access to /dev/net/tun, to delay packets")
	} else if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = line.Close() })
	return line, name
}

// Throttle limits a node's total outgoing bandwidth, in MB/s. It skips the test if the kernel lacks tbf.
func (w *Network) Throttle(n *Node, megabytes int) {
	w.t.Helper()
	testenv.Tool(w.t, "tc")
	args := []string{
		"-n", w.namespaceOf(w.index(n)), "qdisc", "replace", "dev", "eth0", "root",
		"tbf", "rate", strconv.Itoa(8*megabytes) + "mbit", "burst", "256kb", "latency", "50ms",
	}
	if out, err := testenv.Command("tc", args...).CombinedOutput(); err != nil {
		if strings.Contains(string(out), "qdisc kind is unknown") {
			w.t.Skip("this kernel has no tbf, which limits bandwidth")
		}
		w.t.Fatalf("tc %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

// link sets a node's switch port up or down. Like pulling the cable, this preserves its addresses and ARP table.
func (w *Network) link(n *Node, state string) {
	w.ip("-n", w.name+"s", "link", "set", "port"+strconv.Itoa(w.index(n)), state)
}

func (w *Network) neighbour(at, of int, address net.HardwareAddr) {
	w.ip("-n", w.namespaceOf(at), "neigh", "replace", w.addr(of).String(), "lladdr", address.String(), "nud", "permanent", "dev", "eth0")
}

func (w *Network) index(n *Node) int {
	for i, m := range w.hosts {
		if m == n {
			return i
		}
	}
	w.t.Fatal("this node is not in the network")
	return 0
}

// addr returns the i-th host address of the subnet.
func (w *Network) addr(i int) netip.Addr {
	a := w.prefix.Addr()
	for range i + 1 {
		a = a.Next()
	}
	return a
}

// mac returns the MAC address of node i, which is unique only within its network.
func mac(i int) net.HardwareAddr { return net.HardwareAddr{0x02, 0x72, 0x63, 0, 0, byte(i)} }

func (w *Network) namespaceOf(i int) string { return w.name + strconv.Itoa(i) }

func (w *Network) addNamespace(suffix string) string {
	w.t.Helper()
	name := w.name + suffix
	w.ip("netns", "add", name)
	w.namespaces = append(w.namespaces, name)
	return name
}

func (w *Network) ip(args ...string) {
	w.t.Helper()
	w.run("ip", args...)
}

func (w *Network) run(name string, args ...string) {
	w.t.Helper()
	if out, err := testenv.Command(name, args...).CombinedOutput(); err != nil {
		w.t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
}

// remove deletes the network. Its nodes must have exited.
func (w *Network) remove() {
	// This also deletes the veth peer. The link may not exist if setup failed.
	_ = testenv.Command("ip", "link", "del", w.name).Run()
	for _, space := range w.namespaces {
		if out, err := testenv.Command("ip", "netns", "del", space).CombinedOutput(); err != nil {
			w.t.Errorf("remove the namespace %s: %v\n%s", space, err, out)
		}
	}
}

// removeLeftOvers removes the networks of processes that are gone: a test that is killed cannot clean up after itself.
func removeLeftOvers() {
	out, err := testenv.Command("ip", "netns", "list").Output()
	if err != nil {
		return
	}
	for line := range strings.Lines(string(out)) {
		name, _, _ := strings.Cut(strings.TrimSpace(line), " ")
		rest, ours := strings.CutPrefix(name, spacePrefix)
		number, _, dash := strings.Cut(rest, "-")
		pid, err := strconv.Atoi(number)
		if ours && dash && err == nil && errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) {
			// The namespaces of a network share one host link, so only the first attempt to delete it succeeds.
			_ = testenv.Command("ip", "link", "del", name[:len(name)-1]).Run()
			_ = testenv.Command("ip", "netns", "del", name).Run() // may race with another test process
		}
	}
}

// freeSubnet returns a subnet that no host interface uses. The search starts at the PID, to avoid collisions.
func freeSubnet(t testing.TB) netip.Prefix {
	t.Helper()
	used, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	const count = 1 << (subnetBits - 15)
	base := subnets.Addr().As4()
	for i := range count {
		n := uint32(base[0])<<24 | uint32(base[1])<<16 + uint32((os.Getpid()+i)%count)<<(32-subnetBits)
		p := netip.PrefixFrom(netip.AddrFrom4([4]byte{byte(n >> 24), byte(n >> 16), byte(n >> 8), byte(n)}), subnetBits)
		if !overlaps(p, used) {
			return p
		}
	}
	t.Fatalf("no free subnet in %v", subnets)
	return netip.Prefix{}
}

func overlaps(p netip.Prefix, used []net.Addr) bool {
	for _, a := range used {
		if q, err := netip.ParsePrefix(a.String()); err == nil && q.Overlaps(p) {
			return true
		}
	}
	return false
}

// needNetworks skips the test if it cannot create network namespaces.
func needNetworks(t testing.TB) {
	t.Helper()
	if runtime.GOOS != "linux" || os.Geteuid() != 0 {
		testenv.SkipUnprivileged(t, "root on Linux, for network namespaces")
	}
	testenv.Tool(t, "ip")
	probe := fmt.Sprintf("%s%d-%dp", spacePrefix, os.Getpid(), networks.Add(1))
	if out, err := testenv.Command("ip", "netns", "add", probe).CombinedOutput(); err != nil {
		t.Logf("ip netns add: %v: %s", err, out)
		testenv.SkipUnprivileged(t, "the right to create network namespaces")
	}
	if out, err := testenv.Command("ip", "netns", "del", probe).CombinedOutput(); err != nil {
		t.Fatalf("ip netns del: %v: %s", err, out)
	}
}
