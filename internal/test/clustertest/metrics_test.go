//go:build linux

package clustertest

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// scrape returns the body of /metrics, and the value of each series.
func scrape(t *testing.T, n *Node) (text string, values map[string]float64) {
	t.Helper()
	status, text := n.Get("/metrics")
	if status != http.StatusOK {
		t.Fatalf("/metrics: %d %s", status, text)
	}
	values = map[string]float64{}
	for line := range strings.Lines(text) {
		if i := strings.LastIndexByte(line, ' '); line[0] != '#' {
			values[line[:i]], _ = strconv.ParseFloat(strings.TrimSpace(line[i:]), 64)
		}
	}
	return text, values
}

// The cluster counts each command once. Metric names pass promtool, and no user data leaks.
func TestMetrics(t *testing.T) {
	parallel(t)
	c := Start(t, Options{HTTP: true})
	ctx := t.Context()
	const keys = 90
	for i := range keys {
		cl, key := c.Nodes[i%3].Client(), "PRIVATE"+strconv.Itoa(i)
		if err := cl.Set(ctx, key, "v", time.Hour).Err(); err != nil {
			t.Fatal(err)
		}
		cl.Get(ctx, key)
		cl.Get(ctx, key+"-not")
		cl.LLen(ctx, key)
		cl.Do(ctx, "strlen")
		cl.Eval(ctx, "return redis.error_reply(KEYS[1] .. ARGV[1] .. ' no')", []string{key}, "\xff\"\\"[:i%4])
		cl.Close()
	}
	want := map[string]float64{
		`ringcache_commands_total{command="set"}`: keys, `ringcache_commands_total{command="get"}`: 2 * keys,
		`ringcache_commands_failed_total{command="llen"}`: keys, `ringcache_commands_rejected_total{command="strlen"}`: keys,
		`ringcache_errors_total{code="WRONGTYPE"}`: keys, `ringcache_errors_total{code="other"}`: keys,
		`ringcache_command_duration_seconds_count{command="get"}`: 2 * keys, `ringcache_command_duration_seconds_bucket{command="set",le="+Inf"}`: keys,
		`ringcache_keys{db="0"}`: keys, `ringcache_keys_expiring{db="0"}`: keys, `ringcache_keyspace_misses_total`: keys,
		`ringcache_node_serving`: 3, `ringcache_cluster_nodes{state="up"}`: 3 * 3, `ringcache_cluster_slots_unserved`: 0,
	}
	var wrong []string
	if !poll(readyTimeout, func() bool { // an event loop publishes its counters after sending the replies
		sums := map[string]float64{}
		for _, n := range c.Nodes {
			_, values := scrape(t, n)
			for series, v := range values {
				sums[series] += v
			}
		}
		wrong = nil
		for series, v := range want {
			if got, ok := sums[series]; !ok || got != v {
				wrong = append(wrong, fmt.Sprintf("%s is %v, want %v", series, got, v))
			}
		}
		return len(wrong) == 0
	}) {
		t.Error(strings.Join(wrong, "\n"))
	}

	text, _ := scrape(t, c.Nodes[0])
	if strings.Contains(text, "PRIVATE") {
		t.Errorf("a key is in the metrics:\n%s", text)
	}
	if out := tool(t, text, "promtool", "check", "metrics"); out != "" {
		t.Errorf("promtool: %s", out)
	}
}

func startWithHTTP(t *testing.T, args ...string) *Node {
	t.Helper()
	n := NewNode(t, args...)
	n.UseHTTP()
	n.Start()
	awaitHTTP(t, n, "/readyz", http.StatusOK, "")
	return n
}

// TestMetricsFollowThePassword: a password that is set later protects the metrics at once. Health checks need none.
func TestMetricsFollowThePassword(t *testing.T) {
	parallel(t)
	n := startWithHTTP(t)
	scrape(t, n)
	if err := n.Client().ConfigSet(t.Context(), "requirepass", "secret").Err(); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]int{"/metrics": http.StatusUnauthorized, "/healthz": http.StatusOK, "/readyz": http.StatusOK} {
		if status, body := n.Get(path); status != want {
			t.Errorf("%s: %d %s, want %d", path, status, body, want)
		}
	}
}

// /metrics and the dashboard login share one rate limit for wrong passwords.
func TestWrongPasswordsAreLimited(t *testing.T) {
	parallel(t)
	n := startWithHTTP(t, "--requirepass", "secret", "--http-hosts", "cache.test:8000")
	try := func(method, path string) int {
		req, _ := http.NewRequestWithContext(t.Context(), method, n.URL(path), strings.NewReader(`{"password":"wrong"}`))
		req.Host, req.Header = "cache.test:8000", http.Header{"Authorization": {"Bearer wrong"}, "X-Ringcache-Page": {"none"}}
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		res.Body.Close()
		return res.StatusCode
	}
	if status := try(http.MethodGet, "/"); status != http.StatusOK {
		t.Errorf("under a name that --http-hosts has with a port, the dashboard has status %d", status)
	}
	checked := 0
	for range 50 {
		if try(http.MethodGet, "/metrics") == http.StatusUnauthorized {
			checked++
		}
	}
	if checked < 5 || checked > 15 { // one more for each 10 s that a busy machine takes
		t.Errorf("/metrics has checked %d of 50 wrong passwords", checked)
	}
	if !slices.Contains([]int{try(http.MethodPost, "/api/login"), try(http.MethodPost, "/api/login")}, http.StatusTooManyRequests) {
		t.Error("the dashboard still checks passwords")
	}
}

func TestHTTPPortTaken(t *testing.T) {
	parallel(t)
	n := NewNode(t)
	n.UseHTTP()
	l, err := net.Listen("tcp", n.HTTPAddr())
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	n.Start()
	Eventually(t, readyTimeout, "the node to end", func() bool { return !n.running() })
	for _, want := range []string{"--http-port " + strconv.Itoa(n.HTTPPort), "address already in use", "exit status 1"} {
		if !strings.Contains(n.Log(), want) {
			t.Errorf("the log lacks %q", want)
		}
	}
}

// More idle HTTP connections than the open-file limit must not block health checks or reduce the client limit.
func TestSilentHTTPClients(t *testing.T) {
	parallel(t)
	const files = 512
	n := NewNode(t)
	n.launch = []string{"sh", "-c", fmt.Sprintf(`ulimit -n %d && exec "$@"`, files), "sh"}
	n.UseHTTP()
	n.Start()
	awaitHTTP(t, n, "/readyz", http.StatusOK, "")
	_, values := scrape(t, n)
	for range files + 50 {
		nc, err := net.Dial("tcp", n.HTTPAddr())
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		fmt.Fprint(nc, "GET /metrics HTTP/1.1\r\nHo")
	}
	if status, body := n.Get("/healthz"); status != http.StatusOK {
		t.Errorf("/healthz: %d %s", status, body)
	}
	limit := int(values["ringcache_clients_limit"])
	if limit < files/2 {
		t.Fatalf("the node takes %d clients", limit)
	}
	for range limit {
		nc := dial(t, n)
		fmt.Fprint(nc, "PING\r\n")
		expectLine(t, nc, "+PONG")
	}
}

// useAllCommands runs each command once with dummy arguments, except those that stop or reconfigure the node.
func useAllCommands(t *testing.T, n *Node) {
	t.Helper()
	table := commandTable(t, n)
	for _, name := range slices.Sorted(maps.Keys(table)) {
		row := table[name]
		if regexp.MustCompile(`^(shutdown|debug|config\|resetstat|client\|(pause|reply)|cluster\|(drain|failover|remove|recover|reset))`).MatchString(name) {
			continue
		}
		var args []any
		for word := range strings.SplitSeq(name, "|") {
			args = append(args, word)
		}
		for len(args) < max(row.arity, -row.arity) {
			args = append(args, "1")
		}
		cl := n.Client(func(o *redis.Options) { o.ContextTimeoutEnabled = true })
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond) // some commands block
		cl.Do(ctx, args...)
		cancel()
		cl.Close()
	}
}

func cpuTime(t *testing.T, n *Node) (sum time.Duration) {
	t.Helper()
	tasks, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", n.PID()))
	if err != nil {
		t.Skipf("no /proc here: %v", err)
	}
	for _, task := range tasks {
		var nanos time.Duration
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%s/schedstat", n.PID(), task.Name()))
		fmt.Sscan(string(text), &nanos)
		sum += nanos
	}
	return sum
}

// startFull starts a node that has a million keys and has run nearly all commands.
func startFull(t *testing.T) *Node {
	t.Helper()
	n := startWithHTTP(t)
	useAllCommands(t, n)
	cl := n.Client()
	for first := 0; first < 1_000_000; first += 10_000 {
		if _, err := cl.Pipelined(t.Context(), func(p redis.Pipeliner) error {
			for i := first; i < first+10_000; i++ {
				p.Set(t.Context(), fmt.Sprintf("key:%012d", i), "v", time.Hour)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	return n
}

func TestScrapeTime(t *testing.T) {
	testenv.Timed(t, "it measures time")
	n := startFull(t)
	const scrapes = 101
	var times []time.Duration
	before := cpuTime(t, n)
	for range scrapes {
		began := time.Now()
		n.Get("/metrics")
		times = append(times, time.Since(began))
	}
	each := (cpuTime(t, n) - before) / scrapes
	slices.Sort(times)
	text, values := scrape(t, n)
	commands := strings.Count(text, "ringcache_command_duration_seconds_count")
	t.Logf("%d commands, %d series, %d KB: a scrape takes %v (median), %v (90%%), and %v of CPU time",
		commands, len(values), len(text)>>10, times[scrapes/2], times[scrapes*9/10], each)
	if commands < 250 || times[scrapes*9/10] > 20*time.Millisecond {
		t.Error("want at least 250 commands, and scrapes under 20 ms")
	}
}

// TestScrapeThroughput compares the CPU time per request with and without a scrape every second.
func TestScrapeThroughput(t *testing.T) {
	testenv.Timed(t, "it measures time")
	n := startFull(t)
	const rounds, requests = 9, 2_000_000
	var cost [2][]time.Duration // for each request: without scrapes, and with them
	for round := range 2 * rounds {
		ctx, stop := context.WithCancel(t.Context())
		var scraper sync.WaitGroup
		scraper.Go(func() {
			for tick := time.Tick(time.Second); round%2 == 1; {
				select {
				case <-tick:
					n.Get("/metrics")
				case <-ctx.Done():
					return
				}
			}
		})
		before := cpuTime(t, n)
		tool(t, "", "redis-benchmark", "-h", "127.0.0.1", "-p", strconv.Itoa(n.Port), "-t", "get", "-P", "16", "-r", "1000000", "-n", strconv.Itoa(requests), "-q")
		stop()
		scraper.Wait()
		cost[round%2] = append(cost[round%2], (cpuTime(t, n)-before)/requests)
	}
	slices.Sort(cost[0])
	slices.Sort(cost[1])
	t.Logf("CPU time of a GET without scrapes: %v; with them: %v", cost[0], cost[1])
	if without, with := cost[0][rounds/2], cost[1][rounds/2]; with > without*105/100 {
		t.Errorf("a GET takes %v with scrapes, and %v without", with, without)
	}
}
