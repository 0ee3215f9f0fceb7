// Package clustertest runs clusters of real cached processes for tests, and injects faults: crashes, pauses, restarts
// and network partitions. No process outlives its test. Production code must not import this package.
package clustertest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

const (
	readyTimeout = 2 * time.Minute        // longest wait for a cluster to become ready on a busy machine
	stopTimeout  = time.Minute            // longest wait for a graceful shutdown, including handoffs
	replyTimeout = time.Minute            // longest wait for a reply; exceeds --hold, so the node answers first
	slowestPoll  = 100 * time.Millisecond // maximum polling interval
	hold         = "30s"                  // value of --hold; outlasts stalls of the test machine
	maxLogBytes  = 256 << 10              // bytes of a node's log kept for a failing test
	statusBuffer = 2 << 10                // bytes per buffer of a client that lives for one poll
	maxVoters    = 5                      // nodes that vote in a large cluster
)

// Node timeouts. All nodes of a cluster need the same.
var (
	// nodeTimeout is the default. It is long because a busy machine can starve a node for seconds.
	nodeTimeout = testenv.NodeTimeout("5s")
	// FailoverTimeout is a shorter --node-timeout for tests that wait for a failover.
	FailoverTimeout = testenv.NodeTimeout("2s")
)

var errNoSyncDelay = errors.New("this system cannot delay the syncs of a process")

// Options configure a test cluster.
type Options struct {
	Nodes int      // 3 if 0
	Args  []string // extra flags for every node
	HTTP  bool     // every node has an HTTP port: see [Node.URL]

	TLS *testenv.Certs // see [Node.TLS]
}

// Cluster is a running test cluster.
type Cluster struct {
	t     testing.TB
	Nodes []*Node
	args  []string // flags for every node, including those added later
	http  bool     // every node gets an HTTP port
	tls   *testenv.Certs

	syncDelay *atomic.Int64 // see Node.syncDelay
	patience  time.Duration // overrides readyTimeout in WaitStatus if set
}

// Node is one cached process.
type Node struct {
	t        testing.TB
	Port     int
	HTTPPort int // 0 = none
	Dir      string
	host     string
	launch   []string // optional command prefix, such as "ip netns exec"
	args     []string

	// TLS makes Port a tls-port, with port 0. Client, Status and StartLoad then use TLS.
	TLS *testenv.Certs

	program     string        // overrides [Binary] if set
	syncDelay   *atomic.Int64 // if not nil, the nanoseconds that each fsync waits
	outOfMemory atomic.Bool   // the node has exceeded its container's limit

	mu   sync.Mutex // guards what follows
	cmd  *exec.Cmd
	done chan struct{} // closed once the process has been reaped
	log  tailBuffer
}

// Start starts a cluster and waits until every node is up, all slots are served and they are spread over the nodes.
func Start(t testing.TB, opt Options) *Cluster {
	t.Helper()
	if opt.Nodes == 0 {
		opt.Nodes = 3
	}
	c := &Cluster{t: t, args: opt.Args, http: opt.HTTP, tls: opt.TLS}
	for range opt.Nodes {
		c.Add()
	}
	c.waitFormed()
	return c
}

// waitFormed waits until a new cluster is ready, and every node has the map in which the slots have stopped moving. A
// cluster also looks ready between two moves, and a key written then pins its slot.
func (c *Cluster) waitFormed() {
	c.t.Helper()
	c.WaitReady()
	placed := c.WaitStatus(c.Nodes[0], "the cluster to be formed", isFormed)
	for _, n := range c.Nodes[1:] {
		c.WaitStatus(n, "the final map", func(st *Status) bool { return st.Epoch >= placed.Epoch })
	}
}

// isFormed reports whether a new cluster has placed its slots, and has the voters and journals to survive a crash.
func isFormed(st *Status) bool {
	voters := 0
	for _, m := range st.Nodes {
		if m.Journal.State == "starting" {
			return false
		}
		if m.Voter {
			voters++
		}
	}
	mayFail := (min(len(st.Nodes), maxVoters) - 1) / 2
	return isPlaced(st) && voters > 2*mayFail
}

// isPlaced reports whether empty slots have stopped moving. Placing lags by up to one lease renewal, which a single
// node need not wait for.
func isPlaced(st *Status) bool { return !st.Placing || len(st.Nodes) == 1 }

// Add starts a node with extra flags, which joins through the first node. It does not wait for the join.
func (c *Cluster) Add(args ...string) *Node {
	c.t.Helper()
	args = slices.Concat(c.args, args)
	if len(c.Nodes) > 0 {
		args = append(args, "--join", c.Nodes[0].Addr())
	}
	n := NewNode(c.t, args...)
	n.TLS, n.syncDelay = c.tls, c.syncDelay
	if c.http {
		n.UseHTTP()
	}
	c.Nodes = append(c.Nodes, n)
	n.Start()
	return n
}

// NewNode prepares a node with a free port and a directory of its own; Start runs it. It is killed when the test ends.
func NewNode(t testing.TB, args ...string) *Node {
	t.Helper()
	return prepare(t, &Node{t: t, Port: testenv.FreePort(t), Dir: filepath.Join(testenv.FastDir(t), "node"), host: "127.0.0.1", args: args})
}

func prepare(t testing.TB, n *Node) *Node {
	t.Helper()
	t.Cleanup(func() {
		n.Kill()
		if t.Failed() {
			t.Logf("log of the node at %s:\n%s", n.Addr(), n.Log())
		}
	})
	return n
}

// Addr returns the node's client address.
func (n *Node) Addr() string { return net.JoinHostPort(n.host, strconv.Itoa(n.Port)) }

// IsAt reports whether addr is the node's client address or shard address.
func (n *Node) IsAt(addr string) bool {
	return addr == n.Addr() || addr == net.JoinHostPort(n.host, strconv.Itoa(n.Port+config.ShardPortOffset))
}

// SetArgs replaces the flags for the next start.
func (n *Node) SetArgs(args ...string) { n.args = args }

// Start starts the process. The extra flags apply to this run only.
func (n *Node) Start(extra ...string) {
	n.t.Helper()
	program := n.program
	if program == "" {
		program = Binary(n.t)
	}
	args := slices.Concat(n.launch, []string{program}, n.portArgs(), []string{"--dir", n.Dir, "--hold", hold, "--node-timeout", nodeTimeout}, n.httpArgs(), n.args, extra)
	cmd := testenv.Command(args[0], args[1:]...)
	cmd.Env = append(os.Environ(), "GORACE=halt_on_error=1")
	n.mu.Lock()
	defer n.mu.Unlock()
	cmd.Stdout, cmd.Stderr = &n.log, &n.log
	start := cmd.Start
	if n.syncDelay != nil {
		start = func() error { return startWithSyncDelay(cmd, n.syncDelay) }
	}
	if err := start(); err != nil {
		n.t.Fatalf("start a node: %v", err)
	}
	done := make(chan struct{})
	n.cmd, n.done = cmd, done
	go func() {
		defer close(done)
		err := cmd.Wait()
		fmt.Fprintf(&n.log, "-- the process has ended: %v\n", err)
	}()
}

// Log returns the tail of the process's output.
func (n *Node) Log() string { return n.log.String() }

// waitLog waits until the process has logged text. A line may arrive after the reply to the request that caused it.
func (n *Node) waitLog(text string) {
	n.t.Helper()
	Eventually(n.t, readyTimeout, fmt.Sprintf("%q in the log", text), func() bool { return strings.Contains(n.Log(), text) })
}

// PID returns the ID of the most recently started process, or 0.
func (n *Node) PID() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cmd == nil {
		return 0
	}
	return n.cmd.Process.Pid
}

// Signal sends a signal to the process, if it runs. After SIGSTOP it returns when the process has stopped.
func (n *Node) Signal(sig os.Signal) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cmd == nil {
		return
	}
	switch err := n.cmd.Process.Signal(sig); {
	case err == nil && sig == syscall.SIGSTOP:
		awaitStopped(n.cmd.Process.Pid)
	case err != nil && !errors.Is(err, os.ErrProcessDone):
		n.t.Errorf("signal %v: %v", sig, err)
	}
}

// Kill ends the process at once (SIGKILL) and waits for it.
func (n *Node) Kill() {
	n.Signal(syscall.SIGKILL)
	n.wait()
}

// Stop shuts the node down gracefully and waits for it. It sends only one SIGTERM, as a second would force an exit.
func (n *Node) Stop() {
	n.t.Helper()
	n.Signal(syscall.SIGTERM)
	n.awaitStop()
}

// StopAll shuts all nodes down concurrently and waits for them.
func (c *Cluster) StopAll() {
	c.t.Helper()
	for _, n := range c.Nodes {
		n.Signal(syscall.SIGTERM)
	}
	for _, n := range c.Nodes {
		n.awaitStop()
	}
}

// awaitStop waits until the process has ended by itself, with status 0.
func (n *Node) awaitStop() {
	n.t.Helper()
	n.mu.Lock()
	cmd, done := n.cmd, n.done
	n.mu.Unlock()
	select {
	case <-done:
		if code := cmd.ProcessState.ExitCode(); code != 0 {
			n.t.Errorf("the node on port %d ended with status %d", n.Port, code)
		}
	case <-time.After(stopTimeout):
		n.t.Errorf("the node on port %d did not stop in %v", n.Port, stopTimeout)
		n.Signal(syscall.SIGQUIT) // dump the goroutines to the log
		select {
		case <-done:
		case <-time.After(stopTimeout):
			n.Kill()
		}
	}
}

func (n *Node) running() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	select {
	case <-n.done:
		return false
	default:
		return n.cmd != nil
	}
}

func (n *Node) wait() {
	n.mu.Lock()
	done := n.done
	n.mu.Unlock()
	if done != nil {
		<-done
	}
}

// Client returns a client for this node, which is closed when the test ends.
func (n *Node) Client(opt ...func(*redis.Options)) *redis.Client {
	o := &redis.Options{Addr: n.Addr(), Dialer: n.dial, MaxRetries: -1, DialTimeout: replyTimeout, ReadTimeout: replyTimeout, PoolTimeout: replyTimeout}
	for _, f := range opt {
		f(o)
	}
	c := redis.NewClient(o)
	n.t.Cleanup(func() { c.Close() })
	return c
}

// dial connects to the node. It retries while the process is running but not yet listening.
func (n *Node) dial(ctx context.Context, network, addr string) (nc net.Conn, err error) {
	poll(replyTimeout, func() bool {
		nc, err = new(net.Dialer).DialContext(ctx, network, addr)
		return !errors.Is(err, syscall.ECONNREFUSED) || !n.running()
	})
	return n.secure(nc), err
}

// Status is the reply to CLUSTER STATUS.
type Status struct {
	Epoch   uint64
	Leader  string
	Placing bool
	Slots   struct {
		Assigned, Unserved, Migrating int
		UnderReplicated               int `json:"under_replicated"`
	}
	Nodes    []NodeStatus
	Health   struct{ State, Reason string }
	Problems []struct {
		Kind  string
		Nodes []string
	}
}

// NodeStatus is one node of a Status.
type NodeStatus struct {
	ID, Addr, State string
	Machine         string
	PID             int
	Leader          bool
	Voter           bool
	Degraded        bool
	Journal         struct{ State string }
	PrimarySlots    int   `json:"primary_slots"`
	ReplicaSlots    int   `json:"replica_slots"`
	Keys            int64 `json:"keys"`
}

// Status asks the node for its view of the cluster.
func (n *Node) Status(ctx context.Context) (*Status, error) {
	c := redis.NewClient(&redis.Options{
		Addr: n.Addr(), TLSConfig: n.TLSConfig(), MaxRetries: -1, DialTimeout: 5 * time.Second, ReadTimeout: 5 * time.Second,
		Password: n.password(), Protocol: 2, DisableIdentity: true, ReadBufferSize: statusBuffer, WriteBufferSize: statusBuffer,
	})
	defer c.Close()
	text, err := c.Do(ctx, "CLUSTER", "STATUS").Text()
	if err != nil {
		return nil, err
	}
	st := new(Status)
	return st, json.Unmarshal([]byte(text), st)
}

// WaitReady waits until every node sees a healthy cluster in which each node has at least half its share of slots.
func (c *Cluster) WaitReady() {
	c.t.Helper()
	c.waitAll(c.Nodes, "the cluster to be ready", func(st *Status) bool {
		lacksShare := func(m NodeStatus) bool { return m.PrimarySlots < 16384/len(c.Nodes)/2 }
		return isHealthy(st, len(c.Nodes)) && !slices.ContainsFunc(st.Nodes, lacksShare)
	})
}

// WaitHealthy waits until every node is up and every slot is served and fully replicated, regardless of balance.
func (c *Cluster) WaitHealthy() {
	c.t.Helper()
	c.waitAll(c.Nodes, "the cluster to be healthy", func(st *Status) bool { return isHealthy(st, len(c.Nodes)) })
}

// WaitBalanced waits until every node sees a healthy cluster in which primaries are evenly spread, and surplus replicas
// are gone. Empty slots keep moving briefly after the cluster has become healthy.
func (c *Cluster) WaitBalanced() *Status {
	c.t.Helper()
	balanced := func(st *Status) bool { return isBalanced(st, len(c.Nodes)) }
	c.WaitStatus(c.Nodes[0], "the slots to be placed", func(st *Status) bool { return balanced(st) && isPlaced(st) })
	return c.waitAll(c.Nodes, "a leader, and even shares", balanced)
}

// waitAll waits until the status of each node fits, and returns the newest one. A node may have answered from a map
// that predates a restart, so those with older maps must catch up and fit again.
func (c *Cluster) waitAll(nodes []*Node, what string, fits func(*Status) bool) (newest *Status) {
	c.t.Helper()
	epochs := make([]uint64, len(nodes))
	for i, n := range nodes {
		st := c.WaitStatus(n, what, fits)
		if epochs[i] = st.Epoch; newest == nil || st.Epoch > newest.Epoch {
			newest = st
		}
	}
	for i, n := range nodes {
		if epochs[i] < newest.Epoch {
			c.WaitStatus(n, what, func(st *Status) bool { return st.Epoch >= newest.Epoch && fits(st) })
		}
	}
	return newest
}

func isBalanced(st *Status, nodes int) bool {
	replicas := 0
	for _, m := range st.Nodes {
		if m.PrimarySlots < 16384/nodes*99/100 {
			return false
		}
		replicas += m.ReplicaSlots
	}
	return st.Leader != "" && isHealthy(st, nodes) && replicas%16384 == 0
}

func isHealthy(st *Status, nodes int) bool {
	if len(st.Nodes) != nodes || st.Slots.Assigned != 16384 || st.Slots.Unserved+st.Slots.Migrating+st.Slots.UnderReplicated > 0 {
		return false
	}
	return !slices.ContainsFunc(st.Nodes, func(m NodeStatus) bool { return m.State != "up" })
}

// WaitStatus polls the node's status until fits returns true.
func (c *Cluster) WaitStatus(n *Node, what string, fits func(*Status) bool) *Status {
	c.t.Helper()
	var last *Status
	var lastErr error
	timeout := cmp.Or(c.patience, readyTimeout)
	ok := poll(timeout, func() bool {
		failIfOutOfMemory(c.t, c.Nodes)
		st, err := n.Status(context.Background())
		if err != nil {
			lastErr = err
			return false
		}
		last = st
		return fits(st)
	})
	if !ok {
		text, _ := json.Marshal(last)
		c.t.Fatalf("waited %v for %s at %s; last status %s, last error %v", timeout, what, n.Addr(), text, lastErr)
	}
	return last
}

// tailBuffer keeps the last maxLogBytes written to it.
type tailBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

var _ io.Writer = (*tailBuffer)(nil)

func (w *tailBuffer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if over := w.buf.Len() + len(p) - maxLogBytes; over > 0 {
		w.buf.Next(over)
	}
	return w.buf.Write(p)
}

func (w *tailBuffer) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.buf.String()
}
