package clustertest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// workload is client activity with an invariant that must hold under faults, even if individual requests fail. The
// files named workload_* define the workloads.
type workload struct {
	name   string
	spread bool // the keys span many slots
	// start launches the clients. check runs after they have stopped and the cluster is healthy.
	start func(w *workloadRun) (check func())
}

// chooseWorkloads returns the workloads to run alongside the Load, and the node options they need. Ordinary runs get
// none. Even seeds add jobsWorkload, which needs a single event loop, so that a primary sees a worker's disconnect
// before a later push through the same node.
func chooseWorkloads(seed uint64) ([]workload, Options) {
	switch {
	case !measured():
		return nil, Options{}
	case seed%2 == 0:
		return []workload{mixedWorkload, queueWorkload, accountsWorkload, spreadWorkload, workersWorkload, jobsWorkload}, Options{Args: []string{"--threads", "1"}}
	default:
		return []workload{mixedWorkload, queueWorkload, accountsWorkload, spreadWorkload, workersWorkload}, Options{}
	}
}

// workloadRun is a running workload.
type workloadRun struct {
	t       *testing.T
	key     string // key prefix; a hash tag unless the workload is spread
	seed    uint64
	nodes   []*Node
	clients []*redis.Client // one per node
	fresh   []*redis.Client // see freshClient
	stop    chan struct{}
	running sync.WaitGroup
	check   func()

	beforeFault func()               // optional; called just before each fault
	throttled   *atomic.Bool         // shared by all workloads of a harness
	avoided     atomic.Pointer[Node] // clients send nothing to this node
}

// startWorkload starts a workload with clients on all nodes.
func startWorkload(f *faultHarness, d workload) *workloadRun {
	w := &workloadRun{t: f.t, key: fmt.Sprintf("{%s%d}", d.name, f.loads), seed: f.seed + uint64(f.loads), nodes: f.c.Nodes, stop: make(chan struct{})}
	w.throttled = &f.throttled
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
func (w *workloadRun) finish() {
	w.stopClients()
	w.check()
	for _, c := range append(w.fresh, w.clients...) {
		c.Close() // an hour of loads would run out of file descriptors
	}
}

// stopClients stops the clients and waits for them.
func (w *workloadRun) stopClients() {
	select {
	case <-w.stop:
	default:
		close(w.stop)
	}
	w.running.Wait()
}

func (w *workloadRun) stopped() bool {
	select {
	case <-w.stop:
		return true
	default:
		return w.t.Failed()
	}
}

// throttledPace is the think time of a throttled workload's clients.
const throttledPace = 100 * time.Millisecond

// throttle slows the workloads until resume is called, so that they do not take all CPUs while a test waits for a
// recovery. Faults should strike at full speed, when requests are in flight. Long runs are never throttled.
func (f *faultHarness) throttle() (resume func()) {
	f.throttled.Store(!measured())
	return func() {
		f.throttled.Store(false)
		<-time.After(throttledPace) // all clients have woken up
	}
}

// avoid keeps the workloads' clients away from n, or from no node if n is nil.
func (f *faultHarness) avoid(n *Node) {
	for _, w := range f.runs {
		w.avoided.Store(n)
	}
}

// client starts a goroutine that repeats step on random nodes. It pauses briefly after a step that returns false.
func (w *workloadRun) client(id int, step func(rng *rand.Rand, cl *redis.Client) bool) {
	rng := rand.New(rand.NewPCG(w.seed, uint64(id)))
	pace := requestedPace(w.t)
	w.running.Go(func() {
		for !w.stopped() {
			via := rng.IntN(len(w.clients))
			if w.nodes[via] == w.avoided.Load() {
				continue
			}
			ok, pause := step(rng, w.clients[via]), cmp.Or(pace, loadRetryAfter)
			if w.throttled.Load() {
				pause = throttledPace
			} else if ok && pace == 0 {
				continue
			}
			select {
			case <-w.stop:
			case <-time.After(pause):
			}
		}
	})
}

// notSent reports whether a request failed to connect, and so had no effect.
func notSent(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

// freshClient returns a new client for the final check. The old ones may still return cached dial errors.
func (w *workloadRun) freshClient() (context.Context, *redis.Client) {
	c := w.nodes[len(w.nodes)-1].Client()
	w.fresh = append(w.fresh, c)
	return context.Background(), c
}
