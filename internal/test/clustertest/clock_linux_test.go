package clustertest

import (
	"bytes"
	"context"
	"debug/elf"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

const (
	jumpFor        = 7                      // calls to AwaitFlowing per jump, each at least 100 ms: about one lease
	shortJump      = time.Second            // like an NTP correction; about one lease
	longJump       = 5 * time.Hour          // like a resume or a wrong time zone
	clockTolerance = 500 * time.Millisecond // for reading the clock over the network
	clockKeys      = 300                    // keys with a TTL
	clockTTL       = 30 * time.Minute
	clockAhead     = time.Hour // exceeds clockTTL
	clockFew       = 20        // at least 1/clockFew of the keys must fail over to the skewed node
)

// wallShift names the variable, in seconds, that a [settableClocks] build adds to its wall clock.
const wallShift = "time.wallShift"

// settableClocks builds cached with a patched time.Now, so that [setClock] can skew one process. Namespaces do not
// cover the wall clock, and preloaded libraries do not affect a static binary.
func settableClocks(t *testing.T) (program string) {
	t.Helper()
	statSources(t)
	root, err := testenv.Command("go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatalf("go env: %v", err)
	}
	source := filepath.Join(strings.TrimSpace(string(root)), "src", "time", "time.go")
	text, err := os.ReadFile(source)
	if err != nil {
		t.Fatal(err)
	}
	read := []byte("\tsec, nsec, mono := runtimeNow()\n")
	if n := bytes.Count(text, read); n != 1 {
		t.Fatalf("%s reads the clock %d times in the way that this test knows", source, n)
	}
	_, name, _ := strings.Cut(wallShift, ".")
	text = bytes.Replace(text, read, fmt.Appendf(read, "\tsec += %s\n", name), 1)
	text = fmt.Appendf(text, "\nvar %s int64\n", name)

	dir := t.TempDir()
	changed, overlay, program := filepath.Join(dir, "time.go"), filepath.Join(dir, "overlay.json"), filepath.Join(dir, "cached")
	files, err := json.Marshal(map[string]map[string]string{"Replace": {source: changed}})
	if err != nil {
		t.Fatal(err)
	}
	for path, data := range map[string][]byte{changed: text, overlay: files} {
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	build := testenv.Command("go", "build", "-overlay", overlay, "-o", program, "github.com/ringcache/ringcache/cmd/cached")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	return program
}

// setClock sets the wall clock offset of a node built by [settableClocks].
func setClock(t *testing.T, n *Node, ahead time.Duration) {
	t.Helper()
	program, err := elf.Open(n.program)
	if err != nil {
		t.Fatal(err)
	}
	defer program.Close()
	symbols, err := program.Symbols()
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range symbols {
		if s.Name != wallShift {
			continue
		}
		memory, err := os.OpenFile(fmt.Sprintf("/proc/%d/mem", n.PID()), os.O_WRONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer memory.Close()
		if _, err := memory.WriteAt(binary.NativeEndian.AppendUint64(nil, uint64(ahead/time.Second)), int64(s.Value)); err != nil {
			t.Fatal(err)
		}
		return
	}
	t.Fatalf("%s has no %s", n.program, wallShift)
}

// A wrong wall clock must not lose data: leases use monotonic clocks, and only the primary's clock expires keys.
func TestFaultClock(t *testing.T) {
	longRunOnly(t, "it compiles everything anew")
	program := settableClocks(t)
	f := newHarness(t, 1)
	f.c = &Cluster{t: t}
	for range 3 {
		args := faultOptions(Options{}).Args
		if len(f.c.Nodes) > 0 {
			args = append(args, "--join", f.c.Nodes[0].Addr())
		}
		n := NewNode(t, args...)
		n.program = program
		f.c.Nodes = append(f.c.Nodes, n)
		n.Start()
	}
	f.c.waitFormed()
	clockJumps(f)
	clockOfReplica(t, f.c)
}

// clockOf returns the offset of a node's clock from the machine's.
func clockOf(t *testing.T, n *Node) time.Duration {
	t.Helper()
	now, err := n.Client().Time(context.Background()).Result()
	if err != nil {
		t.Fatal(err)
	}
	return time.Until(now)
}

// jumps steps a node's clock in both directions, then restores it.
var jumps = fault{
	name: "clock jumps", transparent: true,
	begin: func(f *faultHarness, n *Node) {
		for _, by := range []time.Duration{shortJump, -shortJump, longJump, -longJump} {
			setClock(f.t, n, by)
			if is := clockOf(f.t, n); (is - by).Abs() > clockTolerance {
				f.t.Errorf("the node's clock is %v ahead, not %v", is, by)
			}
			for range jumpFor {
				f.load.AwaitFlowing(f.t)
			}
		}
	},
	end: func(f *faultHarness, n *Node) { setClock(f.t, n, 0) },
}

// clockJumps steps the clocks of the leader and a follower under load. No client may notice.
func clockJumps(f *faultHarness) {
	f.t.Helper()
	f.startLoad()
	f.inject(&jumps, f.victim(true), 0)
	f.inject(&jumps, f.victim(false), 0)
	f.checkLoad()
	f.finish()
}

// clockOfReplica sets a replica's clock past the expiry of its keys. The replica must keep them, and serve them after
// its clock is corrected and the primary dies.
func clockOfReplica(t *testing.T, c *Cluster) {
	t.Helper()
	ctx := context.Background()
	cl := c.Nodes[0].Client()
	key := func(i int) string { return fmt.Sprintf("clock:%d", i) }
	for i := range clockKeys {
		if err := cl.Set(ctx, key(i), "a", clockTTL).Err(); err != nil {
			t.Fatal(err)
		}
	}
	dies, wrong := c.Nodes[1], c.Nodes[2]
	all := cl.DBSize(ctx).Val()
	setClock(t, wrong, clockAhead)
	var moved []int
	over := int64(0) // keys whose primary is the skewed node, which do expire
	for i := range clockKeys {
		switch primaryOf(t, c, cl, key(i)) {
		case wrong:
			over++
			continue
		case dies:
		default:
			continue
		}
		moved = append(moved, i)
		if err := cl.Append(ctx, key(i), "b").Err(); err != nil {
			t.Fatal(err)
		}
	}
	Eventually(t, readyTimeout, "what is over by the wrong clock to be dropped, and nothing else", func() bool { return cl.DBSize(ctx).Val() == all-over })
	reportsSkew := func() bool { return strings.Contains(cl.Do(ctx, "CLUSTER", "STATUS").String(), `"clock-skew"`) }
	Eventually(t, readyTimeout, "the status to report the skew", reportsSkew)
	setClock(t, wrong, 0)
	Eventually(t, readyTimeout, "the status to notice the correction", func() bool { return !reportsSkew() })
	dies.Kill()

	taken := 0
	for _, i := range moved {
		got, err := cl.Get(ctx, key(i)).Result()
		ttl := cl.TTL(ctx, key(i)).Val()
		if err != nil || got != "ab" || ttl > clockTTL || ttl < clockTTL-readyTimeout {
			t.Errorf("%s is %q with %v to live, error %v", key(i), got, ttl, err)
		}
		if primaryOf(t, c, cl, key(i)) == wrong {
			taken++
		}
	}
	if taken < clockKeys/clockFew {
		t.Errorf("%d of %d keys moved to the node whose clock was wrong: too few to say anything", taken, len(moved))
	}
}

// primaryOf returns the primary of key, according to cl's node.
func primaryOf(t *testing.T, c *Cluster, cl *redis.Client, key string) *Node {
	t.Helper()
	ctx := context.Background()
	slot, err := cl.ClusterKeySlot(ctx, key).Result()
	if err != nil {
		t.Fatal(err)
	}
	slots, err := cl.ClusterSlots(ctx).Result() //nolint:staticcheck // it names who serves what
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range slots {
		for _, n := range c.Nodes {
			if int(slot) >= s.Start && int(slot) <= s.End && len(s.Nodes) > 0 && n.IsAt(s.Nodes[0].Addr) {
				return n
			}
		}
	}
	t.Fatalf("nobody serves slot %d", slot)
	return nil
}
