package persistence

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/process"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/test/testenv/memnet"
	"github.com/ringcache/ringcache/internal/version"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/node/boot"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/storage/journal/faultfs"
)

// syncTime is how long a disk takes to sync: ten round trips, so that power cuts often hit a sync.
const syncTime = 20 * memnet.Latency

// pause lets virtual time pass.
func pause(d time.Duration) { time.Sleep(d) }

type settings map[string]string

// cluster is a set of nodes on an in-memory network.
type cluster struct {
	t     *testing.T
	net   *memnet.Network
	links *links
	rng   *rand.Rand
	nodes []*node
	log   logBuffer
	sent  atomic.Int64 // bytes that the nodes have written to connections
}

// node is a machine. Only its journal loses unsynced data; the Raft log is in a real directory.
type node struct {
	c        *cluster
	addr     string
	settings settings
	disk     *faultfs.Disk

	// The fields of the running process; done is nil if there is none.
	nic         *nic
	stop, abort context.CancelFunc
	done        chan error

	promisedExit time.Time // by the last call of OnHandoffProgress; valid once the process has ended
}

// run calls test with a healthy cluster of n nodes. appendonly is on, unless set says otherwise.
func run(t *testing.T, n int, set settings, test func(*cluster)) {
	t.Helper()
	runWithRTT(t, 2*memnet.Latency, n, set, test)
}

// runWithRTT is run with that round-trip time between the nodes.
func runWithRTT(t *testing.T, rtt time.Duration, n int, set settings, test func(*cluster)) {
	t.Helper()
	if !netloop.Portable {
		t.Skip("virtual time needs -tags front_portable")
	}
	testenv.SkipUnderRace(t, "a node takes seconds to start there")
	c := &cluster{t: t, rng: testenv.Rand(t), links: newLinks(rtt)}
	for i := range n {
		port := strconv.Itoa(testenv.FreePort(t)) // a node probes its real port before it uses the network
		own := settings{
			"bind": "127.0.0.1", "port": port, "dir": filepath.Join(testenv.FastDir(t), "node"),
			"appendonly": "yes", "auto-colocate": "no",
		}
		if maps.Copy(own, set); i > 0 {
			own["join"] = c.nodes[0].addr
		}
		c.nodes = append(c.nodes, &node{c: c, addr: "127.0.0.1:" + port, settings: own, disk: faultfs.New(c.rng.Uint64())})
	}
	memnet.Test(t, func(t *testing.T, network *memnet.Network) {
		c.t, c.net = t, network
		defer func() {
			if cutPower(c.nodes...); t.Failed() {
				t.Logf("the end of the nodes' log:\n%s", c.log.String())
			}
		}()
		for _, x := range c.nodes {
			x.disk.SetSyncTime(syncTime)
			x.start()
		}
		c.awaitHealthy()
		c.await("slots on all nodes", func() bool {
			return !slices.ContainsFunc(c.nodes[0].status().Nodes, func(s client.NodeStatus) bool { return s.PrimarySlots == 0 })
		})
		c.awaitHealthy()
		test(c)
	})
}

func (n *node) start() {
	cfg, err := config.FromValues(n.settings)
	if err != nil {
		n.c.t.Fatal(err)
	}
	aborted, abort := context.WithCancel(context.Background())
	stopped, stop := context.WithCancel(aborted)
	done, nothing := make(chan error, 1), func(*slog.Logger) func() { return func() {} }
	n.nic, n.stop, n.abort, n.done = &nic{Network: n.c.net, node: n}, stop, abort, done
	opt := boot.Options{
		Options: process.Options{
			Config: cfg, Version: version.String(), Loops: max(1, cfg.Threads), LogLevel: new(slog.LevelVar), FlushLog: func() {},
			OnBusOpen: nothing, OnStarted: func(*slog.Logger) {}, OnServing: nothing,
			OnKeyspace:        func(process.KeyspaceSize) func() { return func() {} },
			OnHandoffProgress: func(_ *slog.Logger, within time.Duration) { n.promisedExit = time.Now().Add(within) },
		},
		Log: slog.NewTextHandler(&n.c.log, nil), JournalFS: n.disk.Mount(), Network: n.nic,
		Serving: func(boot.Addrs) {}, Ready: func() {},
	}
	go func() { done <- boot.Run(stopped, aborted, opt) }()
}

func start(nodes ...*node) {
	for _, n := range nodes {
		if n.done == nil {
			n.start()
		}
	}
}

// cutPower stops the nodes at the same moment.
func cutPower(nodes ...*node) {
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n *node) bool { return n.done == nil })
	for _, n := range nodes {
		n.nic.down.Store(true)
	}
	for _, n := range nodes {
		fmt.Fprintf(&n.c.log, "time=%s POWER CUT of %s\n", time.Now().Format(time.RFC3339Nano), n.addr)
		n.disk.PowerCut()
		n.abort()
	}
	for _, n := range nodes {
		<-n.done
		n.done = nil
	}
}

// shutDown stops the node gracefully.
func (n *node) shutDown() {
	n.c.t.Helper()
	if err := n.tryShutDown(); err != nil {
		n.c.t.Fatal(err)
	}
}

func (n *node) tryShutDown() error {
	n.stop()
	err := <-n.done
	n.done = nil
	n.abort()
	return err
}

// segments returns the names of the journal's segment files, in order.
func (n *node) segments() []string {
	names, _ := n.disk.Mount().List() // a new mount works
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".segment") })
}

// restartAll cuts the power of all nodes, and waits until they are back.
func (c *cluster) restartAll() {
	c.t.Helper()
	cutPower(c.nodes...)
	start(c.nodes...)
	c.awaitHealthy()
}

func (c *cluster) others(than ...*node) []*node {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return slices.Contains(than, n) })
}

// await polls cond for two minutes.
func (c *cluster) await(what string, cond func() bool) {
	c.t.Helper()
	for end := time.Now().Add(2 * time.Minute); !cond(); pause(50 * time.Millisecond) {
		if time.Now().After(end) {
			c.t.Fatalf("waited in vain for %s; the first node has the status %s", what, c.nodes[0].status().Raw)
		}
	}
}

// awaitHealthy waits until all nodes serve, and no slot is missing a replica or is moving.
func (c *cluster) awaitHealthy() {
	c.t.Helper()
	c.await("a healthy cluster", func() bool {
		return !slices.ContainsFunc(c.nodes, func(n *node) bool {
			s := n.status()
			// Only a rebalance evens out the slots after a restart, and only a test turns import-mode on.
			unexpected := func(p client.Problem) bool {
				return p.Kind != client.ProblemUnevenSlots && p.Kind != client.ProblemImportMode
			}
			onlyExpected := len(s.Problems) > 0 && !slices.ContainsFunc(s.Problems, unexpected) && s.Settled(len(c.nodes))
			healthy := s.Health.State == client.HealthHealthy || onlyExpected
			return len(s.Nodes) != len(c.nodes) || s.Placing || s.Slots.Unserved+s.Slots.Migrating > 0 ||
				!healthy || !strings.HasPrefix(n.do("DBSIZE"), ":")
		})
	})
}

// status is zero if the node does not answer.
func (n *node) status() (s client.Status) {
	s.Raw = n.doJSON("CLUSTER STATUS", &s)
	return s
}

func (n *node) doJSON(line string, into any) []byte {
	reply := n.do(line)
	if _, text, ok := strings.Cut(reply, "|"); ok && reply[0] == '$' {
		_ = json.Unmarshal([]byte(strings.TrimSuffix(text, "|")), into) // the caller sees zero values
	}
	return []byte(reply)
}

func (n *node) dial() (*nodetest.Client, error) {
	nc, err := n.c.net.Dial(context.Background(), n.addr)
	if err != nil {
		return nil, err
	}
	return &nodetest.Client{TB: n.c.t, Conn: nc, Reader: bufio.NewReader(nc)}, nil
}

// exchange sends a pipeline, and returns the last reply. A line that starts with "*" is already encoded.
func exchange(cl *nodetest.Client, lines ...string) (reply string, err error) {
	var request []byte
	for _, line := range lines {
		if line[0] != '*' {
			line = nodetest.Cmd(line)
		}
		request = append(request, line...)
	}
	_, err = cl.Conn.Write(request)
	for i := 0; i < len(lines) && err == nil; i++ {
		reply, err = cl.TryReply()
	}
	return reply, err
}

// do is exchange on a new connection. It returns a connection error like an error reply.
func (n *node) do(lines ...string) (reply string) {
	cl, err := n.dial()
	if err == nil {
		defer cl.Conn.Close()
		reply, err = exchange(cl, lines...)
	}
	if err != nil {
		return "-CONNECTION " + err.Error()
	}
	return reply
}

// background is do on another goroutine.
func (n *node) background(lines ...string) <-chan string {
	reply := make(chan string, 1)
	go func() { reply <- n.do(lines...) }()
	return reply
}

func (n *node) want(reply string, lines ...string) {
	n.c.t.Helper()
	if got := n.do(lines...); got != reply {
		n.c.t.Fatalf("%.200q: got %.200q, want %.200q", lines, got, reply)
	}
}

func (n *node) awaitReply(reply string, lines ...string) {
	n.c.t.Helper()
	n.c.await(fmt.Sprintf("%q to return %q", lines, reply), func() bool { return n.do(lines...) == reply })
}

// holders returns the nodes of a key's slot according to n, the primary first.
func (n *node) holders(key string) (nodes []*node) {
	n.c.t.Helper()
	var ranges []struct {
		Start, End int
		Nodes      []*node
	}
	// An entry of CLUSTER SLOTS is two integers, and then an array for each node, whose only integer is its shard port.
	words := strings.Split(n.do("CLUSTER SLOTS"), "|")
	for i := 1; i < len(words); i++ {
		if !strings.HasPrefix(words[i], ":") {
			continue
		}
		number, _ := strconv.Atoi(words[i][1:])
		if end, isRange := strings.CutPrefix(words[i+1], ":"); isRange {
			ranges = slices.Grow(ranges, 1)[:len(ranges)+1]
			ranges[len(ranges)-1].Start = number
			ranges[len(ranges)-1].End, _ = strconv.Atoi(end)
			i++
			continue
		}
		for _, x := range n.c.nodes {
			if port, _ := strconv.Atoi(x.settings["port"]); number == port || number == port+config.ShardPortOffset {
				ranges[len(ranges)-1].Nodes = append(ranges[len(ranges)-1].Nodes, x)
			}
		}
	}
	for _, r := range ranges {
		if slot := int(nodetest.SlotOf(key)); r.Start <= slot && slot <= r.End {
			return r.Nodes
		}
	}
	n.c.t.Fatalf("no node has the slot of %s", key)
	return nil
}

// keyOn returns a key whose slot has that primary, followed by those replicas.
func (c *cluster) keyOn(name string, nodes ...*node) string {
	c.t.Helper()
	for i := range 1000 {
		key := fmt.Sprint(name, ":", i)
		if has := nodes[0].holders(key); slices.Equal(has[:min(len(has), len(nodes))], nodes) {
			return key
		}
	}
	c.t.Fatal("no slot has these nodes")
	return ""
}

// nic is a process's access to the network. Once it is down, the process sends nothing more.
type nic struct {
	*memnet.Network
	node *node
	down atomic.Bool
}

var errDown = errors.New("the machine has lost power")

func (n *nic) towards(addr string) direction { return direction{n.node, n.node.c.nodeAt(addr)} }

func (n *nic) Dial(ctx context.Context, addr string) (net.Conn, error) {
	nc, err := n.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	n.node.c.links.add(nc, n.towards(addr))
	return nicConn{nc, n}, nil
}

func (n *nic) Listen(addr string) (net.Listener, error) {
	nl, err := n.Network.Listen(addr)
	return nicListener{nl, n}, err
}

func (n *nic) ListenPacket(addr string) (net.PacketConn, error) {
	pc, err := n.Network.ListenPacket(addr)
	return nicSocket{pc, n}, err
}

type nicListener struct {
	net.Listener
	nic *nic
}

func (l nicListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return nicConn{nc, l.nic}, nil
}

type nicConn struct {
	net.Conn
	nic *nic
}

func (c nicConn) Write(p []byte) (int, error) {
	if c.nic.down.Load() {
		return 0, errDown
	}
	c.nic.node.c.sent.Add(int64(len(p)))
	return c.Conn.Write(p)
}

func (c nicConn) Close() error {
	c.nic.node.c.links.remove(c.Conn)
	return c.Conn.Close()
}

type nicSocket struct {
	net.PacketConn
	nic *nic
}

func (s nicSocket) WriteTo(p []byte, to net.Addr) (int, error) {
	if s.nic.down.Load() || s.nic.node.c.links.isCut(s.nic.towards(to.String())) {
		return len(p), nil
	}
	return s.PacketConn.WriteTo(p, to)
}

// logBuffer keeps the end of the log of all nodes.
type logBuffer struct {
	mu   sync.Mutex
	text []byte
}

const maxLogBytes = 128 << 10

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.text = append(b.text, p...); len(b.text) > 2*maxLogBytes {
		b.text = bytes.Clone(b.text[len(b.text)-maxLogBytes:])
	}
	return len(p), nil
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return string(b.text)
}
