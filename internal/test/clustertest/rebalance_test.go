package clustertest

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// The documented guarantees apply to RINGCACHE_KEYS=2000000.
const (
	moveKeys      = 100_000
	moveKeysShort = 20_000
	moveKeysRace  = 5000
	moveValue     = 100 // bytes per value
	moveBatch     = 500 // keys per pipeline
	moveBefore    = 3 * time.Second
	movePause     = 100 * time.Millisecond // maximum client latency during a rebalance
	moveSent      = 1.2                    // maximum ratio of bytes sent to bytes moved
	moveUneven    = 0.05
)

func keysToMove(t *testing.T) int {
	t.Helper()
	if text := os.Getenv("RINGCACHE_KEYS"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil {
			t.Fatalf("RINGCACHE_KEYS: %v", err)
		}
		return n
	}
	if !testenv.Soak() {
		return testenv.ShortUnderRace(moveKeysShort, moveKeysRace)
	}
	return moveKeys
}

// filler is a set of keys with values derived from their indexes.
type filler struct{ keys int }

func (f filler) key(i int) string { return fmt.Sprintf("key:%013d", i) }

func (f filler) value(i int) string {
	v := strconv.Itoa(i*2654435761) + ","
	return strings.Repeat(v, moveValue/len(v)+1)[:moveValue]
}

// fill writes all keys through a node.
func (f filler) fill(t *testing.T, n *Node) {
	t.Helper()
	f.batches(t, n, func(p redis.Pipeliner, i int) { p.Set(context.Background(), f.key(i), f.value(i), 0) }, nil)
}

// check reads all keys through a node.
func (f filler) check(t *testing.T, n *Node) {
	t.Helper()
	wrong := 0
	f.batches(t, n, func(p redis.Pipeliner, i int) { p.Get(context.Background(), f.key(i)) }, func(i int, c redis.Cmder) {
		got, err := c.(*redis.StringCmd).Result()
		if err == nil && got == f.value(i) {
			return
		}
		if wrong++; wrong <= maxShownViolations {
			t.Errorf("%s is %.40q, %v", f.key(i), got, err)
		}
	})
	if wrong > 0 {
		t.Errorf("%d of %d keys are wrong", wrong, f.keys)
	}
	if size, err := n.Client().DBSize(context.Background()).Result(); err != nil || size < int64(f.keys) {
		t.Errorf("the cluster has %d keys, %v", size, err)
	}
}

func (f filler) batches(t *testing.T, n *Node, add func(redis.Pipeliner, int), got func(int, redis.Cmder)) {
	t.Helper()
	cl := n.Client()
	for from := 0; from < f.keys; from += moveBatch {
		p := cl.Pipeline()
		for i := from; i < min(from+moveBatch, f.keys); i++ {
			add(p, i)
		}
		cmds, err := p.Exec(context.Background())
		if err != nil {
			t.Fatalf("keys from %d on: %v", from, err)
		}
		for k, c := range cmds {
			if got != nil {
				got(from+k, c)
			}
		}
	}
}

// movePlan is the JSON output of `cachectl rebalance --dry-run`.
type movePlan struct {
	Slots int   `json:"slots"`
	Sent  int   `json:"sent"`
	Bytes int64 `json:"bytes"`
	Nodes []struct {
		Addr  string `json:"addr"`
		After struct {
			Slots int   `json:"slots"`
			Keys  int64 `json:"keys"`
			Total int64 `json:"total_bytes"`
		} `json:"after"`
	} `json:"nodes"`
}

// cachectl runs the tool against a node.
func cachectl(t *testing.T, n *Node, args ...string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	out, err := testenv.CommandContext(ctx, Tool(t, "cachectl"), append([]string{"-a", n.Addr()}, args...)...).CombinedOutput()
	return string(out), err
}

// outputBytes returns the total replication output of all nodes.
func outputBytes(t *testing.T, c *Cluster) (n int64) {
	t.Helper()
	for _, m := range c.Nodes {
		info, err := m.Client().Info(context.Background(), "stats").Result()
		if err != nil {
			t.Fatal(err)
		}
		_, rest, _ := strings.Cut(info, "total_net_repl_output_bytes:")
		sent, err := strconv.ParseInt(strings.Fields(rest)[0], 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		n += sent
	}
	return n
}

// TestRebalanceUnderLoad adds a fourth node and moves slots to it under load.
func TestRebalanceUnderLoad(t *testing.T) {
	parallel(t)
	f, opt := newHarness(t, 1), faultOptions(Options{})
	if testenv.Race {
		opt = Options{} // planning would outlast the short node timeout
	}
	f.c = Start(t, opt)
	observe := func() { // collects latencies to compare with those of the move
		if f.load.AwaitFlowing(t); measured() {
			time.Sleep(moveBefore)
		}
	}
	fill := filler{keysToMove(t)}
	fill.fill(t, f.c.Nodes[0])
	f.startLoad()
	before := f.load.Now()
	observe()
	joined := f.load.Now()
	f.c.Add()
	f.c.WaitHealthy()
	out, err := cachectl(t, f.c.Nodes[3], "-o", "json", "rebalance", "--dry-run")
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	var plan movePlan
	if err := json.Unmarshal([]byte(out), &plan); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	from, sent := f.load.Now(), outputBytes(t, f.c)
	if out, err = cachectl(t, f.c.Nodes[1], "rebalance", "--wait"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	to := f.load.Now()
	sent = outputBytes(t, f.c) - sent
	observe()
	t.Logf("%s", out)
	after := f.load.Now()
	ops := f.load.Result().Ops
	latency := func(from, to time.Duration, part float64) time.Duration {
		var took []time.Duration
		for i := range ops {
			if o := &ops[i]; o.Return >= from && o.Call <= to {
				took = append(took, o.Return-o.Call)
			}
		}
		slices.Sort(took)
		return took[int(float64(len(took)-1)*part)]
	}
	for name, w := range map[string][2]time.Duration{"before": {before, joined}, "joining": {joined, from}, "moving": {from, to}, "after": {to, after}} {
		t.Logf("%-8s p50 %v, p99 %v, p99.9 %v, longest %v", name, latency(w[0], w[1], 0.5), latency(w[0], w[1], 0.99), latency(w[0], w[1], 0.999),
			latency(w[0], w[1], 1))
	}
	data := float64(plan.Sent) / 16384 * float64(fill.keys*(len(fill.key(0))+moveValue))
	moved := float64(plan.Sent) / 16384 * float64(fill.keys)
	t.Logf("%d slots, %d of them sent whole: %.0f keys in %v, %.0f a second; %.2f bytes sent for each byte of keys and values", plan.Slots, plan.Sent,
		moved, to-from, moved/(to-from).Seconds(), float64(sent)/data)
	if ratio := float64(sent) / data; fullRun() && ratio > moveSent {
		t.Errorf("%.2f bytes are sent for each byte that moves; the limit is %v", ratio, moveSent)
	}
	if longest := latency(from, to, 1); fullRun() && longest > movePause {
		t.Errorf("a client waited %v while slots moved; the limit is %v", longest, movePause)
	}
	if a, b := latency(before, joined, 0.99), latency(from, to, 0.99); fullRun() && b > 2*a {
		t.Errorf("p99 was %v before, and %v while slots moved", a, b)
	}
	f.checkLoad()
	fill.check(t, f.c.Nodes[3])
	f.awaitBalanced()
	f.finish()
}

// awaitBalanced waits until primary slots are evenly spread. On a busy machine, a spurious failover can undo that
// temporarily.
func (f *faultHarness) awaitBalanced() {
	f.t.Helper()
	share := 16384 / float64(len(f.c.Nodes))
	f.c.WaitStatus(f.c.Nodes[0], "the slots to be spread", func(st *Status) bool {
		return isHealthy(st, len(f.c.Nodes)) && !slices.ContainsFunc(st.Nodes, func(n NodeStatus) bool {
			return math.Abs(float64(n.PrimarySlots)/share-1) > moveUneven
		})
	})
}

// Blocked commands follow their slot to its new primary.
func TestRebalanceBlocked(t *testing.T) {
	parallel(t)
	c := Start(t, Options{})
	ctx := context.Background()
	const lists = 200
	cl := c.Nodes[0].Client(func(o *redis.Options) { o.PoolSize = lists + 8 })
	got := make(chan error, lists)
	key := func(i int) string { return "list:" + strconv.Itoa(i) }
	for i := range lists {
		// Add a key, because an empty slot would move without a rebalance.
		if err := cl.Set(ctx, "{"+key(i)+"}:other", "x", 0).Err(); err != nil {
			t.Fatal(err)
		}
	}
	for i := range lists {
		go func() {
			v, err := cl.BLPop(ctx, readyTimeout, key(i)).Result()
			if err == nil && (len(v) != 2 || v[1] != key(i)) {
				err = fmt.Errorf("it got %q", v)
			}
			got <- err
		}()
	}
	waiting := func() (n int) {
		for _, m := range c.Nodes {
			info, err := m.Client().Info(ctx, "clients").Result()
			if err != nil {
				t.Fatal(err)
			}
			_, rest, _ := strings.Cut(info, "blocked_clients:")
			more, _ := strconv.Atoi(strings.Fields(rest)[0])
			n += more
		}
		return n
	}
	Eventually(t, readyTimeout, "the clients to wait", func() bool { return waiting() >= lists })
	c.Add()
	c.WaitHealthy()
	if out, err := cachectl(t, c.Nodes[2], "rebalance", "--wait"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	var pushers []*redis.Client
	for _, n := range c.Nodes {
		pushers = append(pushers, n.Client())
	}
	for i := range lists {
		if err := pushers[i%4].RPush(ctx, key(i), key(i)).Err(); err != nil {
			t.Fatal(err)
		}
	}
	for range lists {
		select {
		case err := <-got:
			if err != nil {
				t.Error(err)
			}
		case <-time.After(readyTimeout):
			t.Fatal("a client still waits")
		}
	}
}
