package clustertest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// overloadTrial is one kind of load that needs more memory than a full node has left, if nothing bounds it.
type overloadTrial struct {
	name     string
	run      func(o *overload)
	settings []string // names and values, which the first node has during the trial
	soakOnly bool
}

const hotKeyPause = 200 * time.Millisecond // far below the node timeout

// stallTimeout is a setting for the trials whose clients stall. Other trials keep the tests' long --hold.
var stallTimeout = []string{"hold", faultHold}

func clusterTrials() []overloadTrial {
	pages := newSharedValues("page", 100, 100<<10)
	elements := testenv.Iterations(50_000, 2000) // the client needs much CPU time for small elements
	collection := func(read string) app { return wholeCollection{read, read, elements, largestValue / elements}.reader }
	return []overloadTrial{
		{name: "pipelined reads", run: crowdOf(20, pages.get)},
		{name: "pipelined reads of 100 clients", run: crowdOf(100, pages.get), soakOnly: true},
		{name: "hot key of 100 KB", run: hotKey(250, 100<<10), soakOnly: true},
		{name: "hot key of 200 KB", run: hotKey(500, 200<<10)},
		{name: "MGET", run: crowdOf(200, newSharedValues("item", 100, 20<<10).mget)},
		{name: "HGETALL", run: crowdOf(200, collection("HGETALL"))},
		{name: "SMEMBERS", run: crowdOf(200, collection("SMEMBERS")), soakOnly: true},
		{name: "LRANGE", run: crowdOf(200, collection("LRANGE")), soakOnly: true},
		{name: "SET", run: crowdOf(200, newKeys(largestValue))},
		{name: "transactions", run: crowdOf(300, contendedTransactions), soakOnly: true},
		{name: "KEYS", run: listAllKeys},
		{name: "whole pipeline", run: crowdOf(1, wholePipeline(24, largestValue))},
		{name: "whole pipeline that cannot fit", run: oversizedPipeline, settings: stallTimeout},
		{name: "turnover", run: turnOver, soakOnly: true},
		{name: "failover", run: failOverUnderWrites},
		// This one is last, because its records keep the cache from filling again.
		{name: "jobs with idle workers", run: passJobsWithIdleWorkers, soakOnly: true},
	}
}

func singleNodeTrials() []overloadTrial {
	return []overloadTrial{
		{name: "slow readers", run: readSlowly, settings: stallTimeout},
		{name: "stalled subscribers", run: stallSubscribers, settings: stallTimeout},
		{name: "stalled subscribers with maxmemory-clients", run: stallSubscribers, settings: append([]string{"maxmemory-clients", "10%"}, stallTimeout...)},
		{name: "whole pipeline", run: crowdOf(1, wholePipeline(24, largestValue))},
		{name: "turnover", run: turnOver, soakOnly: true},
		{name: "hashes", run: readAmongHashes, soakOnly: true},
	}
}

// TestOverload sends full nodes in containers of 512 MB one kind of load after another, all through one node. No node
// may exceed its limit, and every client that reads at full speed must get the right replies.
func TestOverload(t *testing.T) {
	t.Run("cluster", func(t *testing.T) { runOverloadTrials(t, 3, clusterTrials()) })
	t.Run("single", func(t *testing.T) { runOverloadTrials(t, 1, singleNodeTrials()) })
}

// runOverloadTrials shares a cluster among the trials, until one of them fails.
func runOverloadTrials(t *testing.T, nodes int, trials []overloadTrial) {
	var c *containers
	for _, trial := range trials {
		if c == nil {
			// With the default wait, a trial would end before a repair begins.
			c = startContainers(t, nodes, advisedSize(512), "--threads", "4", "--repair-after", "1s")
		}
		c.WaitHealthy()
		c.fill(t)
		passed := t.Run(trial.name, func(t *testing.T) {
			if trial.soakOnly {
				testenv.SoakOnly(t, "a similar trial runs in `make check`")
			}
			ctx, cancel := context.WithCancel(c.ctx)
			t.Cleanup(func() { c.checkMemory(t) })
			defer cancel()
			o := &overload{t: t, c: c, ctx: ctx, seed: testenv.Seed(t), via: c.Nodes[:1]}
			defer o.configure(trial.settings)()
			trial.run(o)
			o.checkAnswering()
		})
		if !passed {
			c.abandon()
			c = nil
		}
	}
}

// overload is a running trial.
type overload struct {
	t        *testing.T
	c        *containers
	ctx      context.Context // ends with the trial
	seed     uint64
	via      []*Node // the nodes that clients connect to
	sessions int
}

func (o *overload) configure(settings []string) (restore func()) {
	cl, old := o.via[0].Client(), map[string]string{}
	for setting := range slices.Chunk(settings, 2) {
		old[setting[0]] = cl.ConfigGet(o.ctx, setting[0]).Val()[setting[0]]
		mustDo(o.t, cl, "config", "set", setting[0], setting[1])
	}
	return func() {
		for name, value := range old {
			if err := cl.ConfigSet(o.ctx, name, value).Err(); err != nil && !o.t.Failed() {
				o.t.Errorf("restoring %s: %v", name, err)
			}
		}
	}
}

// checkAnswering checks that every node still runs.
func (o *overload) checkAnswering() {
	for _, n := range o.c.Nodes {
		if err := n.Client().Ping(o.t.Context()).Err(); err != nil {
			o.t.Errorf("the node at %s does not answer: %v", n.Addr(), err)
		}
	}
}

func (o *overload) session() *appSession {
	o.sessions++
	prefix, rng := fmt.Sprint(o.t.Name(), o.sessions, ":"), rand.New(rand.NewPCG(o.seed, uint64(o.sessions)))
	return newAppSession(o.ctx, o.via[o.sessions%len(o.via)], o.sessions, prefix, rng)
}

// start connects clients, and then has all of them begin their steps at once. wait returns their errors.
func (o *overload) start(clients, steps int, a app) (wait func() []error) {
	var running sync.WaitGroup
	errs, begin := make([]error, clients), make(chan struct{})
	for i := range clients {
		s := o.session()
		errs[i] = s.cl.Ping(s.ctx).Err()
		step := a(s)
		running.Go(func() {
			<-begin
			for n := 0; n < steps && errs[i] == nil; n++ {
				errs[i] = step()
			}
		})
	}
	close(begin)
	return func() []error {
		running.Wait()
		return slices.DeleteFunc(errs, func(err error) bool { return err == nil })
	}
}

// serve runs clients, none of which may get an error.
func (o *overload) serve(clients, steps int, a app) {
	o.t.Helper()
	o.checkServed(o.start(clients, steps, a)())
}

func (o *overload) checkServed(errs []error) {
	o.t.Helper()
	failIfOutOfMemory(o.t, o.c.Nodes)
	if len(errs) > 0 {
		o.t.Fatalf("%d clients were not served; the first got: %v", len(errs), errs[0])
	}
}

// checkDisconnected accepts the errors of clients that a node may disconnect.
func (o *overload) checkDisconnected(errs []error) {
	o.t.Helper()
	for _, err := range errs {
		if errors.Is(err, errWrongReply) || errors.Is(err, os.ErrDeadlineExceeded) {
			o.t.Fatal(err)
		}
	}
}

// crowdOf is a trial in which many clients do the same. One goes first, and so writes what they read.
func crowdOf(clients int, a app) func(*overload) {
	return func(o *overload) {
		o.serve(1, 1, a)
		o.serve(clients, testenv.Iterations(3, 1), a)
	}
}

// hotKey reads one key through a node that has no copy of it.
func hotKey(clients, size int) func(*overload) {
	return func(o *overload) {
		hot := newSharedValues(fmt.Sprint("hot", size), 1, size)
		o.via = []*Node{o.c.nodeWithout(hot.keys[0])}
		o.serve(1, 1, hot.get)
		// A short pause lets all requests reach the primary together. Otherwise this process sends them too slowly.
		primary := nodeOfKey(o.t, o.c.Cluster, hot.keys[0])
		pause := sync.OnceFunc(func() {
			primary.Signal(syscall.SIGSTOP)
			time.AfterFunc(hotKeyPause, func() { primary.Signal(syscall.SIGCONT) })
		})
		o.serve(clients, 3, func(s *appSession) func() error {
			get := hot.get(s)
			return func() error {
				pause()
				return get()
			}
		})
	}
}

// listAllKeys has 20 clients list 10 MB of key names each.
func listAllKeys(o *overload) {
	const batch = 1000
	keys := testenv.Iterations(500_000, 50_000)
	prefix := "listed:" + strings.Repeat("-", 10_000_000/keys-len("listed:123456"))
	o.serve(1, keys/batch, func(s *appSession) func() error {
		return func() error {
			var pairs []any
			for range batch {
				pairs = append(pairs, prefix+strconv.Itoa(s.names), "v")
				s.names++
			}
			return s.cl.MSet(s.ctx, pairs...).Err()
		}
	})
	o.serve(20, 1, func(s *appSession) func() error {
		return func() error {
			names, err := s.cl.Keys(s.ctx, "listed:*").Result()
			if err == nil && len(names) < keys/2 { // eviction takes the older keys first
				return fmt.Errorf("%w: KEYS lists %d of %d keys", errWrongReply, len(names), keys)
			}
			seen := make([]bool, keys)
			for _, name := range names {
				i, err := strconv.Atoi(strings.TrimPrefix(name, prefix))
				if err != nil || uint(i) >= uint(keys) || seen[i] {
					return fmt.Errorf("%w: KEYS lists %q", errWrongReply, name)
				}
				seen[i] = true
			}
			return err
		}
	})
}

// oversizedPipeline reads nothing until it has asked for more replies than the node has memory left. The node may serve
// or disconnect the client, but the two must not wait for each other forever.
func oversizedPipeline(o *overload) {
	o.checkDisconnected(o.start(1, 1, wholePipeline(200, largestValue))())
}

// contendedTransactions writes values of nearly 1 MB in transactions that span nodes, and all wait for the same slot.
func contendedTransactions(s *appSession) func() error {
	value := strings.Repeat("x", 900<<10)
	return func() error {
		tx := s.cl.TxPipeline()
		tx.Set(s.ctx, "contended:value", value, 0)
		for i := range 5 {
			tx.Incr(s.ctx, fmt.Sprint("contended:", i))
		}
		_, err := tx.Exec(s.ctx)
		return err
	}
}

// readAmongHashes replaces the keys with hashes whose field TTLs put them on the Go heap, and goes on with that while a
// crowd reads.
func readAmongHashes(o *overload) {
	const script = `for i = 1, 1000 do redis.call('HSETEX', KEYS[1] .. i, 'EX', 3600, 'FIELDS', 2, 'id', i, 'data', ARGV[1]) end return 0`
	data := strings.Repeat("x", 100)
	write := func(s *appSession) func() error {
		return func() error {
			s.names++
			return s.cl.Eval(s.ctx, script, []string{fmt.Sprintf("{%s%d}", s.prefix, s.names)}, data).Err()
		}
	}
	o.serve(1, 1500, write)
	wait := o.start(1, 300, write)
	crowdOf(200, newSharedValues("item", 100, 20<<10).mget)(o)
	o.checkServed(wait())
}

// turnOver replaces all keys twice, with values of 500 KB.
func turnOver(o *overload) { overfill(o.t, o.c.Cluster, 500_000, 1) }

// failOverUnderWrites kills a node while the clients of the other two replace small values with larger ones, and
// restarts it under the same load.
func failOverUnderWrites(o *overload) {
	const clients = 200
	victim, write := o.c.Nodes[2], newKeys(100<<10)
	o.via = o.c.Nodes[:2]
	o.serve(clients, 5, write)
	wait := o.start(clients, testenv.Iterations(100, 25), write)
	victim.Kill()
	o.checkServed(wait())
	victim.Start()
	o.serve(clients, testenv.Iterations(50, 5), write)
	o.c.WaitHealthy()
}

// passJobsWithIdleWorkers has workers wait on empty queues, which keeps the replies to all later pops from being
// dropped as answered.
func passJobsWithIdleWorkers(o *overload) {
	o.via = o.c.Nodes
	for range 48 {
		s := o.session()
		queue := s.newName()
		go s.cl.BLPop(s.ctx, 0, queue)
	}
	o.serve(24, 300, func(s *appSession) func() error {
		return func() error {
			queue := s.newName()
			if err := s.cl.RPush(s.ctx, queue, valueNamed(queue, 50<<10)).Err(); err != nil {
				return err
			}
			return unlessMiss(s.cl.BLPop(s.ctx, appTimeout/2, queue).Err())
		}
	})
}

// readSlowly has 50 clients ask for 10 MB each and read little of it, while another reads the same at full speed.
func readSlowly(o *overload) {
	pages := newSharedValues("page", 100, 100<<10)
	o.serve(1, 1, pages.get)
	wait := o.start(50, 1, pages.getSlowly(time.Duration(testenv.Iterations(30, 2))*time.Second))
	o.serve(1, 5, pages.get)
	o.checkDisconnected(wait())
}

// stallSubscribers publishes 8 MB to 200 subscribers that read nothing, and to one that must get every message.
func stallSubscribers(o *overload) {
	const batch, size = 50, 1 << 10
	o.serve(200, 1, func(s *appSession) func() error { return func() error { return subscribeAndStall(s.ctx, s.node) } })
	receive, err := subscribeToNews(o.session())
	if err != nil {
		o.t.Fatal(err)
	}
	o.serve(1, 8<<20/size/batch, func(s *appSession) func() error {
		return func() error {
			err := publishNews(s, batch, func() int { return size })
			for i := 0; i < batch && err == nil; i++ {
				err = receive()
			}
			return err
		}
	})
}
