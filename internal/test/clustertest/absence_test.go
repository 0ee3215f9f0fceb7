package clustertest

import (
	"context"
	"crypto/sha256"
	"fmt"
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
	if !testenv.Soak() { // a busy machine may take longer to restart a node than the default allows for
		args = append(args, "--repair-after", "never")
	}
	c := Start(t, Options{Args: args})
	c.WaitBalanced()
	stays, victim := c.Nodes[0], c.Nodes[2]
	fillPages(t, stays, perNode*len(c.Nodes)/2/absenceValue)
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
			checkReplicasOn(t, victim, stays)
		})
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

// checkReplicasOn compares the keys of writeAllKinds on a node's replicas with those on their primaries.
func checkReplicasOn(t *testing.T, n, other *Node) {
	t.Helper()
	cl := n.Client()
	replicas := cl.Conn()
	defer replicas.Close()
	if err := replicas.ReadOnly(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	want := digestOfWrites(t, other.Client())
	// The node has two thirds of the slots. It also forwards the reads of a replica until its stream is confirmed.
	Eventually(t, readyTimeout, "the replicas to serve reads", func() bool {
		before := forwarded(t, cl)
		if got := digestOfWrites(t, replicas); got != want {
			t.Fatalf("the digest of the replicas is %s, and that of the primaries %s", got, want)
		}
		return forwarded(t, cl)-before < 4*absenceWritten*2/5
	})
}

func digestOfWrites(t *testing.T, cl redis.Cmdable) string {
	t.Helper()
	ctx := t.Context()
	replies, _ := cl.Pipelined(ctx, func(p redis.Pipeliner) error {
		for i := range absenceWritten {
			id := strconv.Itoa(i)
			p.Get(ctx, "count:"+id)
			p.LRange(ctx, "list:"+id, 0, -1)
			p.Get(ctx, "from:"+id)
			p.Get(ctx, "to:"+id)
		}
		return nil
	})
	digest := sha256.New()
	for _, reply := range replies {
		if err := unlessMiss(reply.Err()); err != nil {
			t.Fatal(err)
		}
		fmt.Fprintln(digest, reply)
	}
	return fmt.Sprintf("%x", digest.Sum(nil))
}
