package clustertest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

const (
	staleFor     = 8 * time.Second       // unless RINGCACHE_FAULTS_FOR says otherwise
	staleKeys    = 48                    // counters
	staleWriters = 3                     // clients
	writePace    = 15 * time.Millisecond // between a reply and the next request
	// staleBound is how long a client may keep a stale value. It can be generous, because a missed invalidation is
	// permanent.
	staleBound = 15 * time.Second
)

// TestNoStaleRead caches counters in every CLIENT TRACKING mode and through every node, during writes and faults:
//   - A read is never older than a value that was acknowledged or read before it was sent.
//   - Every overwritten cached value is invalidated. That is checked after each fault, and during many.
//   - When a primary is lost or partitioned, all reachable clients get a full invalidation.
//
// RINGCACHE_FAULTS_FOR sets the duration.
func TestNoStaleRead(t *testing.T) {
	parallel(t)
	seed := testenv.Seed(t)
	rng := rand.New(rand.NewPCG(seed, 0))
	faults, lasts := []*fault{&kill, &kill, &stop, &restart, &handover}, testenv.Duration(t, staleFor)
	if lasts > staleFor {
		faults = append(faults, duringRebalance(&kill, rng), duringRebalance(&stop, rng))
	}
	partitions := canPartition(t)
	if partitions {
		faults = append(faults, &isolate, &dropOutgoing, &dropIncoming)
	}
	f := startHarnessWith(t, Options{Nodes: 4, Args: []string{"--threads", "2"}}, partitions, seed)
	s := startCaches(t, f.c.Nodes, seed)
	s.audit("before any fault", nil)
	injected := 0
	for end := time.Now().Add(lasts); time.Now().Before(end) && !t.Failed(); injected++ {
		victim := f.c.Nodes[rng.IntN(len(f.c.Nodes))]
		if rng.IntN(leaderEvery) == 0 {
			victim = f.victim(true)
		}
		s.inject(f, faults[rng.IntN(len(faults))], victim, randomDuration(rng), rng.IntN(2) == 0)
	}
	s.end()
	t.Logf("seed %d: %d faults, %d audits, %d writes, %d values cached, %d invalidated by name, %d times fully invalidated; the longest audit took %v", seed, injected, s.audits,
		s.writes.Load(), s.cached.Load(), s.invalidated.Load(), s.flushes.Load(), s.longest.Round(time.Millisecond))
}

// caches holds the writers and the caching readers.
type caches struct {
	t       *testing.T
	nodes   []*Node
	known   [staleKeys]atomic.Int64 // highest observed value of each counter
	readers []*cachingClient
	stop    chan struct{}
	end     func()
	running sync.WaitGroup
	// auditing pauses the writers, whose later invalidations could mask a missed one.
	auditing atomic.Bool

	writes, cached, invalidated, flushes atomic.Int64

	audits  int
	longest time.Duration
}

func counterName(i int) string { return "counter:" + strconv.Itoa(i) }

// someCounter picks a counter, skewed toward low indexes.
func someCounter(rng *rand.Rand) int { return rng.IntN(1 + rng.IntN(staleKeys)) }

func startCaches(t *testing.T, nodes []*Node, seed uint64) *caches {
	s := &caches{t: t, nodes: nodes, stop: make(chan struct{})}
	s.end = sync.OnceFunc(func() {
		close(s.stop)
		s.running.Wait()
	})
	t.Cleanup(s.end)
	for i := range uint64(staleWriters) {
		s.running.Go(func() { s.write(rand.New(rand.NewPCG(seed, 1+i))) })
	}
	for i, n := range nodes {
		for _, mode := range cacheModes {
			c := &cachingClient{s: s, mode: mode, node: n, other: nodes[(i+1)%len(nodes)], rng: rand.New(rand.NewPCG(seed, uint64(100+len(s.readers))))}
			s.readers = append(s.readers, c)
			s.running.Go(c.run)
		}
	}
	return s
}

// pause sleeps for d, and returns false if the test is stopping.
func (s *caches) pause(d time.Duration) bool {
	select {
	case <-s.stop:
		return false
	case <-time.After(d):
		return true
	}
}

// observe records a value that a client has received.
func (s *caches) observe(key int, value int64) {
	for old := s.known[key].Load(); old < value && !s.known[key].CompareAndSwap(old, value); {
		old = s.known[key].Load()
	}
}

// write increments counters, singly and in cross-node scripts. It switches nodes often.
func (s *caches) write(rng *rand.Rand) {
	for s.pause(writePace) {
		w, err := dialLoadConn(s.nodes[rng.IntN(len(s.nodes))].Addr(), loadDialTimeout)
		if err != nil {
			continue
		}
		for n := 0; n < 100 && err == nil && s.pause(writePace); n++ {
			if s.auditing.Load() {
				continue
			}
			key := someCounter(rng)
			args := []string{"INCR", counterName(key)}
			if rng.IntN(4) == 0 {
				args = []string{"EVAL", "redis.call('incr', KEYS[1]) return redis.call('incr', KEYS[2])", "2", counterName(someCounter(rng)), counterName(key)}
			}
			var r reply
			// a short timeout, to move on from a hung node
			if r, err = w.do(time.Second, args...); err == nil && r.kind == ':' {
				s.observe(key, r.n)
				s.writes.Add(1)
			}
		}
		w.close()
	}
}

// inject applies a fault and then audits the caches. With amid, it also audits while the victim is unreachable.
func (s *caches) inject(f *faultHarness, what *fault, victim *Node, lasts time.Duration, amid bool) {
	s.t.Helper()
	hasSlots := slices.ContainsFunc(f.status().Nodes, func(m NodeStatus) bool { return m.Addr == victim.Addr() && m.PrimarySlots > 0 })
	before := map[*cachingClient]int64{}
	for _, c := range s.readers {
		before[c] = c.flushes.Load()
	}
	name := fmt.Sprintf("%s of %s", what.name, victim.Addr())
	f.logf("%s for %v", name, lasts)
	what.begin(f, victim)
	s.pause(lasts)
	if amid && hasSlots && (what == &kill || what == &stop || what == &isolate) {
		unreached := func(c *cachingClient) bool {
			return what != &isolate && c.node == victim || c.mode == modeRedirect && c.other == victim
		}
		s.within("fully invalidated amid the "+name, func(c *cachingClient) string {
			if !unreached(c) && c.flushes.Load() == before[c] {
				return "no invalidation arrived"
			}
			return ""
		})
		s.audit("amid the "+name, unreached)
	}
	f.logf("fault ended")
	what.end(f, victim)
	f.settle(victim)
	s.audit("after the "+name, nil)
	s.within("caching again after the "+name, func(c *cachingClient) string {
		if c.size() == 0 {
			return "its cache is empty"
		}
		return ""
	})
}

// audit waits until no reader caches a value older than the latest observed one. spared, if set, exempts readers.
func (s *caches) audit(when string, spared func(*cachingClient) bool) {
	s.t.Helper()
	if spared == nil { // first produce changes that could be missed
		from := s.writes.Load()
		Eventually(s.t, readyTimeout, "writes "+when, func() bool { return s.writes.Load() >= from+2*staleKeys })
	}
	s.auditing.Store(true)
	defer s.auditing.Store(false)
	var least [staleKeys]int64
	for key := range least {
		least[key] = s.known[key].Load()
	}
	began := time.Now()
	s.within("rid of old values "+when, func(c *cachingClient) string {
		if spared != nil && spared(c) {
			return ""
		}
		return c.findStale(&least)
	})
	s.audits, s.longest = s.audits+1, max(s.longest, time.Since(began))
}

// within waits up to staleBound until wrong returns "" for every reader.
func (s *caches) within(what string, wrong func(*cachingClient) string) {
	s.t.Helper()
	until := time.Now().Add(staleBound)
	for _, c := range s.readers {
		for why := wrong(c); why != ""; why = wrong(c) {
			if time.Now().After(until) {
				s.t.Fatalf("%v is not %s within %v: %s", c, what, staleBound, why)
			}
			s.pause(loadRetryAfter)
		}
	}
}
