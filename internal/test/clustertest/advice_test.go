package clustertest

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// adviceTimeout limits the wait for advice. Detecting growth or slow commands takes 20 seconds.
const adviceTimeout = 3 * time.Minute

// advicePoll is the polling interval. Each poll starts a process.
const advicePoll = time.Second

// viewAt runs cachectl with -o json, decodes the output into view, and returns the exit code.
func viewAt(t *testing.T, n *Node, view any, args ...string) (code int) {
	t.Helper()
	cmd := testenv.Command(Tool(t, "cachectl"), append([]string{"-a", n.Addr(), "-o", "json"}, args...)...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, _ := cmd.Output()
	if err := json.Unmarshal(out, view); err != nil {
		t.Fatalf("cachectl %s: %v: %s%s", args, err, out, stderr.String())
	}
	return cmd.ProcessState.ExitCode()
}

// awaitAdvice waits until the only advice is of the given kind and concerns about (any node if nil). With kind "", it
// waits for no advice. Other advice fails the test, except about slow or silent nodes, which a busy machine causes.
func awaitAdvice(t *testing.T, through *Node, kind string, about *Node) (a client.Advice) {
	t.Helper()
	began := time.Now()
	tick, asked := time.Tick(advicePoll), 0
	if !poll(adviceTimeout, func() bool {
		if asked++; asked > 1 {
			<-tick
		}
		a = client.Advice{}
		viewAt(t, through, &a, "advise")
		for _, one := range a.Advice {
			if !slices.Contains([]string{kind, "slow-node", "node-silent"}, one.Kind) {
				t.Fatalf("while waiting for %q: %+v", kind, one)
			}
		}
		if kind == "" {
			return len(a.Advice) == 0
		}
		return len(a.Advice) == 1 && a.Advice[0].Kind == kind && (about == nil || a.Advice[0].Node == about.Addr())
	}) {
		t.Fatalf("waited for %q; the last advice is %+v", kind, a.Advice)
	}
	if kind != "" {
		t.Logf("after %v: %+v", time.Since(began).Round(time.Second), a.Advice[0])
	}
	return a
}

// runEvery calls do periodically until the test ends or stop is called.
func runEvery(t *testing.T, every time.Duration, do func()) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for tick := time.Tick(every); ctx.Err() == nil; <-tick {
			do()
		}
	})
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return stop
}

// sendEvenly sends perSecond commands each second, in ten pipelines. command builds the i-th one.
func sendEvenly(t *testing.T, through *Node, perSecond int, command func(i int) []any) {
	c, i := through.Client(), 0
	runEvery(t, time.Second/10, func() {
		p := c.Pipeline()
		for range perSecond / 10 {
			i++
			p.Do(context.Background(), command(i)...)
		}
		if _, err := p.Exec(context.Background()); err != nil && err != redis.Nil {
			t.Errorf("the load: %v", err)
		}
	})
}

func getAnyKey(i int) []any { return []any{"GET", fmt.Sprint("key:", i%5000)} }

// nodeOfKey returns the primary of key.
func nodeOfKey(t *testing.T, c *Cluster, key string) *Node {
	t.Helper()
	ranges, err := c.Nodes[0].Client().ClusterSlots(t.Context()).Result() //nolint:staticcheck // it has the ranges in the simplest form
	slot := int(ring.SlotOf([]byte(key)))
	for _, r := range ranges {
		if r.Start <= slot && slot <= r.End {
			return c.Nodes[slices.IndexFunc(c.Nodes, func(n *Node) bool { return n.IsAt(r.Nodes[0].Addr) })]
		}
	}
	t.Fatalf("no node has %q: %v", key, err)
	return nil
}

func adviceCluster(t *testing.T, args ...string) *Cluster {
	t.Helper()
	parallel(t)
	c := Start(t, Options{Args: args})
	c.WaitBalanced()
	return c
}

func TestAdviceMemoryGrows(t *testing.T) {
	c := adviceCluster(t, "--maxmemory", "256mb")
	value := strings.Repeat("x", 1000)
	sendEvenly(t, c.Nodes[0], 600, func(i int) []any { return []any{"SET", fmt.Sprint("key:", i), value} })
	a := awaitAdvice(t, c.Nodes[1], "memory-growing", nil)
	// Each node gets two thirds of 600 kB a second, and is full after ten minutes. A busy machine sends less.
	if l := a.Limits[0]; l.Resource != "memory" || l.Limit != 256<<20 || l.ReachedSeconds < 400 || !strings.Contains(a.Advice[0].Action, "maxmemory") {
		t.Errorf("%+v", a)
	}
}

func TestAdviceCompression(t *testing.T) {
	parallel(t)
	n := Start(t, Options{Nodes: 1}).Nodes[0]
	cl := n.Client()
	advised := func() bool {
		for i := range 400 {
			if err := cl.Set(t.Context(), fmt.Sprint("key:", i), strings.Repeat("text", 15_000), 0).Err(); err != nil {
				t.Fatal(err)
			}
		}
		var a client.Advice
		viewAt(t, n, &a, "advise")
		return strings.Contains(fmt.Sprint(a.Advice), "value-compression yes")
	}
	if !advised() {
		t.Error("no advice to compress 24 MB of text")
	}
	if err := cl.ConfigSet(t.Context(), "value-compression", "yes").Err(); err != nil {
		t.Fatal(err)
	}
	if advised() {
		t.Error("the advice has outlasted the setting")
	}
	if info := cl.Info(t.Context(), "memory").Val(); numberAfter(info, "value_compression_saved:") < 23e6 {
		t.Errorf("INFO shows too small a saving: %s", info)
	}
}

// There is no advice for new nodes, or for an even load on a full, evicting cache. Repeated CONFIG RESETSTAT must not
// distort the recorded rates.
func TestAdviceNothingWrong(t *testing.T) {
	testenv.Timed(t, "the advice depends on measured rates and latencies; server/internal/observe/advice tests its rules")
	c := adviceCluster(t, "--maxmemory", "4mb", "--maxmemory-policy", "allkeys-lru")
	for _, n := range c.Nodes {
		awaitAdvice(t, n, "", nil)
	}
	value := strings.Repeat("x", 2000)
	for _, n := range c.Nodes {
		sendEvenly(t, n, 1000, func(i int) []any { return []any{"SET", fmt.Sprint(n.Port, ":", i), value} })
		admin := n.Client()
		runEvery(t, time.Second, func() { admin.ConfigResetStat(context.Background()) })
	}
	var r client.Resources
	round := 0
	Eventually(t, adviceTimeout, "three steps in which all nodes evict", func() bool {
		round++
		through := c.Nodes[round%len(c.Nodes)]
		awaitAdvice(t, through, "", nil)
		r = client.Resources{}
		viewAt(t, through, &r, "top", "--span", "15s")
		return len(r.Nodes) == len(c.Nodes) && !slices.ContainsFunc(r.Nodes, func(n client.NodeResources) bool {
			return len(n.Samples) < 2 || slices.ContainsFunc(n.Samples, func(s client.Sample) bool { return s.Evicted == 0 || s.Ops < 500 }) ||
				n.Samples[0].MemoryUsed < 3<<20
		})
	})
	for _, n := range r.Nodes {
		s := n.Samples[len(n.Samples)-1]
		if s.Ops > 2000 || s.CPU <= 0 || s.NetIn < 1e5 || s.NetOut <= 0 || s.Keys <= 0 || s.Clients < 2 || s.MemoryResident < s.MemoryUsed || s.DiskFree <= 0 ||
			s.P50Micros <= 0 || s.P99Micros < s.P50Micros || n.MemoryLimit != 4<<20 || n.Processors <= 0 || n.MemoryMachine <= 0 || n.DiskTotal < s.DiskFree {
			t.Errorf("%+v", n)
		}
	}
}

func TestAdviceHotKeyAndSlot(t *testing.T) {
	testenv.Timed(t, "the advice depends on measured rates and latencies; server/internal/observe/advice tests its rules")
	parallel(t)
	for kind, key := range map[string]func(i int) string{
		"hot-key":  func(int) string { return "hot\x1b[2J" },
		"hot-slot": func(i int) string { return fmt.Sprint("{hot}", i%200) },
	} {
		t.Run(kind, func(t *testing.T) {
			c := adviceCluster(t)
			sendEvenly(t, c.Nodes[0], 1500, getAnyKey)
			sendEvenly(t, c.Nodes[1], 3000, func(i int) []any { return []any{"GET", key(i)} })
			want := map[string]string{"hot-key": `"hot\x1b[2J"`, "hot-slot": fmt.Sprint("Slot ", ring.SlotOf([]byte(key(0))), " ")}[kind]
			for _, n := range c.Nodes[1:] {
				if a := awaitAdvice(t, n, kind, nodeOfKey(t, c, key(0))); !strings.Contains(a.Advice[0].Title, want) {
					t.Errorf("%+v", a)
				}
			}
		})
	}
}

func TestAdviceSlowCommands(t *testing.T) {
	testenv.Timed(t, "the advice depends on measured rates and latencies; server/internal/observe/advice tests its rules")
	c := adviceCluster(t)
	sendEvenly(t, c.Nodes[0], 300, getAnyKey)
	sendEvenly(t, c.Nodes[0], 10, func(int) []any {
		return []any{"EVAL", "local n = 0 for i = 1, 500000 do n = n + i end return 1", 1, "slow"}
	})
	Eventually(t, adviceTimeout, "advice about commands", func() bool {
		a := awaitAdvice(t, c.Nodes[1], "slow-node", nodeOfKey(t, c, "slow"))
		return strings.Contains(fmt.Sprint(a.Advice[0].Figures), "(p99)")
	})
}

// One node in turn gets all connections, is starved of CPU, hangs and dies. Each advice disappears with its cause.
func TestAdviceAboutOneNode(t *testing.T) {
	testenv.Timed(t, "the advice depends on measured rates and latencies; server/internal/observe/advice tests its rules")
	c := adviceCluster(t, "--node-timeout", FailoverTimeout)
	through, n := c.Nodes[0], c.Nodes[2]

	var conns []*client.Conn
	for range 100 {
		conn, err := client.Dial(t.Context(), n.Addr(), client.Options{})
		if err != nil {
			t.Fatal(err)
		}
		conns = append(conns, conn)
	}
	awaitAdvice(t, through, "uneven-connections", n)
	for _, conn := range conns {
		conn.Close()
	}
	Eventually(t, adviceTimeout, "the end of the advice", func() bool {
		var a client.Advice
		viewAt(t, through, &a, "advise")
		return len(a.Advice) == 0
	})

	stop := runEvery(t, 150*time.Millisecond, func() {
		n.Signal(syscall.SIGSTOP)
		<-time.After(100 * time.Millisecond)
		n.Signal(syscall.SIGCONT)
	})
	awaitAdvice(t, through, "slow-node", n)
	awaitAdvice(t, n, "slow-node", n)
	stop()
	awaitAdvice(t, through, "", nil)

	n.Signal(syscall.SIGSTOP)
	var r client.Resources
	if viewAt(t, through, &r, "top"); !slices.ContainsFunc(r.Missing, func(m client.Silent) bool { return m.Node == n.Addr() }) {
		t.Errorf("with a node that hangs: %+v", r)
	}
	n.Kill()
	awaitAdvice(t, through, "node-down", n)
	var d client.Checkup
	if code := viewAt(t, through, &d, "doctor"); code != 1 || d.Findings[0].Result != "problem" || !slices.Contains(d.Findings[0].Nodes, n.Addr()) {
		t.Errorf("exit %d: %+v", code, d)
	}
}

func TestAdviceNamesBlockingScript(t *testing.T) {
	c := adviceCluster(t)
	script := redis.NewScript(`for _, key in ipairs(redis.call('keys', ARGV[1])) do redis.call('del', key) end return 1`)
	if err := script.Eval(t.Context(), c.Nodes[0].Client(), nil, "session:*").Err(); err != nil {
		t.Fatal(err)
	}
	if a := awaitAdvice(t, c.Nodes[1], "blocking-script", nil); !strings.Contains(fmt.Sprint(a.Advice), script.Hash()) {
		t.Errorf("the advice does not name the script: %+v", a.Advice)
	}
}

// As in a job queue, each call of the script needs the reply to the one before.
func TestAdviceNamesHashTag(t *testing.T) {
	c := adviceCluster(t)
	cl := c.Nodes[0].Client()
	run := func(queue string) {
		for range 150 {
			mustDo(t, cl, "eval", `local n = 0 for _, key in ipairs(KEYS) do n = redis.call('incrby', key, n % 7 + 1) end return n`, 5,
				queue+":id", queue+":wait", queue+":active", queue+":events", queue+":meta")
		}
	}
	run("{jobs}:tagged")
	awaitAdvice(t, c.Nodes[1], "", nil)
	run("jobs:mail")
	if a := awaitAdvice(t, c.Nodes[1], "hash-tag", nil); !strings.Contains(fmt.Sprint(a.Advice), "{jobs:mail}") {
		t.Errorf("the advice does not name the tag: %+v", a.Advice)
	}
}

// The doctor passes a healthy cluster, and finds a node with a low open-file limit from any other node.
func TestDoctor(t *testing.T) {
	c := adviceCluster(t, "--maxclients", "200")
	awaitProblems := func(through *Node, want string) {
		t.Helper()
		var got string
		var code int
		if !poll(readyTimeout, func() bool {
			var d client.Checkup
			got, code = "", viewAt(t, through, &d, "doctor")
			for _, f := range d.Findings {
				if f.Result == "problem" {
					got += fmt.Sprint(f.Check, f.Nodes)
				}
			}
			return got == want
		}) || code != min(1, len(want)) {
			t.Fatalf("exit %d with the problems %q, want %q", code, got, want)
		}
	}
	awaitProblems(c.Nodes[0], "")
	n := NewNode(t, "--join", c.Nodes[0].Addr())
	n.launch = []string{"sh", "-c", `ulimit -n 1024 && exec "$@"`, "sh"}
	n.Start()
	c.Nodes = append(c.Nodes, n)
	c.WaitHealthy()
	for _, through := range c.Nodes {
		awaitProblems(through, fmt.Sprintf("open-files[%s]", n.Addr()))
	}
}
