package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/test/testenv"
	release "github.com/ringcache/ringcache/internal/version"
)

// fakeNode is a variable that makes the test binary a stub node, which serves CLUSTER STATUS and counts joins. Its
// value selects the behavior: "good", "die" (joining nodes exit), "deaf" (ignores SIGTERM), or "removed" (a member of
// the cluster named "removed" records its removal and exits).
const fakeNode = "RINGCACHE_TEST_FAKE_NODE"

func TestMain(m *testing.M) {
	if os.Getenv(realNode) != "" {
		main()
	}
	if how := os.Getenv(fakeNode); how != "" && len(os.Args) > 1 && strings.HasPrefix(os.Args[1], "--") && !strings.HasPrefix(os.Args[1], "--test") {
		os.Exit(serveFake(how))
	}
	testenv.RunAndCheckLeaks(m)
}

func serveFake(how string) int {
	cfg, _, err := config.Parse(os.Args[1:], "", "", io.Discard)
	if err != nil {
		fmt.Println(err)
		return exitUsage
	}
	state := filepath.Join(cfg.Dir, "cluster.json")
	_, had := os.Stat(state)
	fmt.Printf("node %d, weight %d, join %q, state %v\n", cfg.Port, cfg.Weight, cfg.Join, had == nil)
	if how == "removed" && len(cfg.Join) == 0 {
		if was, _ := os.ReadFile(state); strings.Contains(string(was), "removed") {
			_ = os.WriteFile(state, []byte(`{"cluster_id":"x","phase":"removed"}`), 0o600)
			return exitFailed
		}
	}
	if how == "die" && len(cfg.Join) > 0 {
		fmt.Print("cannot go on")
		return exitFailed
	}
	term := make(chan os.Signal, 1)
	signal.Notify(term, syscall.SIGTERM)
	if err := os.WriteFile(state, []byte(`{"cluster_id":"x","phase":"member"}`), 0o600); err != nil {
		fmt.Println(err)
		return exitFailed
	}
	l, err := net.Listen("tcp", cfg.ListenAddrs()[0])
	if err != nil {
		fmt.Println(err)
		return exitFailed
	}
	var nodes atomic.Int32
	nodes.Add(1)
	switch {
	case had == nil && how == "removed":
		nodes.Store(2)
	case had == nil:
		nodes.Store(3)
	}
	if len(cfg.Join) > 0 {
		c, err := net.Dial("tcp", cfg.Join[0])
		for err != nil && how == "removed" { // the others may just be starting
			<-time.After(localPoll)
			c, err = net.Dial("tcp", cfg.Join[0])
		}
		if err != nil {
			fmt.Println(err)
			return exitFailed
		}
		fmt.Fprint(c, "JOIN\n")
	}
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go answerFake(c, &nodes)
		}
	}()
	for range term {
		if how != "deaf" {
			fmt.Println("bye")
			return exitDone
		}
	}
	return exitDone
}

func answerFake(c net.Conn, nodes *atomic.Int32) {
	lines := bufio.NewScanner(c)
	for lines.Scan() {
		switch lines.Text() {
		case "JOIN":
			nodes.Add(1)
		case "STATUS":
			list := strings.TrimSuffix(strings.Repeat(`{"state":"up","pid":1},`, int(nodes.Load())), ",")
			body := `{"epoch":1,"leader":"x","slots":{"assigned":16384},"nodes":[` + list + `]}`
			fmt.Fprintf(c, "$%d\r\n%s\r\n", len(body), body)
		}
	}
}

// output is a writer that can be read while it is written.
type output struct {
	mu  sync.Mutex // guards buf
	buf bytes.Buffer
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.buf.Write(p)
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.buf.String()
}

// wait waits until text has been written.
func (o *output) wait(t *testing.T, text string) {
	t.Helper()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	deadline := time.After(time.Minute)
	for !strings.Contains(o.String(), text) {
		select {
		case <-tick.C:
		case <-deadline:
			t.Fatalf("%q was not written; only:\n%s", text, o.String())
		}
	}
}

// cluster is a run of `cached local` in a test.
type cluster struct {
	port           int
	stdout, stderr output
	interrupt      context.CancelFunc
	code           chan int
}

// startLocal runs `cached local` with fake nodes.
func startLocal(t *testing.T, how string, port int, args ...string) *cluster {
	t.Helper()
	t.Setenv(fakeNode, how)
	t.Setenv("RINGCACHE_HTTP_PORT", "0") // the default ports are not reserved for this test
	c := &cluster{port: port, code: make(chan int, 1)}
	cfg, done, err := parseLocal(append([]string{"--port", strconv.Itoa(port)}, args...), &c.stdout)
	if err != nil || done {
		t.Fatalf("%v, done %v", err, done)
	}
	if how == "deaf" {
		cfg.stopTime = 50 * time.Millisecond
	}
	var ctx context.Context
	ctx, c.interrupt = context.WithCancel(t.Context())
	finished := make(chan struct{})
	go func() {
		defer close(finished)
		c.code <- runLocal(ctx, cfg, &c.stdout, &c.stderr)
	}()
	t.Cleanup(func() {
		c.interrupt()
		<-finished
	})
	return c
}

// ends waits for the cluster to exit with code want.
func (c *cluster) ends(t *testing.T, want int) {
	t.Helper()
	select {
	case code := <-c.code:
		if code != want {
			t.Errorf("exit %d, want %d:\n%s", code, want, c.stderr.String())
		}
	case <-time.After(time.Minute):
		t.Fatalf("it does not end:\n%s", c.stderr.String())
	}
}

func TestLocal(t *testing.T) {
	c := startLocal(t, "good", testenv.FreePorts(t, 3), "--", "--weight", "7")
	c.stdout.wait(t, "ringcache is ready: 3 nodes")
	first := c.port
	for _, want := range []string{
		fmt.Sprintf("%d | node %d, weight 7, join \"\", state false", first, first),
		fmt.Sprintf("%d | node %d, weight 7, join \"127.0.0.1:%d\", state false", first+1, first+1, first),
		fmt.Sprintf("%d | node %d, weight 7, join \"127.0.0.1:%d\", state false", first+2, first+2, first),
	} {
		c.stderr.wait(t, want)
	}
	_, after, _ := strings.Cut(c.stdout.String(), "Cluster state is in ")
	dir, _, _ := strings.Cut(after, ",")
	if _, err := os.Stat(filepath.Join(dir, fmt.Sprintf("node-%d", first), "cluster.json")); err != nil {
		t.Errorf("the data is not where it is said to be: %v", err)
	}
	c.interrupt()
	c.ends(t, exitDone)
	if n := strings.Count(c.stderr.String(), "| bye\n"); n != 3 {
		t.Errorf("%d nodes ended by themselves:\n%s", n, c.stderr.String())
	}
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("the temporary directory is left: %v", err)
	}
}

func TestLocalKeepsState(t *testing.T) {
	dir, port := t.TempDir(), testenv.FreePorts(t, 4)
	c := startLocal(t, "good", port, "--dir", dir)
	c.stdout.wait(t, "kept in "+dir)
	c.interrupt()
	c.ends(t, exitDone)

	c = startLocal(t, "good", port, "--dir", dir, "--nodes", "4")
	c.stdout.wait(t, "ringcache is ready: 4 nodes")
	c.stderr.wait(t, fmt.Sprintf("node %d, weight 1, join \"127.0.0.1:%d 127.0.0.1:%d 127.0.0.1:%d\", state false", port+3, port, port+1, port+2))
	for i := range 3 { // their lines come in any order
		c.stderr.wait(t, fmt.Sprintf("node %d, weight 1, join \"\", state true", port+i))
	}
	c.interrupt()
	c.ends(t, exitDone)
}

// A node that never joined, or was removed, joins the others instead of bootstrapping its own cluster.
func TestLocalEndedAtStart(t *testing.T) {
	dir, port := t.TempDir(), testenv.FreePorts(t, 3)
	for i, file := range []string{"cluster.json", "node.json", "cluster.json"} {
		node := filepath.Join(dir, fmt.Sprintf("node-%d", port+i))
		if err := os.MkdirAll(node, 0o700); err != nil {
			t.Fatal(err)
		}
		phase := []string{"member", "", "removed"}[i]
		if err := os.WriteFile(filepath.Join(node, file), fmt.Appendf(nil, `{"cluster_id":"x","phase":%q}`, phase), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c := startLocal(t, "good", port, "--dir", dir)
	c.stdout.wait(t, "ringcache is ready: 3 nodes")
	for i := 1; i < 3; i++ {
		c.stderr.wait(t, fmt.Sprintf("node %d, weight 1, join \"127.0.0.1:%d\"", port+i, port))
	}
	c.interrupt()
	c.ends(t, exitDone)
}

// A node that was removed while stopped finds out at the next start and rejoins, even if it is the first node.
func TestLocalRemovedWhileStopped(t *testing.T) {
	dir, port := t.TempDir(), testenv.FreePorts(t, 3)
	for i, cluster := range []string{"removed", "x", "x"} {
		node := filepath.Join(dir, fmt.Sprintf("node-%d", port+i))
		if err := os.MkdirAll(node, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(node, "cluster.json"), fmt.Appendf(nil, `{"cluster_id":%q,"phase":"member"}`, cluster), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c := startLocal(t, "removed", port, "--dir", dir)
	c.stdout.wait(t, "ringcache is ready: 3 nodes")
	c.stderr.wait(t, fmt.Sprintf("node %d, weight 1, join \"127.0.0.1:%d 127.0.0.1:%d\"", port, port+1, port+2))
	c.interrupt()
	c.ends(t, exitDone)
}

// TestLocalHint: a start that cannot succeed says why.
func TestLocalHint(t *testing.T) {
	dir := t.TempDir()
	l := &local{dir: dir}
	for i, cluster := range []string{"x", "x", "y", "x"} {
		n := &child{port: strconv.Itoa(7000 + i), dir: filepath.Join(dir, fmt.Sprintf("node-%d", 7000+i))}
		if err := os.MkdirAll(n.dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(n.dir, "cluster.json"), fmt.Appendf(nil, `{"cluster_id":%q,"phase":"member"}`, cluster), 0o600); err != nil {
			t.Fatal(err)
		}
		if i < 2 {
			if l.nodes = append(l.nodes, n); l.hint() != "" {
				t.Errorf("a good start gets a hint: %s", l.hint())
			}
		}
	}
	if got := l.hint(); !strings.Contains(got, "has node-7003,") || strings.Contains(got, "node-7002") {
		t.Errorf("a node of the cluster is not started: %s", got)
	}
	l.nodes = append(l.nodes, &child{port: "7002", dir: filepath.Join(dir, "node-7002")}, &child{port: "7003", dir: filepath.Join(dir, "node-7003")})
	if got := l.hint(); !strings.Contains(got, "node-7002 belongs to another cluster") || strings.Contains(got, "node-7003") {
		t.Errorf("a node is of another cluster: %s", got)
	}
}

func TestLocalNodeDiesAtStart(t *testing.T) {
	c := startLocal(t, "die", testenv.FreePorts(t, 3))
	c.ends(t, exitFailed)
	want := "cached: node %d exited: exit status 1; last log lines: node %d, weight 1, join \"127.0.0.1:%d\", state false / cannot go on"
	text := c.stderr.String()
	if !strings.Contains(text, fmt.Sprintf(want, c.port+1, c.port+1, c.port)) && !strings.Contains(text, fmt.Sprintf(want, c.port+2, c.port+2, c.port)) {
		t.Errorf("the death is not reported:\n%s", text)
	}
}

func TestLocalNodeDiesLater(t *testing.T) {
	c := startLocal(t, "good", testenv.FreePorts(t, 2), "--nodes", "2", "--", "--requirepass=")
	c.stdout.wait(t, "ringcache is ready: 2 nodes")
	stopFake(t, c.port+1)
	c.stderr.wait(t, fmt.Sprintf("local | node %d exited\n", c.port+1))
	if conn, err := net.Dial("tcp", "127.0.0.1:"+strconv.Itoa(c.port)); err != nil {
		t.Errorf("the other node is gone as well: %v", err)
	} else {
		conn.Close()
	}
	stopFake(t, c.port)
	c.ends(t, exitFailed)
	c.stderr.wait(t, "cached: all nodes have exited")
}

// stopFake ends the child of this process that has the port on its command line.
func stopFake(t *testing.T, port int) {
	t.Helper()
	lists, err := filepath.Glob("/proc/[0-9]*/cmdline")
	if err != nil || len(lists) == 0 {
		t.Skip("the system does not list processes in /proc")
	}
	for _, file := range lists {
		line, err := os.ReadFile(file)
		if err != nil || !slices.Contains(strings.Split(string(line), "\x00"), "--port="+strconv.Itoa(port)) {
			continue
		}
		pid, err := strconv.Atoi(filepath.Base(filepath.Dir(file)))
		if err == nil {
			err = syscall.Kill(pid, syscall.SIGTERM)
		}
		if err != nil {
			t.Fatal(err)
		}
		return
	}
	t.Fatalf("no node with port %d runs", port)
}

func TestLocalKillsNodesIgnoringSIGTERM(t *testing.T) {
	c := startLocal(t, "deaf", testenv.FreePorts(t, 2), "--nodes", "2")
	c.stdout.wait(t, "ringcache is ready")
	c.interrupt()
	c.ends(t, exitDone)
	if n := strings.Count(c.stderr.String(), "did not stop within 50ms and was killed"); n != 2 {
		t.Errorf("%d nodes were killed:\n%s", n, c.stderr.String())
	}
}

func TestLocalPortTaken(t *testing.T) {
	port := testenv.FreePorts(t, 3)
	for _, taken := range []int{port + 1, port + config.ShardPortOffset, port + 2 + config.BusPortOffset} {
		l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(taken))
		if err != nil {
			t.Fatal(err)
		}
		c := startLocal(t, "good", port)
		c.ends(t, exitFailed)
		want := fmt.Sprintf("cached: already in use: 127.0.0.1:%d; choose other ports with --port, or stop the process that uses them\n", taken)
		if got := c.stderr.String(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		l.Close()
	}
}

func TestUsage(t *testing.T) {
	for args, want := range map[string]string{
		"local --nodes 0":               "cached: --nodes must be between 1 and 100 (see cached local -h)\n",
		"local --nosuch":                "cached: unknown flag --nosuch (see cached local -h)\n",
		"local -- --nosuch":             "cached: unknown flag --nosuch\n",
		"local -- --join a:1":           "cached: --join cannot be used with cached local, which creates its own cluster\n",
		"local --maxmemory":             "cached: --maxmemory: needs a value (see cached local -h)\n",
		"local --maxmemroy 1":           "cached: unknown flag --maxmemroy, did you mean \"--maxmemory\"? (see cached local -h)\n",
		"local --maxmemory 256 MB":      "cached: --maxmemory: argument must be a memory value: use a whole number and a unit, such as 256mb, 1536mb or 2gb\n",
		"local -- -h":                   "cached: only node settings may follow --; cached --help lists them\n",
		"local --port 55535":            "cached: node 55536: --port: argument must be between 0 and 55535 inclusive\n",
		"--port x":                      "cached: --port: argument couldn't be parsed into an integer: use a whole number, such as 7000 (see cached -h)\n",
		"--bind 0.0.0.0 --port=7000":    "cached: --bind 0.0.0.0 lets other machines reach this node: set --cluster-secret, or --protected-mode no (see cached -h)\n",
		"locale":                        "cached: unexpected argument locale (see cached -h)\n",
		"--config /no/such/file --port": "cached: --port: needs a value (see cached -h)\n",
	} {
		var stdout, stderr bytes.Buffer
		if code := run(t.Context(), strings.Fields(args), &stdout, &stderr); code != exitUsage || stderr.String() != want || stdout.Len() > 0 {
			t.Errorf("%s: exit %d, %q, want %q", args, code, stderr.String(), want)
		}
	}
	for args, want := range map[string]string{
		"help": "--join", "help local": "--nodes", "help weight": "--weight", "version": "cached " + release.Number,
		"-h": "cached local", "local -h": "--nodes", "--version": "cached " + release.Number,
	} {
		var stdout, stderr bytes.Buffer
		if code := run(t.Context(), strings.Fields(args), &stdout, &stderr); code != exitDone || !strings.Contains(stdout.String(), want) || stderr.Len() > 0 {
			t.Errorf("%s: exit %d, %q %q", args, code, stdout.String(), stderr.String())
		}
	}
}

func TestLogger(t *testing.T) {
	cfg := config.Default()
	var out bytes.Buffer
	newLogger(cfg, &out).Info("hello")
	cfg.LogFormat = "json"
	newLogger(cfg, &out).Info("hello")
	if s := out.String(); !strings.Contains(s, "msg=hello") || !strings.Contains(s, `"msg":"hello"`) {
		t.Error(s)
	}
}

func TestProfile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "cpu")
	done, err := profile(path)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := profile(path); err == nil {
		t.Error("two profiles at a time")
	}
	done()
	if got, err := os.ReadFile(path); err != nil || !bytes.HasPrefix(got, []byte{0x1f, 0x8b}) { // gzip, as pprof has it
		t.Errorf("a profile that begins with % x, %v", got[:min(len(got), 2)], err)
	}
	if _, err := profile(filepath.Join(t.TempDir(), "no", "dir")); err == nil {
		t.Error("a profile in a directory that is not there")
	}
}
