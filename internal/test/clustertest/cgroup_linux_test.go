package clustertest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/sizing"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

const (
	memoryPoll = 250 * time.Millisecond // between two samples of a node's memory
	fullShare  = 0.98                   // of maxmemory, from which a node counts as full

	// Before the kernel kills a node, it drops the pages of its executable. The node can then hang for minutes, reading
	// them again and again. A node with enough memory has no major page faults at all.
	maxMajorFaults = 5000
)

// containerSize is a node's memory limit, and the percentage of it that is maxmemory.
type containerSize struct {
	limitMB, percent int
	policy           string
}

// advisedSize follows docs/howto/sizing.md.
func advisedSize(limitMB int) containerSize { return containerSize{limitMB, 75, "allkeys-lru"} }

// chartSize has the defaults of deploy/helm/ringcache/values.yaml.
var chartSize = containerSize{1024, 70, "allkeys-density"}

// containers is a cluster whose nodes have a memory limit. A cgroup enforces it. Where none can be created, the test
// compares each node's peak resident memory with the limit instead.
type containers struct {
	*Cluster
	size    containerSize
	watches []*memoryWatch  // one per node
	ctx     context.Context // ends when a node has exceeded its limit, so that clients need not time out

	exceeded context.CancelFunc // ends ctx
	watching sync.WaitGroup

	filled    int // how many keys fill has written
	abandoned bool
}

// newMemoryGroup creates a cgroup without swap below the test's own, so that the limits of that one still apply.
func newMemoryGroup(t *testing.T, limitMB int) (dir string, err error) {
	t.Helper()
	if os.Getenv("RINGCACHE_TEST_CGROUPS") == "no" {
		return "", errors.New("RINGCACHE_TEST_CGROUPS is no")
	}
	text, _ := os.ReadFile("/proc/self/cgroup")
	var parent, limitFile, swapFile string
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if _, path, ok := strings.Cut(line, ":memory:"); ok {
			parent, limitFile, swapFile = "/sys/fs/cgroup/memory"+path, "memory.limit_in_bytes", "memory.swappiness"
		} else if path, ok := strings.CutPrefix(line, "0::"); ok && parent == "" {
			parent, limitFile, swapFile = "/sys/fs/cgroup"+path, "memory.max", "memory.swap.max"
		}
	}
	if _, err := os.Stat(filepath.Join(parent, "cgroup.procs")); err != nil {
		return "", err
	}
	group, err := os.MkdirTemp(parent, "ringcache-test-")
	if err != nil {
		return "", err
	}
	t.Cleanup(func() { Eventually(t, stopTimeout, "an empty cgroup", func() bool { return os.Remove(group) == nil }) })
	if err := os.WriteFile(filepath.Join(group, limitFile), []byte(strconv.Itoa(limitMB<<20)), 0); err != nil {
		return "", err
	}
	os.WriteFile(filepath.Join(group, swapFile), []byte("0"), 0) // missing without swap accounting
	return group, nil
}

// programUnderTest returns the path of cached: the program or the commit that RINGCACHE_TEST_CACHED names, or else a
// build of this source tree.
func programUnderTest(t *testing.T) string {
	t.Helper()
	testenv.CheckOnly(t, "it runs real processes")
	switch name := os.Getenv("RINGCACHE_TEST_CACHED"); {
	case name == "":
		return Binary(t)
	case filepath.IsAbs(name):
		return name
	default:
		return buildRelease(t, name)
	}
}

// enterCgroup is a script with the arguments CGROUP EXECUTABLE COPY ARGS. A cgroup pays only for the file pages that it
// brings into memory, so each node runs its own copy.
const enterCgroup = `echo $$ >"$0/cgroup.procs" && cp "$1" "$2" && sync "$2" && shift && exec "$@"`

// startInContainers starts a cluster whose nodes each have a cgroup and follow the sizing advice. It is for tests in
// which the nodes must detect their limit, and skips those where no cgroup can be created.
func startInContainers(t *testing.T, nodes, limitMB int) *Cluster {
	t.Helper()
	if _, err := newMemoryGroup(t, limitMB); err != nil {
		testenv.SkipUnprivileged(t, "a memory cgroup: "+err.Error())
	}
	return startContainers(t, nodes, advisedSize(limitMB)).Cluster
}

// startContainers starts a cluster, and watches its memory. The test fails if a node exceeds its limit.
func startContainers(t *testing.T, nodes int, size containerSize, flags ...string) *containers {
	t.Helper()
	return startContainersOf(t, &Cluster{t: t, args: flags}, nodes, size)
}

// startContainersOf is startContainers for a cluster that has its options, but no node yet.
func startContainersOf(t *testing.T, cluster *Cluster, nodes int, size containerSize) *containers {
	t.Helper()
	testenv.MeasuresMemory(t)
	ctx, exceeded := context.WithCancel(t.Context())
	t.Cleanup(exceeded)
	c := &containers{Cluster: cluster, size: size, ctx: ctx, exceeded: exceeded}
	for i := range nodes {
		n := c.newNode(t)
		if i > 0 {
			n.args = append(n.args, "--join", c.Nodes[0].Addr())
		}
		n.Start()
		c.Nodes = append(c.Nodes, n)
	}
	t.Cleanup(func() {
		c.watching.Wait()
		if !c.abandoned {
			c.checkMemory(t)
		}
	})
	c.waitFormed()
	return c
}

// newNode prepares a node with the cluster's limit and flags, and watches its memory whenever it runs.
func (c *containers) newNode(t *testing.T) *Node {
	t.Helper()
	program, dir := programUnderTest(t), t.TempDir()
	group, err := newMemoryGroup(t, c.size.limitMB)
	n := NewNode(t, append([]string{"--maxmemory-policy", c.size.policy}, c.args...)...)
	if n.syncDelay = c.syncDelay; err == nil {
		n.launch, n.program = []string{"sh", "-c", enterCgroup, group, program}, filepath.Join(dir, "cached")
		n.args = append(n.args, "--maxmemory", fmt.Sprint(c.size.percent, "%"))
	} else {
		t.Logf("the node at %s has no cgroup, so its peak resident memory is checked: %v", n.Addr(), err)
		n.program = program
		c.size.imitate(n)
	}
	w := &memoryWatch{node: n, group: group, limitMB: c.size.limitMB}
	c.watches = append(c.watches, w)
	c.watching.Go(func() { w.watchLimit(t.Context(), c.exceeded) })
	c.watching.Go(func() { w.watchInfo(c.ctx) })
	return n
}

// abandon kills the nodes after a failure that checkMemory has reported.
func (c *containers) abandon() {
	c.abandoned = true
	for _, n := range c.Nodes {
		n.Kill()
	}
}

// imitate gives a node without a cgroup the limits that it would derive from one.
func (s containerSize) imitate(n *Node) {
	memory := int64(s.limitMB) << 20
	maxMemory := min(memory*int64(s.percent)/100, sizing.Ceiling(memory))
	allowance := memory - maxMemory
	n.launch = []string{"env", fmt.Sprint("GOMEMLIMIT=", allowance*5/8)}
	n.args = append(n.args, "--maxmemory", fmt.Sprint(maxMemory), "--maxmemory-clients", fmt.Sprint(allowance*3/8),
		"--replica-buffer", fmt.Sprint(sizing.ReplicaBuffer(memory)))
}

// checkMemory logs each node's peak since the last check, and fails t if a node has exceeded its limit. If t has
// failed, it also logs where the memory went.
func (c *containers) checkMemory(t *testing.T) {
	t.Helper()
	var peaks []string
	for _, w := range c.watches {
		peakMB, problem := w.takePeak()
		if peaks = append(peaks, strconv.Itoa(peakMB)); problem != "" {
			t.Errorf("the node at %s %s", w.node.Addr(), problem)
		}
	}
	t.Logf("peak resident memory: %s MB, of %d MB", strings.Join(peaks, ", "), c.size.limitMB)
	if t.Failed() {
		for _, w := range c.watches {
			t.Log(w.takeInfo())
		}
	}
}

// fill writes values of 8 KB until a node evicts keys. The others are then as full as their share of the slots allows.
func (c *containers) fill(t *testing.T) {
	t.Helper()
	if err := c.tryFill(); err != nil {
		t.Fatalf("filling the cache: %v", err)
	}
}

func (c *containers) tryFill() error {
	const batch, valueBytes = 2000, 8000
	var clients []*redis.Client
	for _, n := range c.Nodes {
		cl := n.Client()
		defer cl.Close()
		clients = append(clients, cl)
	}
	limit := 4 * len(c.Nodes) * c.size.limitMB << 20 / valueBytes
	evicts := func(cl *redis.Client) bool { return isEvicting(c.ctx, cl) }
	for written := 0; !slices.ContainsFunc(clients, evicts); written += batch {
		if written > limit {
			return fmt.Errorf("the nodes are not full after %d values of %d bytes", written, valueBytes)
		}
		pipe := clients[0].Pipeline()
		for range batch {
			c.filled++
			pipe.SetRange(c.ctx, fmt.Sprint("fill:", c.filled), valueBytes-1, "f") // cheaper to send than the value
		}
		if _, err := pipe.Exec(c.ctx); err != nil {
			return err
		}
	}
	return nil
}

func isEvicting(ctx context.Context, node *redis.Client) bool {
	info := node.Info(ctx, "memory", "stats").Val()
	full := float64(numberAfter(info, "used_memory:")) >= fullShare*float64(numberAfter(info, "maxmemory:"))
	return full && numberAfter(info, "evicted_keys:") > 0
}

// peakResidentMB returns the highest resident memory of the node's process, including the executable, or 0 if it has
// ended.
func peakResidentMB(n *Node) int {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
	return numberAfter(string(status), "VmHWM:") >> 10
}

// memoryWatch samples one node's memory across its restarts, because a killed process cannot be asked.
type memoryWatch struct {
	node    *Node
	group   string // "" without a cgroup
	limitMB int

	mu        sync.Mutex // guards what follows
	peakMB    int
	limitHits int    // how often the cgroup had reached its limit at the last sample
	oldFaults int    // its major page faults when that number last stood still
	problem   string // how the node has exceeded its limit, until that is reported
	lastInfo  string
	peakInfo  string // the sample of INFO with the most resident memory
}

// watchLimit calls exceeded once the node has exceeded its limit.
func (w *memoryWatch) watchLimit(ctx context.Context, exceeded func()) {
	for ; ctx.Err() == nil; pauseFor(ctx, memoryPoll) {
		if w.sample(); w.node.outOfMemory.Load() {
			exceeded()
		}
	}
}

func (w *memoryWatch) sample() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.peakMB = max(w.peakMB, peakResidentMB(w.node))
	problem := ""
	switch {
	case w.group == "" && w.peakMB > w.limitMB:
		problem = fmt.Sprintf("had %d MB of resident memory", w.peakMB)
	case w.counter("memory.oom_control", "oom_kill ")+w.counter("memory.events", "oom_kill ") > 0: // cgroup v1, v2
		problem = "was killed for lack of memory"
	case w.countFaultsAtLimit() > maxMajorFaults:
		problem = "was thrashing for lack of memory"
		w.node.Signal(os.Kill) // as a liveness probe would
	}
	if problem != "" && !w.node.outOfMemory.Swap(true) {
		w.problem = fmt.Sprintf("%s at %s, with a limit of %d MB", problem, time.Now().Format(time.TimeOnly), w.limitMB)
	}
}

// countFaultsAtLimit returns the major page faults since the node last had free memory. Those of a node that is below
// its limit come from the rest of the machine.
func (w *memoryWatch) countFaultsAtLimit() int {
	faults := w.counter("memory.stat", "pgmajfault ")
	limitHits := w.counter("memory.failcnt", "") + w.counter("memory.events", "max ")
	if limitHits == w.limitHits {
		w.oldFaults = faults
	}
	w.limitHits = limitHits
	return faults - w.oldFaults
}

// counter returns a number from one of the cgroup's files, or 0.
func (w *memoryWatch) counter(file, name string) int {
	if w.group == "" {
		return 0
	}
	text, _ := os.ReadFile(filepath.Join(w.group, file))
	return numberAfter(string(text), name)
}

// takePeak returns the peak and the problem since the last call.
func (w *memoryWatch) takePeak() (peakMB int, problem string) {
	w.sample()
	w.mu.Lock()
	defer w.mu.Unlock()
	os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", w.node.PID()), []byte("5"), 0) // resets VmHWM
	peakMB, problem = w.peakMB, w.problem
	w.peakMB, w.problem = 0, ""
	return peakMB, problem
}

// uninformative matches the parts of INFO that only lengthen a report: headings, duplicates and zeros.
var uninformative = regexp.MustCompile(`(?m)^(#.*|\w+_human:.*|\w+:0(\.0+)?\r)\n`)

func (w *memoryWatch) watchInfo(ctx context.Context) {
	cl := redis.NewClient(appOptions(w.node))
	context.AfterFunc(ctx, func() { cl.Close() })
	for ; ctx.Err() == nil; pauseFor(ctx, memoryPoll) {
		if !w.node.running() {
			continue
		}
		info, err := cl.Info(ctx, "memory", "clients").Result()
		if err != nil {
			continue
		}
		w.mu.Lock()
		w.lastInfo = time.Now().Format("15:04:05.000\n") + info
		if numberAfter(info, "used_memory_rss:") >= numberAfter(w.peakInfo, "used_memory_rss:") {
			w.peakInfo = w.lastInfo
		}
		w.mu.Unlock()
	}
}

// takeInfo describes the node's memory at its peak since the last call, and in the last sample.
func (w *memoryWatch) takeInfo() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	brief := func(info string) string {
		return strings.Join(strings.Fields(uninformative.ReplaceAllString(info, "")), " ")
	}
	text := fmt.Sprintf("INFO of %s\nhighest: %s\nlast: %s", w.node.Addr(), brief(w.peakInfo), brief(w.lastInfo))
	w.peakInfo = ""
	return text
}
