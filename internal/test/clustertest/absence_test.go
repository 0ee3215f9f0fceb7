package clustertest

import (
	"context"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

const (
	absenceValue   = 4000 // bytes of each key that fills the cluster
	absenceWritten = 5000 // small keys of each kind that change all the time
)

// TestAbsenceCostsWhatWasMissed takes a node away under 1,000 small writes a second. It must catch up without a copy of
// its data, and then have what its primaries have. `make soak` uses 2 GB per node, and an absence of 10 s.
func TestAbsenceCostsWhatWasMissed(t *testing.T) {
	perNode, away, limit := 40<<20, time.Second, 0.25
	if testenv.Soak() {
		perNode, away, limit = 2000<<20, 10*time.Second, 0.02
	}
	args := []string{"--node-timeout", FailoverTimeout, "--appendonly", "yes"}
	// On a busy machine or under the race detector, a restart may take longer than the default allows for.
	if !testenv.Soak() || testenv.Race {
		args = append(args, "--repair-after", "never")
	}
	c := Start(t, Options{Args: args})
	c.WaitBalanced()
	stays, victim := c.Nodes[0], c.Nodes[2]
	fillPages(t, stays, perNode*len(c.Nodes)/2/absenceValue)
	replicas := newReplicaChecker(c)
	for _, absence := range []struct {
		name       string
		begin, end func()
	}{
		{"pause", func() { victim.Signal(syscall.SIGSTOP) }, func() { victim.Signal(syscall.SIGCONT) }},
		{"graceful restart", victim.Stop, func() { victim.Start() }},
		{"kill", victim.Kill, func() { victim.Start() }},
	} {
		t.Run(absence.name, func(t *testing.T) {
			Eventually(t, readyTimeout, "a complete journal", func() bool {
				return infoOf(t, victim.Client(), "persistence")["aof_rewrite_in_progress"] == "0"
			})
			before, stop := replicatedBytes(t, c.Nodes[:2]), writeAllKinds(t, stays)
			absence.begin()
			c.WaitStatus(stays, "the failover", func(st *Status) bool { return statusOf(st, victim).State == "down" && st.Slots.Unserved == 0 })
			pauseFor(t.Context(), away)
			absence.end()
			c.WaitHealthy()
			stop()
			c.WaitReady()
			moved := replicatedBytes(t, c.Nodes[:2]) - before
			t.Logf("%.1f MB moved, %.2f%% of a node's data", float64(moved)/(1<<20), 100*float64(moved)/float64(perNode))
			if float64(moved) > limit*float64(perNode) {
				t.Errorf("that is more than %v%%", 100*limit)
			}
			replicas.check(t)
		})
	}
}

// TestReplicasCatchUpWithRemovals pauses a node while the others evict keys, and while they flush all keys. Its
// replicas must lose the same keys.
func TestReplicasCatchUpWithRemovals(t *testing.T) {
	parallel(t)
	const pages = 4000
	c := Start(t, Options{Args: []string{"--node-timeout", FailoverTimeout, "--repair-after", "never", "--maxmemory-policy", "allkeys-lru"}})
	c.WaitBalanced()
	stays, victim, replicas := c.Nodes[0], c.Nodes[2], newReplicaChecker(c)
	do := func(n *Node, args ...any) {
		t.Helper()
		if err := n.Client().Do(t.Context(), args...).Err(); err != nil {
			t.Fatal(err)
		}
	}
	evict := func() {
		do(stays, "CONFIG", "SET", "maxmemory", pages*absenceValue/3)
		cl := stays.Client()
		Eventually(t, readyTimeout, "evictions", func() bool {
			return numberAfter(cl.Info(t.Context(), "stats").Val(), "evicted_keys:") > pages/10
		})
		do(stays, "CONFIG", "SET", "maxmemory", 0)
	}
	for _, remove := range []func(){evict, func() { do(stays, "FLUSHALL") }} {
		fillPages(t, stays, pages)
		replicas.noteKeys(t)
		victim.Signal(syscall.SIGSTOP)
		c.WaitStatus(stays, "the failover", func(st *Status) bool { return statusOf(st, victim).State == "down" && st.Slots.Unserved == 0 })
		stop := writeAllKinds(t, stays)
		remove()
		stop()
		victim.Signal(syscall.SIGCONT)
		c.WaitHealthy()
		c.WaitReady()
		replicas.check(t)
	}
}

func fillPages(t *testing.T, n *Node, keys int) {
	t.Helper()
	const batch = 250
	cl, value := n.Client(), strings.Repeat("p", absenceValue)
	for first := 0; first < keys; first += batch {
		if _, err := cl.Pipelined(t.Context(), func(p redis.Pipeliner) error {
			for i := first; i < first+batch; i++ {
				p.Set(t.Context(), "page:"+strconv.Itoa(i), value, 0)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
}

// replicatedBytes returns what the nodes have sent and received in streams, which counts the bytes between them twice.
func replicatedBytes(t *testing.T, nodes []*Node) (sum int) {
	t.Helper()
	for _, n := range nodes {
		info, err := n.Client().Info(t.Context(), "stats").Result()
		if err != nil {
			t.Fatal(err)
		}
		sum += numberAfter(info, "total_net_repl_input_bytes:") + numberAfter(info, "total_net_repl_output_bytes:")
	}
	return sum
}

// writeAllKinds makes 1,000 writes a second: to counters, lists and keys that expire, and in cross-node transactions.
func writeAllKinds(t *testing.T, through *Node) (stop func()) {
	ctx, cl, round := context.Background(), through.Client(), 0
	return runEvery(t, 5*time.Millisecond, func() {
		round++
		id := strconv.Itoa(round * 7 % absenceWritten)
		_, err := cl.Pipelined(ctx, func(p redis.Pipeliner) error {
			p.Incr(ctx, "count:"+id)
			p.RPush(ctx, "list:"+id, round)
			p.Set(ctx, "brief:"+id, round, 100*time.Millisecond)
			return nil
		})
		if err == nil {
			_, err = cl.TxPipelined(ctx, func(p redis.Pipeliner) error {
				p.Append(ctx, "from:"+id, "-")
				p.Append(ctx, "to:"+id, "+")
				return nil
			})
		}
		if err != nil {
			t.Errorf("write %d: %v", round, err)
		}
	})
}
