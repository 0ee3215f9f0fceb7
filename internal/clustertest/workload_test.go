package clustertest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// workload is client activity with an invariant that must hold under faults, even if individual requests fail. The
// files named workload_* define the workloads.
type duty struct {
	name   string
	spread bool // the keys span many slots
	// start launches the clients. check runs after they have stopped and the cluster is healthy.
	start func(w *work) (check func())
}

// chooseWorkloads returns the workloads to run alongside the Load, and the node options they need. Ordinary runs get
// none. Even seeds add jobsWorkload, which needs a single event loop, so that a primary sees a worker's disconnect
// before a later push through the same node.
func chooseDuties(seed uint64) ([]duty, Options) {
	switch {
	case !measured():
		return nil, Options{}
	case seed%2 == 0:
		return []duty{mixedDuty, queueDuty, accountsDuty, spreadDuty, workersDuty, jobsDuty}, Options{Args: []string{"--threads", "1"}}
	default:
		return []duty{mixedDuty, queueDuty, accountsDuty, spreadDuty, workersDuty}, Options{}
	}
}

// workloadRun is a running workload.
type work struct {
	t       *testing.T
	key     string // key prefix; a hash tag unless the workload is spread
	seed    uint64
	nodes   []*Node
	clients []*redis.Client // one per node
	stop    chan struct{}
	running sync.WaitGroup
	check   func()
}

// startWorkload starts a workload with clients on all nodes.
func startDuty(f *faulty, d duty) *work {
	w := &work{t: f.t, key: fmt.Sprintf("{%s%d}", d.name, f.loads), seed: f.seed + uint64(f.loads), nodes: f.c.Nodes, stop: make(chan struct{})}
	if d.spread {
		w.key = strings.Trim(w.key, "{}") + "-"
	}
	for _, n := range f.c.Nodes {
		w.clients = append(w.clients, n.Client())
	}
	w.check = d.start(w)
	return w
}

// finish stops the clients and checks the invariant.
func (w *work) finish() {
	w.end()
	w.check()
}

// stopClients stops the clients and waits for them.
func (w *work) end() {
	select {
	case <-w.stop:
	default:
		close(w.stop)
	}
	w.running.Wait()
}

func (w *work) over() bool {
	select {
	case <-w.stop:
		return true
	default:
		return w.t.Failed()
	}
}

// client starts a goroutine that repeats step on random nodes. It pauses briefly after a step that returns false.
func (w *work) client(id int, step func(rng *rand.Rand, cl *redis.Client) bool) {
	rng := rand.New(rand.NewPCG(w.seed, uint64(id)))
	w.running.Go(func() {
		for !w.over() {
			if step(rng, w.clients[rng.IntN(len(w.clients))]) {
				continue
			}
			select {
			case <-w.stop:
			case <-time.After(loadRetryAfter):
			}
		}
	})
}

// freshClient returns a new client for the final check. The old ones may still return cached dial errors.
func (w *work) last() (context.Context, *redis.Client) {
	return context.Background(), w.nodes[len(w.nodes)-1].Client()
}
