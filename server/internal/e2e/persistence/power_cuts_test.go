package persistence

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/boottest"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

const (
	accounts, clients = 8, 4
	// lossWindow is how long before a power cut everysec may lose a plain write.
	lossWindow = 2 * time.Second
)

// write is a transfer between two accounts, or a plain write to one. It appends its ID to the history of each.
type write struct {
	id          string
	accounts    []int
	amount      int
	sent, acked time.Time // acked is zero if the outcome is unknown
}

// bank is a workload on accounts of its own, which are in different slots.
type bank struct {
	c       *boottest.Cluster
	name    string
	busy    atomic.Bool // clients write without pauses
	stopped atomic.Bool
	running sync.WaitGroup
	writes  [clients][]write
}

func (b *bank) key(account int, what string) string {
	return fmt.Sprintf("{%s:%d}%s", b.name, account, what)
}

func startBank(c *boottest.Cluster, name string) *bank {
	b := &bank{c: c, name: name}
	for i := range clients {
		rng := rand.New(rand.NewPCG(c.Rand.Uint64(), 0))
		b.running.Go(func() { b.runClient(i, rng) })
	}
	return b
}

// runClient makes transfers if i is even. Other clients make only plain writes, which force no sync under everysec.
func (b *bank) runClient(i int, rng *rand.Rand) {
	for !b.stopped.Load() && !b.c.T.Failed() {
		cl, err := b.c.Nodes[rng.IntN(len(b.c.Nodes))].Dial()
		for ; err == nil && !b.stopped.Load() && !b.c.T.Failed(); b.rest(rng) {
			w := write{id: fmt.Sprint(i, "-", len(b.writes[i])), accounts: rng.Perm(accounts)[:2-i%2], amount: 1 + rng.IntN(99)}
			err = b.send(cl, &w)
			b.writes[i] = append(b.writes[i], w)
		}
		if cl != nil {
			cl.Conn.Close()
		}
		boottest.Pause(100 * time.Millisecond)
	}
}

// rest keeps the load light, because each write costs CPU time, and a pause costs none.
func (b *bank) rest(rng *rand.Rand) {
	boottest.Pause(time.Duration(rng.Int64N(int64(time.Millisecond))))
	for i := rng.IntN(20); i > 0 && !b.busy.Load() && !b.stopped.Load(); i-- {
		boottest.Pause(20 * time.Millisecond)
	}
}

// burst has the clients write without pauses for a while, so that a fault after it meets writes in every phase.
func (b *bank) burst() {
	b.busy.Store(true)
	boottest.Pause(30*time.Millisecond + time.Duration(b.c.Rand.Int64N(int64(100*time.Millisecond))))
	b.busy.Store(false)
}

// garbage is a value that is overwritten often, so that the journals are compacted.
var garbage = strings.Repeat("x", 2000)

func (b *bank) send(cl *nodetest.Client, w *write) error {
	var lines []string
	for _, a := range w.accounts {
		lines = append(lines, "RPUSH "+b.key(a, "history")+" "+w.id)
	}
	if len(lines) > 1 {
		lines = slices.Concat([]string{"MULTI"}, lines, []string{
			fmt.Sprint("DECRBY ", b.key(w.accounts[0], "balance"), " ", w.amount),
			fmt.Sprint("INCRBY ", b.key(w.accounts[1], "balance"), " ", w.amount), "EXEC",
		})
	} else {
		lines = []string{"SET " + b.key(w.accounts[0], "garbage") + " " + garbage, lines[0]}
	}
	w.sent = time.Now()
	reply, err := boottest.Exchange(cl, lines...)
	if err != nil {
		return err
	}
	if strings.Contains(reply, "-") && !strings.HasPrefix(reply, "*4|:") {
		return fmt.Errorf("the reply is %q", reply)
	}
	w.acked = time.Now()
	return nil
}

func (b *bank) stop() {
	b.stopped.Store(true)
	b.running.Wait()
}

// check verifies that no write is partly applied or applied twice. An acknowledged one may be missing only if mayLose
// says so. It returns the number of acknowledged writes.
func (b *bank) check(mayLose func(*write) bool) (acked int) {
	t, n := b.c.T, b.c.Nodes[0]
	t.Helper()
	var histories [accounts]map[string]int
	var balances [accounts]int
	for a := range accounts {
		histories[a] = map[string]int{}
		history, balance := n.Do("LRANGE "+b.key(a, "history")+" 0 -1"), n.Do("GET "+b.key(a, "balance"))
		if history[0] != '*' || balance[0] != '$' {
			t.Fatalf("%s: account %d has the history %q and the balance %q", b.name, a, history, balance)
		}
		for word := range strings.SplitSeq(history, "|") {
			histories[a][word]++
		}
		balances[a], _ = strconv.Atoi(strings.Split(balance, "|")[1])
	}
	for _, w := range slices.Concat(b.writes[:]...) {
		first, last := w.accounts[0], w.accounts[len(w.accounts)-1]
		times := histories[first][w.id]
		switch {
		case times > 1 || times != histories[last][w.id]:
			t.Fatalf("%s: %+v was applied %d times to its first account, and %d to its last", b.name, w, times, histories[last][w.id])
		case times == 0 && !w.acked.IsZero() && (mayLose == nil || !mayLose(&w)):
			t.Fatalf("%s: %+v is lost", b.name, w)
		case !w.acked.IsZero():
			acked++
		}
		balances[first] += times * w.amount
		balances[last] -= times * w.amount
	}
	if balances != [accounts]int{} {
		t.Fatalf("%s: the balances differ from the histories by %v", b.name, balances)
	}
	return acked
}

func (b *bank) remove() {
	for a := range accounts {
		b.c.Nodes[0].Do("DEL " + b.key(a, "history") + " " + b.key(a, "balance") + " " + b.key(a, "garbage"))
	}
}

// TestVirtualPowerCuts cuts the power of some or all nodes under load, and restarts them in any order. The journals are
// so small that they are compacted often. `make soak` makes 1,000 cuts.
func TestVirtualPowerCuts(t *testing.T) {
	shapes := []struct {
		nodes, replicas int
		fsync           string
	}{
		{1, 0, "always"},
		{1, 0, "everysec"},
		{3, 1, "always"},
		{3, 1, "everysec"},
		{3, 0, "always"},
		{4, 2, "always"},
		{3, 0, "everysec"},
		{4, 2, "everysec"},
		{4, 1, "always"},
		{4, 1, "everysec"},
	}
	for i, shape := range shapes {
		t.Run(fmt.Sprintf("%d nodes, %d replicas, %s", shape.nodes, shape.replicas, shape.fsync), func(t *testing.T) {
			if i >= 6 {
				testenv.SoakOnly(t, "the cases above have each number of replicas and each policy")
			} else if i >= 2 {
				testenv.CheckOnly(t, "it takes a second or more")
			}
			set := boottest.Settings{"replicas": strconv.Itoa(shape.replicas), "appendfsync": shape.fsync, "auto-aof-rewrite-min-size": "1"}
			for range testenv.Iterations(5, 1) { // a young cluster has few dedup records, so its snapshots are cheaper
				t.Run("cluster", func(t *testing.T) {
					boottest.Run(t, shape.nodes, set, func(c *boottest.Cluster) { powerCuts(c, testenv.Iterations(20, 2), shape.fsync) })
				})
			}
		})
	}
}

func powerCuts(c *boottest.Cluster, count int, fsync string) {
	var cuts []time.Time
	mayLose := func(w *write) bool {
		// A transfer within one node may be an ordinary write. Another test shows that the rest are never lost.
		return fsync == "everysec" && slices.ContainsFunc(cuts, func(at time.Time) bool {
			return !at.Before(w.sent) && !at.After(w.acked.Add(lossWindow))
		})
	}
	var previous *bank
	acked := 0
	for len(cuts) < count {
		b := startBank(c, fmt.Sprint("cut", len(cuts)))
		defer b.stop()
		if boottest.Pause(c.UpTo(300 * time.Millisecond)); fsync == "everysec" && c.Rand.IntN(2) == 0 {
			boottest.Pause(lossWindow)
		}
		b.burst()
		for again := true; again; again = len(cuts) < count && c.Rand.IntN(4) == 0 { // power may fail in the restart
			victims := slices.Clone(c.Nodes)
			c.Rand.Shuffle(len(victims), func(i, j int) { victims[i], victims[j] = victims[j], victims[i] })
			if len(cuts)%2 == 1 {
				victims = victims[:1+c.Rand.IntN(len(victims))]
			}
			cuts = append(cuts, time.Now())
			boottest.CutPower(victims...)
			for _, n := range victims {
				boottest.Pause(c.UpTo([]time.Duration{time.Millisecond, 300 * time.Millisecond, 2 * time.Second}[c.Rand.IntN(3)]))
				n.Start()
			}
			boottest.Pause(c.UpTo(2 * time.Second))
		}
		b.stop()
		c.AwaitHealthy()
		if acked += b.check(mayLose); previous != nil {
			previous.check(mayLose)
			previous.remove()
		}
		previous = b
	}
	if c.T.Logf("%d power cuts, %d acknowledged writes; the first node has %q", len(cuts), acked, c.Nodes[0].Segments()); acked == 0 {
		c.T.Error("no write was acknowledged")
	}
}
