package broker

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

func wantReceived(t *testing.T, l *testLoop, want ...string) {
	t.Helper()
	if got := l.drain(t); !slices.Equal(got, want) {
		t.Fatalf("got %.20q, want %.20q", got, want)
	}
}

func messagesOf(received []string) []string {
	return slices.DeleteFunc(received, func(s string) bool { return strings.HasPrefix(s, "lost ") || strings.HasPrefix(s, "back ") })
}

// TestOnceToEachNode checks that a node gets an event once if any of its subscriptions match, and that all clients are
// counted.
func TestOnceToEachNode(t *testing.T) {
	nodes := newTestCluster(t, neverTimeout, "a", "b", "c").startAll()
	a, b, c := nodes[0].loops[0], nodes[1].loops[0], nodes[2].loops[0]
	b.subscribe(t, Channel, "news", 3)
	b.subscribe(t, Pattern, "n*", 2)
	c.subscribe(t, Shard, "news", 1)
	b.drain(t)
	c.drain(t)
	long := strings.Repeat("x", 5*maxChunk)
	if n := a.publish(t, "news", "", long, "last"); n != 5 {
		t.Errorf("%d clients", n)
	}
	wantReceived(t, b, "", long, "last")
	wantReceived(t, c)
	b.subscribe(t, Channel, "news", -3)
	b.subscribe(t, Pattern, "n*", -2)
	if n := a.publish(t, "news", "late"); n != 0 || a.broker.HasSubscribers(Channel) || a.broker.HasSubscribers(Pattern) || a.broker.subs.bytes.Load() != int64(len("news")) {
		t.Errorf("%d clients after all have left", n)
	}
}

// TestBrokenConnections breaks connections continuously. A confirmed subscription must get each event once, and in the
// order of the publishers' replies. StreamLost and StreamRestored must alternate.
func TestBrokenConnections(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	rng := testenv.Rand(t)
	c := newTestCluster(t, neverTimeout, "a", "b", "c")
	nodes := c.startAll()
	// Without a limit, a busy machine would break most connections before they have carried anything.
	const breaksPerRound = 4
	var breaksLeft atomic.Int64
	breaksLeft.Store(breaksPerRound)
	var ended atomic.Bool
	var breaker sync.WaitGroup
	defer breaker.Wait()
	defer ended.Store(true)
	breaker.Go(func() {
		for !ended.Load() {
			time.Sleep(time.Duration(rng.Int64N(int64(8 * minRedial))))
			if breaksLeft.Add(-1) >= 0 {
				c.breakAll()
			}
			for _, n := range nodes { // keep the redial backoff short
				for _, s := range *n.sources.Load() {
					s.dialSoon()
				}
			}
		}
	})
	subscribers := []*testLoop{nodes[2].loops[0], nodes[2].loops[1], nodes[0].loops[1]}
	for _, l := range subscribers {
		l.subscribe(t, Monitor, "", 1)
	}
	var want []string
	for round := range testenv.Iterations(1800, 60) {
		breaksLeft.Store(breaksPerRound)
		channel := strconv.Itoa(round)
		for _, l := range subscribers {
			l.subscribe(t, Channel, channel, 1)
		}
		for range 4 {
			bodies := make([]string, 1+rng.IntN(20))
			for i := range bodies {
				bodies[i] = fmt.Sprint(len(want)+i, strings.Repeat(".", rng.IntN(1+rng.IntN(2)*rng.IntN(5000))))
			}
			if n := nodes[rng.IntN(3)].loops[rng.IntN(2)].publish(t, channel, bodies...); n != len(subscribers) {
				t.Fatalf("%d clients in round %d", n, round)
			}
			want = append(want, bodies...)
		}
		for _, l := range subscribers {
			l.subscribe(t, Channel, channel, -1)
		}
	}
	for _, l := range subscribers {
		received := l.drain(t)
		ofB := slices.DeleteFunc(slices.Clone(received), func(s string) bool { return s != "lost b" && s != "back b" })
		if n := len(ofB); len(slices.Compact(ofB)) != n {
			t.Error("StreamLost and StreamRestored do not alternate")
		}
		if got := messagesOf(received); !slices.Equal(got, want) {
			t.Errorf("%d of %d messages, or in another order", len(got), len(want))
		}
	}
	for _, n := range nodes {
		if names := n.Names(Channel); names != 0 {
			t.Errorf("%d channels are left at %s", names, n.opt.Self)
		}
	}
}

// TestStaleHello checks that a delayed hello from an earlier dial does not replace the current stream.
func TestStaleHello(t *testing.T) {
	opt, stop := options("a", neverTimeout, func() *ring.Map { return twoNodes })
	defer stop()
	n := New(opt)
	startLoop(t, n)
	for _, p := range [][]byte{frames(hello(0, 0, 8), subscriptionFrame(Channel, []byte("c"), 1)), frames(hello(0, 0, 7))} {
		if n.Accept(replay(t, p), "b"); n.Clients(Channel, []byte("c")) != 1 {
			t.Fatal("the subscription is not there")
		}
	}
}

// TestRemoteSubscriptionMemory checks that a remote subscription uses no more heap than documented, and that Publish
// does not allocate.
func TestRemoteSubscriptionMemory(t *testing.T) {
	testenv.SkipUnderRace(t, "it only measures memory")
	testenv.CheckOnly(t, "it takes a second or so")
	const count = 100_000
	heap := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	opt, stop := options("a", neverTimeout, func() *ring.Map { return twoNodes })
	defer stop()
	n := New(opt)
	startLoop(t, n)
	l, _, round := n.welcome(n.newConn(opt.Context, "b"), "b", Stamp{}, 1)
	for kind, most := range map[Kind]uint64{Channel: 150, Pattern: 300} {
		before := heap()
		for i := range count {
			l.handleFrame(subscriptionFrame(kind, fmt.Appendf(nil, "user:%07d:news*", i), 1), round)
		}
		each := (heap() - before) / count
		if t.Logf("kind %d: %d bytes", kind, each); each > most || n.Names(kind) != count {
			t.Errorf("that is more than %d, or some are missing", most)
		}
	}
	name := []byte("user:0000007:news*")
	if allocs := testing.AllocsPerRun(1000, func() { n.Publish(&Event{Kind: Channel, Name: name, Body: name}) }); allocs > 0 || l.out.len() == 0 {
		t.Errorf("%v allocations, and %d bytes in the stream", allocs, l.out.len())
	}
}

// TestRestart checks that a restarted node learns all subscriptions before it is ready, and that its old ones are
// removed.
func TestRestart(t *testing.T) {
	c := newTestCluster(t, neverTimeout, "a", "b")
	nodes := c.startAll()
	a, b := nodes[0], nodes[1]
	a.loops[0].subscribe(t, Channel, "old", 1)
	const many = 20 * sweepStep
	b.loops[0].do(t, func(done func()) {
		for i := range many {
			b.loops[0].AddSubscribers(Pattern, strconv.Itoa(i), 1)
		}
		b.loops[0].AfterSync(done)
	})
	b.loops[0].drain(t)
	a.stop()
	eventually(t, "its subscription to end", func() bool { return !b.HasSubscribers(Channel) && !b.StreamsFrom("a") })
	b.loops[0].subscribe(t, Channel, "meanwhile", 1)
	a = c.start("a")
	eventually(t, "it to be ready", a.Ready)
	if a.Names(Pattern) != many || a.CountReceivers(Channel, []byte("meanwhile")) != 1 {
		t.Errorf("it knows %d patterns and %d channels", a.Names(Pattern), a.Names(Channel))
	}
	a.loops[0].publish(t, "meanwhile", "hello")
	wantReceived(t, b.loops[0], "lost a", "back a", "hello")
}

// TestSlowSubscriptionSync checks that a node is not dropped while it reads subscriptions for longer than the timeout.
// Otherwise the sync would restart forever.
func TestSlowSubscriptionSync(t *testing.T) {
	const many = 5000 // a slow node reads them in a second and a half
	c := newTestCluster(t, 300*time.Millisecond, "a", "b")
	nodes := c.startAll()
	b := nodes[1]
	c.slow.Store(true)
	b.loops[0].subscribeMany(t, many)
	eventually(t, "a node to learn new subscriptions", func() bool { return b.StreamsFrom("a") && nodes[0].Names(Channel) == many })
	nodes[0].stop()
	eventually(t, "it to be missed", func() bool { return !b.StreamsFrom("a") })
	a := c.start("a")
	eventually(t, "its next process to learn them", func() bool { return b.StreamsFrom("a") && a.Ready() && a.Names(Channel) == many })
}

// TestPartition checks that an unreachable node is dropped, and gets no stale events when it returns.
func TestPartition(t *testing.T) {
	c := newTestCluster(t, 200*time.Millisecond, "a", "b")
	nodes := c.startAll()
	a, b := nodes[0].loops[0], nodes[1].loops[0]
	b.subscribe(t, Channel, "c", 1)
	c.breakAll("b")
	a.publish(t, "c", "old")
	b.subscribe(t, Channel, "d", 1)
	eventually(t, "its subscriptions to end", func() bool { return !a.broker.HasSubscribers(Channel) })
	c.breakAll()
	eventually(t, "a message to come", func() bool {
		a.publish(t, "d", "new")
		got := messagesOf(b.drain(t))
		if slices.Contains(got, "old") {
			t.Fatalf("got %q", got)
		}
		return len(got) > 0
	})
}

// TestJoinAndRemove checks that a new member learns existing subscriptions, and that a removed one is not waited for.
func TestJoinAndRemove(t *testing.T) {
	c := newTestCluster(t, neverTimeout, "a", "b")
	a := c.startAll()[0].loops[0]
	a.subscribe(t, Channel, "c", 1)
	c.setMembers("a", "b", "c")
	added := c.start("c")
	eventually(t, "the new node to know the subscription", func() bool { return added.HasSubscribers(Channel) })
	added.loops[0].subscribe(t, Channel, "c", 1)
	if n := added.loops[0].publish(t, "c", "hello"); n != 2 || !slices.Equal(messagesOf(a.drain(t)), []string{"hello"}) {
		t.Fatalf("%d clients, or the message is missing", n)
	}
	c.breakAll("c")
	c.setMembers("a", "b")
	a.publish(t, "c", "bye")
	a.subscribe(t, Channel, "d", 1)
	eventually(t, "its subscription to end", func() bool { return a.broker.Clients(Channel, []byte("c")) == 1 })
}

// TestExpiredLease checks that after losing its lease, a node is not ready until all peers have resent their
// subscriptions.
func TestExpiredLease(t *testing.T) {
	c := newTestCluster(t, neverTimeout, "a", "b")
	a := c.startAll()[0]
	c.breakAll("b")
	a.LeaseRenewed(clock.Mono())
	a.LeaseRenewed(0)
	if a.LeaseRenewed(clock.Mono() + neverTimeout); a.Ready() {
		t.Fatal("it is ready at once")
	}
	c.breakAll()
	eventually(t, "it to be ready", a.Ready)
}

// TestSlowLoop checks that a stalled loop first delays publishers' replies, then pauses publishing, and loses nothing.
func TestSlowLoop(t *testing.T) {
	for name, tc := range map[string]struct{ publisher, slowLoop int }{
		"of the same node": {0, 1}, "of another node": {1, 0}, "that serves the connection": {1, 1},
	} {
		t.Run(name, func(t *testing.T) {
			nodes := newTestCluster(t, neverTimeout, "a", "b").startAll()
			slow, l := nodes[0].loops[tc.slowLoop], nodes[tc.publisher].loops[0]
			slow.subscribe(t, Channel, "c", 1)
			release := slow.stall(t)
			var answered atomic.Bool
			ev, count := &Event{Kind: Channel, Name: []byte("c"), Body: make([]byte, 2*maxLag)}, 1
			l.do(t, func(done func()) {
				l.broker.Publish(ev)
				l.DeferReply(funcSink(func() { answered.Store(true) }), 0, nil)
				done()
			})
			for ; l.broker.Ready(); count++ {
				if l.broker.Publish(ev); count*len(ev.Body) > 2*highWater {
					t.Fatal("the node stays ready")
				}
			}
			if l.drain(t); answered.Load() {
				t.Error("the publisher has its reply")
			}
			arrived := l.broker.DeliveryCheck()
			release()
			eventually(t, "all to go on", func() bool { return answered.Load() && l.broker.Ready() && arrived() })
			if got := len(messagesOf(slow.drain(t))); got != count {
				t.Errorf("%d of %d messages", got, count)
			}
		})
	}
}

// slowConsumer accepts one event per flush, and needs two batches for each flush.
type slowConsumer struct {
	pending   *Event
	yielded   bool
	delivered []Kind
}

func (p *slowConsumer) Consume(ev *Event, _ *int) bool {
	if p.pending != nil {
		return false
	}
	p.pending = new(*ev)
	return true
}

func (p *slowConsumer) Flush(budget *int) bool {
	if p.yielded = !p.yielded; p.yielded {
		*budget = 0
		return false
	}
	if p.pending != nil {
		p.delivered, p.pending = append(p.delivered, p.pending.Kind), nil
	}
	return true
}

// TestConsumers checks that each consumer gets its kinds, plus StreamLost and StreamRestored, once and in order.
func TestConsumers(t *testing.T) {
	n := newTestCluster(t, neverTimeout, "a").startAll()[0]
	l := n.loops[0]
	var first, second slowConsumer
	l.do(t, func(done func()) {
		l.SetConsumer(&first, Channel, Tracked)
		l.SetConsumer(&second, Shard)
		l.AddSubscribers(Tracked, "", 1)
		for _, kind := range []Kind{Channel, Channel, StreamLost, Shard, StreamRestored, Tracked} {
			n.Send("a", &Event{Kind: kind})
		}
		l.AfterDelivery(done)
	})
	if !slices.Equal(first.delivered, []Kind{Channel, Channel, StreamLost, StreamRestored, Tracked}) || !slices.Equal(second.delivered, []Kind{StreamLost, Shard, StreamRestored}) {
		t.Errorf("they have got %d and %d", first.delivered, second.delivered)
	}
}

// TestRunInSteps checks that a long task is spread over batches, and finishes without outside wake-ups.
func TestRunInSteps(t *testing.T) {
	l := newTestCluster(t, neverTimeout, "a").startAll()[0].loops[0]
	steps, atOnce := 0, 0
	l.do(t, func(done func()) {
		l.RunInSteps(func() bool {
			if steps++; steps == 10*StepsPerBatch {
				done()
			}
			return steps < 10*StepsPerBatch
		})
		atOnce = steps
	})
	if atOnce != StepsPerBatch {
		t.Errorf("%d steps at once", atOnce)
	}
}

// TestLimits checks the error for each limit, and that an already subscribed name is always admitted.
func TestLimits(t *testing.T) {
	opt, stop := options("a", neverTimeout, func() *ring.Map { return mapOf("a") })
	defer stop()
	n := New(opt)
	admit := func(kind Kind, name string, want error) {
		t.Helper()
		if err := n.Admit(kind, []byte(name)); !errors.Is(err, want) {
			t.Errorf("%.20q: %v, want %v", name, err, want)
		}
	}
	admit(Channel, strings.Repeat("x", MaxName), nil)
	admit(Shard, strings.Repeat("x", MaxName+1), ErrLongName)
	admit(Pattern, strings.Repeat("x", MaxPattern+1), ErrLongPattern)
	for i := range MaxBucketSize {
		n.addSubscribers(Pattern, fmt.Sprintf("*%d*", i), 1)
	}
	admit(Pattern, "*more*", ErrBucketFull)
	admit(Pattern, "more*", nil)
	for i := range MaxPatternBytes / MaxPattern {
		n.addSubscribers(Change, fmt.Sprintf("%-*d", MaxPattern, i), 1)
	}
	admit(Change, "more*", ErrPatternBytes)
	n.subs.names[Pattern].Store(MaxPatterns)
	admit(Pattern, "more*", ErrPatterns)
	admit(Pattern, "*7*", nil)
	n.subs.names[Channel].Store(MaxChannels)
	admit(Channel, "more", ErrChannels)
	n.subs.bytes.Store(MaxNameBytes)
	admit(Shard, "more", ErrNameBytes)
}
