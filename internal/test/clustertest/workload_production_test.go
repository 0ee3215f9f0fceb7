package clustertest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	restPerPace   = 100                    // the time between two bursts, as a multiple of the pace
	burstLead     = 200 * time.Millisecond // by which a burst precedes a fault
	appRetryAfter = 500 * time.Millisecond
)

// burstPace is the default pace. `make check` needs few bursts besides those at its faults.
func burstPace() time.Duration {
	if measured() {
		return 30 * time.Millisecond
	}
	return 100 * time.Millisecond
}

// appGroup is a number of clients of one kind, spread over the nodes.
type appGroup struct {
	name    string
	app     app
	clients int
	steps   int  // of each client in a burst; 0 for a client that waits for messages, and reads all the time
	slow    bool // the node may disconnect the clients
	cluster bool // the clients connect to all nodes
}

// productionApps returns 420 clients. One burst moves about 400 MB, and writes about 80 MB of new keys.
func productionApps() []appGroup {
	pages, queues := newSharedValues("page", 64, 100<<10), &jobQueues{count: 4}
	return []appGroup{
		{name: "own keys", app: ownKeys, clients: 90, steps: 3},
		{name: "new keys", app: newKeys(100 << 10), clients: 45, steps: 4},
		{name: "hot key", app: newSharedValues("hot", 1, 200<<10).get, clients: 90, steps: 1},
		{name: "pipelines", app: pages.get, clients: 21, steps: 1},
		{name: "cluster client", app: newSharedValues("page", 16, 100<<10).getFromPrimaries, clients: 6, steps: 1, cluster: true},
		{name: "MGET", app: newSharedValues("item", 100, 20<<10).mget, clients: 18, steps: 1},
		{name: "whole pipelines", app: wholePipeline(8, largestValue), clients: 3, steps: 1},
		{name: "collections", app: ownCollections, clients: 18, steps: 2},
		{name: "scripts", app: ownScripts, clients: 18, steps: 5},
		{name: "producers", app: queues.producer, clients: 9, steps: 10},
		{name: "workers", app: queues.worker, clients: 12},
		{name: "publishers", app: newsPublisher, clients: 3, steps: 3},
		{name: "subscribers", app: newsSubscriber, clients: 24},
		{name: "client-side caching", app: cachingReader, clients: 12, steps: 2},
		{name: "slow readers", app: pages.getSlowly(10 * time.Second), clients: 15, steps: 1, slow: true},
		{name: "stalled subscribers", app: stalledSubscriber(4 * time.Minute), clients: 36, steps: 1, slow: true},
	}
}

// production runs productionApps. Memory is at risk when many clients act at once, so all of them start their steps
// together, in bursts. The rests between the bursts bound the CPU load.
type production struct {
	f       *faultHarness
	load    *Load // its clock is that of the incidents
	clients []*productionClient

	mu    sync.Mutex    // guards burst
	burst chan struct{} // closed when the next burst begins
}

type productionClient struct {
	group    *appGroup
	id       int
	node     *Node
	ready    atomic.Bool // it has subscribed, if it does so, and will not miss a burst
	served   atomic.Int64
	failures []appFailure // owned by the client's goroutine
}

// appFailure is an error, and the time from the start of the client's last successful step until then. An idle client
// notices only later that a fault has closed its connection.
type appFailure struct {
	from, to time.Duration
	err      error
}

// workload returns a workload whose clients get no wrong reply. Those that read at full speed get no error either,
// unless their own node fails.
func (p *production) workload() workload {
	return workload{name: "app", spread: true, start: func(w *workloadRun) func() {
		p.load, p.clients, p.burst = p.f.load, nil, make(chan struct{})
		ctx, cancel := context.WithCancel(w.t.Context())
		w.t.Cleanup(w.stopClients)
		w.running.Go(func() {
			defer cancel()
			rest := restPerPace * cmp.Or(requestedPace(w.t), burstPace())
			for !w.stopped() {
				select {
				case <-w.stop:
				case <-time.After(rest):
					p.beginBurst()
				}
			}
		})
		for _, g := range productionApps() {
			for id := range g.clients {
				number := len(p.clients)
				c := &productionClient{group: &g, id: id, node: w.nodes[number%len(w.nodes)]}
				p.clients = append(p.clients, c)
				rng, prefix := rand.New(rand.NewPCG(w.seed, uint64(number))), fmt.Sprint(w.key, number)
				w.running.Go(func() { p.run(ctx, c, prefix, rng) })
			}
		}
		Eventually(w.t, 2*appTimeout, "the clients to connect", func() bool {
			return !slices.ContainsFunc(p.clients, func(c *productionClient) bool { return !c.ready.Load() })
		})
		w.beforeFault = func() {
			p.beginBurst()
			pauseFor(ctx, burstLead)
		}
		return p.check
	}}
}

func (p *production) beginBurst() {
	p.mu.Lock()
	defer p.mu.Unlock()
	close(p.burst)
	p.burst = make(chan struct{})
}

func (p *production) awaitBurst(ctx context.Context) {
	p.mu.Lock()
	burst := p.burst
	p.mu.Unlock()
	select {
	case <-burst:
	case <-ctx.Done():
	}
}

// run runs one client until ctx ends, with a new session after each error.
func (p *production) run(ctx context.Context, c *productionClient, prefix string, rng *rand.Rand) {
	for session := 0; ctx.Err() == nil; session++ {
		sessionCtx, disconnect := context.WithCancel(ctx)
		failure := p.runSession(c, newAppSession(sessionCtx, c.node, c.id, fmt.Sprint(prefix, ".", session, ":"), rng))
		disconnect()
		if ctx.Err() == nil && len(c.failures) < loadMaxRecords {
			c.failures = append(c.failures, failure)
		}
		if errors.Is(failure.err, errWrongReply) {
			p.f.t.Errorf("seed %d: client %d (%s) of %s at %.4f: %v", p.f.seed, c.id, c.group.name, c.node.Addr(), failure.to.Seconds(), failure.err)
		}
		pauseFor(ctx, appRetryAfter)
	}
}

func (p *production) runSession(c *productionClient, s *appSession) appFailure {
	from := p.load.Now()
	step := c.group.app(s)
	c.ready.Store(true)
	for i := 0; ; i++ {
		if c.group.steps > 0 && i%c.group.steps == 0 {
			p.awaitBurst(s.ctx)
		}
		began := p.load.Now()
		if err := cmp.Or(s.ctx.Err(), step()); err != nil {
			return appFailure{from, p.load.Now(), err}
		}
		from = began
		c.served.Add(1)
	}
}

// awaitServed waits until every client that reads at full speed has completed another step.
func (p *production) awaitServed() {
	p.f.t.Helper()
	waiting := map[*productionClient]int64{}
	for _, c := range p.clients {
		if !c.group.slow {
			waiting[c] = c.served.Load()
		}
	}
	p.beginBurst()
	poll(2*appTimeout, func() bool {
		failIfOutOfMemory(p.f.t, p.f.c.Nodes)
		for c, before := range waiting {
			if c.served.Load() > before {
				delete(waiting, c)
			}
		}
		return len(waiting) == 0 || p.f.t.Failed()
	})
	unserved := map[string]int{}
	for c := range waiting {
		unserved[c.group.name+" of "+c.node.Addr()]++
	}
	if len(unserved) > 0 && !p.f.t.Failed() {
		p.f.t.Errorf("clients that are not served: %v", unserved)
	}
}

// check reports the errors that no fault excuses.
func (p *production) check() {
	f, steps, excused, starved := p.f, int64(0), 0, 0
	for _, c := range p.clients {
		steps += c.served.Load()
		for _, e := range c.failures {
			hit := func(n *Node) bool { return (n == c.node || c.group.cluster) && f.affected(n, e.from, e.to) }
			if c.group.slow || slices.ContainsFunc(f.c.Nodes, hit) {
				excused++
				continue
			}
			if !fullRun() && isConnClosed(e.err.Error()) && p.wasFailedOver(c.node, e) {
				starved++
				continue
			}
			text := c.group.name + ": " + maskAddrs(e.err.Error())
			if f.errors[text]++; f.errors[text] == 1 {
				f.t.Errorf("seed %d: load %d: client %d (%s) of %s, which was healthy, got an error at %.4f: %v", f.seed, f.loads, c.id,
					c.group.name, c.node.Addr(), e.to.Seconds(), e.err)
			}
		}
	}
	f.t.Logf("load %d: %d clients completed %d steps; %d errors of slow clients and of the victims' clients", f.loads, len(p.clients), steps, excused)
	if starved > 0 {
		f.t.Logf("load %d: %d clients were disconnected by a failover that was not injected", f.loads, starved)
	}
}

// lostSlots matches the log line of a node that closes connections because it has been failed over.
var lostSlots = regexp.MustCompile(`(?m)^time=(\S+) .*closing connections with unacknowledged replies`)

// wasFailedOver reports whether the node lost slots during a failed step, as it can on a busy machine. A machine stall
// would be too broad an excuse here: it would hide the clients that a node disconnects to free memory.
func (p *production) wasFailedOver(n *Node, e appFailure) bool {
	return slices.ContainsFunc(lostSlots.FindAllStringSubmatch(n.Log(), -1), func(match []string) bool {
		logged, _ := time.Parse(time.RFC3339, match[1])
		at := logged.Sub(p.load.began)
		return e.from <= at && at <= e.to+time.Second
	})
}
