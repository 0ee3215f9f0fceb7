package clustertest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

const (
	ledgerAccounts, ledgerClients = 16, 4
	// lossWindow is how long before a crash everysec may lose a write.
	lossWindow = 2 * time.Second
)

// ledgerEntry is a transfer between two accounts, or a plain write to one. An account lists the IDs of its entries.
type ledgerEntry struct {
	id       string
	accounts []string
	acked    time.Time // zero if the outcome is unknown
}

// ledger is a workload whose clients stop at their first error.
type ledger struct {
	running sync.WaitGroup
	acked   atomic.Int64
	entries [ledgerClients][]ledgerEntry
}

func startLedger(c *Cluster, name string, seed uint64) *ledger {
	l := new(ledger)
	for i := range ledgerClients {
		cl, rng := c.Nodes[i%len(c.Nodes)].Client(func(o *redis.Options) { o.MaxRetries = -1 }), rand.New(rand.NewPCG(seed, uint64(i)))
		l.running.Go(func() {
			for err := error(nil); err == nil; {
				e, p := ledgerEntry{id: fmt.Sprint(i, "-", len(l.entries[i]))}, cl.Pipeline()
				accounts := rng.Perm(ledgerAccounts)[:1+i%2]
				if len(accounts) > 1 {
					p = cl.TxPipeline()
				}
				for _, a := range accounts {
					e.accounts = append(e.accounts, fmt.Sprint(name, ":", a))
					p.RPush(context.Background(), e.accounts[len(e.accounts)-1], e.id)
				}
				if _, err = p.Exec(context.Background()); err == nil {
					e.acked = time.Now()
					l.acked.Add(1)
				}
				l.entries[i] = append(l.entries[i], e)
			}
		})
	}
	return l
}

// check verifies that each entry is in all its accounts once, or in none. Those acknowledged before safe must be there.
func (l *ledger) check(t *testing.T, n *Node, safe time.Time) {
	t.Helper()
	cl, lists := n.Client(), map[string]map[string]int{}
	for _, e := range slices.Concat(l.entries[:]...) {
		var times []int
		for _, key := range e.accounts {
			if lists[key] == nil {
				lists[key] = map[string]int{}
				for _, id := range mustDo(t, cl, "lrange", key, 0, -1).([]any) {
					lists[key][id.(string)]++
				}
			}
			times = append(times, lists[key][e.id])
		}
		if slices.Min(times) != slices.Max(times) || times[0] > 1 || times[0] == 0 && !e.acked.IsZero() && e.acked.Before(safe) {
			t.Fatalf("%+v is %v times in its accounts", e, times)
		}
	}
}

// startAll starts the stopped nodes in the given order, and waits until all slots have their replicas.
func (c *Cluster) startAll(order ...int) {
	c.t.Helper()
	for _, i := range order {
		c.Nodes[i].Start()
	}
	c.WaitHealthy() // a restart does not even out the slots
}

// TestKillAllNodes kills all nodes at once under transfers and plain writes, while their journals are compacted.
func TestKillAllNodes(t *testing.T) {
	parallel(t)
	for fsync, mayLose := range map[string]time.Duration{"always": 0, "everysec": lossWindow} {
		t.Run(fsync, func(t *testing.T) {
			rng := testenv.Rand(t)
			c := Start(t, faultOptions(Options{Args: []string{
				"--appendonly", "yes", "--appendfsync", fsync, "--auto-aof-rewrite-min-size", "1", "--auto-colocate", "no",
			}}))
			c.WaitHealthy()
			for round := range testenv.Iterations(25, 2) {
				l, enough := startLedger(c, fmt.Sprint("round", round), rng.Uint64()), 200+rng.Int64N(int64(testenv.Iterations(50_000, 500)))
				Eventually(t, readyTimeout, "acknowledged writes", func() bool { return l.acked.Load() >= enough })
				safe := time.Now().Add(-mayLose)
				for _, n := range c.Nodes {
					n.Signal(syscall.SIGKILL)
				}
				for _, n := range c.Nodes {
					n.wait()
				}
				if l.running.Wait(); mayLose == 0 {
					safe = time.Now()
				}
				c.startAll(rng.Perm(len(c.Nodes))...)
				l.check(t, c.Nodes[0], safe)
			}
		})
	}
}

// A killed node loses nothing that it has acknowledged, even if its journal is never synced.
func TestKillSingleNode(t *testing.T) {
	parallel(t)
	for _, fsync := range []string{"everysec", "no"} {
		t.Run(fsync, func(t *testing.T) {
			rng := testenv.Rand(t)
			c := Start(t, Options{Nodes: 1, Args: []string{
				"--appendonly", "yes", "--appendfsync", fsync, "--auto-aof-rewrite-min-size", "1", "--threads", "2",
			}})
			for round := range testenv.Iterations(50, 3) {
				l, enough := startLedger(c, fmt.Sprint("round", round), rng.Uint64()), 200+rng.Int64N(int64(testenv.Iterations(50_000, 500)))
				Eventually(t, readyTimeout, "acknowledged writes", func() bool { return l.acked.Load() >= enough })
				c.Nodes[0].Signal(syscall.SIGKILL)
				c.Nodes[0].wait()
				l.running.Wait()
				c.startAll(0)
				l.check(t, c.Nodes[0], time.Now())
			}
		})
	}
}

// A graceful shutdown of all nodes loses nothing, even if the journals are never synced before.
func TestStopAndStartAllNodes(t *testing.T) {
	parallel(t)
	c := Start(t, faultOptions(Options{Args: []string{"--appendonly", "yes", "--appendfsync", "no"}}))
	c.WaitHealthy()
	l := startLedger(c, "account", testenv.Seed(t))
	Eventually(t, readyTimeout, "acknowledged writes", func() bool { return l.acked.Load() >= 500 })
	c.StopAll()
	l.running.Wait()
	c.startAll(2, 1, 0)
	l.check(t, c.Nodes[0], time.Now())
}

// checkAppendOnlyRefused expects that an older node is a member of the cluster.
func checkAppendOnlyRefused(t *testing.T, n *Node) {
	t.Helper()
	if err := n.Client().ConfigSet(t.Context(), "appendonly", "yes").Err(); err == nil || !strings.Contains(err.Error(), "upgrade") {
		t.Errorf("appendonly with an old node: %v", err)
	}
}

// restartWithAppendOnly turns appendonly on, and then stops and starts all nodes.
func restartWithAppendOnly(t *testing.T, c *Cluster) {
	t.Helper()
	mustDo(t, c.Nodes[0].Client(), "config", "set", "appendonly", "yes")
	for _, n := range c.Nodes {
		Eventually(t, readyTimeout, "the first snapshot", func() bool {
			_, err := os.Stat(filepath.Join(n.Dir, "journal", "MANIFEST"))
			return err == nil
		})
	}
	c.StopAll()
	c.startAll(0, 1, 2)
}
