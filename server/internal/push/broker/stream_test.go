package broker

import (
	"bytes"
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
	"github.com/ringcache/ringcache/internal/testenv"
	"github.com/ringcache/ringcache/ring"
)

func wantHeard(t *testing.T, l *testLoop, want ...string) {
	t.Helper()
	if got := l.take(t); !slices.Equal(got, want) {
		t.Fatalf("got %.20q, want %.20q", got, want)
	}
}

func messagesOf(heard []string) []string {
	return slices.DeleteFunc(heard, func(s string) bool { return strings.HasPrefix(s, "lost ") || strings.HasPrefix(s, "back ") })
}

// TestOnceToEachNode checks that a node gets an event once if any of its subscriptions match, and that all clients are
// counted.
func TestOnceToEachNode(t *testing.T) {
	nodes := newTestCluster(t, calm, "a", "b", "c").startAll()
	a, b, c := nodes[0].loops[0], nodes[1].loops[0], nodes[2].loops[0]
	b.want(t, Channel, "news", 3)
	b.want(t, Pattern, "n*", 2)
	c.want(t, Shard, "news", 1)
	b.take(t)
	c.take(t)
	long := strings.Repeat("x", 5*mostChunk)
	if n := a.publish(t, "news", "", long, "last"); n != 5 {
		t.Errorf("%d clients", n)
	}
	wantHeard(t, b, "", long, "last")
	wantHeard(t, c)
	b.want(t, Channel, "news", -3)
	b.want(t, Pattern, "n*", -2)
	if n := a.publish(t, "news", "late"); n != 0 || a.n.Wanted(Channel) || a.n.Wanted(Pattern) || a.n.wishes.bytes.Load() != int64(len("news")) {
		t.Errorf("%d clients after all have left", n)
	}
}

// TestBrokenConnections breaks connections continuously. A confirmed subscription must get each event once, and in the
// order of the publishers' replies. StreamLost and StreamRestored must alternate.
func TestBrokenConnections(t *testing.T) {
	rng := testenv.Rand(t)
	c := newTestCluster(t, calm, "a", "b", "c")
	nodes := c.startAll()
	var ended atomic.Bool
	var breaker sync.WaitGroup
	defer breaker.Wait()
	defer ended.Store(true)
	breaker.Go(func() {
		for !ended.Load() {
			time.Sleep(time.Duration(rng.Int64N(int64(8 * redialLeast))))
			c.breakAll()
			for _, n := range nodes { // keep the redial backoff short
				for _, s := range *n.sources.Load() {
					s.dialSoon()
				}
			}
		}
	})
	hearers := []*testLoop{nodes[2].loops[0], nodes[2].loops[1], nodes[0].loops[1]}
	for _, l := range hearers {
		l.want(t, Monitor, "", 1)
	}
	var want []string
	for round := range testenv.Often(1800, 100) {
		channel := strconv.Itoa(round)
		for _, l := range hearers {
			l.want(t, Channel, channel, 1)
		}
		for range 4 {
			bodies := make([]string, 1+rng.IntN(20))
			for i := range bodies {
				bodies[i] = fmt.Sprint(len(want)+i, strings.Repeat(".", rng.IntN(1+rng.IntN(2)*rng.IntN(5000))))
			}
			if n := nodes[rng.IntN(3)].loops[rng.IntN(2)].publish(t, channel, bodies...); n != len(hearers) {
				t.Fatalf("%d clients in round %d", n, round)
			}
			want = append(want, bodies...)
		}
		for _, l := range hearers {
			l.want(t, Channel, channel, -1)
		}
	}
	for _, l := range hearers {
		heard := l.take(t)
		ofB := slices.DeleteFunc(slices.Clone(heard), func(s string) bool { return s != "lost b" && s != "back b" })
		if n := len(ofB); len(slices.Compact(ofB)) != n {
			t.Error("StreamLost and StreamRestored do not alternate")
		}
		if got := messagesOf(heard); !slices.Equal(got, want) {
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
func TestLateGreeting(t *testing.T) {
	opt, stop := options("a", calm, func() *ring.Map { return twoNodes })
	defer stop()
	n := New(opt)
	for _, p := range [][]byte{frames(hello(0, 0, 8), wishFrame(Channel, []byte("c"), 1)), frames(hello(0, 0, 7))} {
		if n.Accept(&recording{in: bytes.NewReader(p)}, "b"); n.Clients(Channel, []byte("c")) != 1 {
			t.Fatal("the subscription is not there")
		}
	}
}

// TestWishesOfOthers checks that a remote subscription uses no more heap than documented, and that Publish does not
// allocate.
func TestWishesOfOthers(t *testing.T) {
	const count = 100_000
	heap := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	opt, stop := options("a", calm, func() *ring.Map { return twoNodes })
	defer stop()
	n := New(opt)
	l, _, round, _ := n.welcome(new(recording), "b", Stamp{}, 1)
	for kind, most := range map[Kind]uint64{Channel: 150, Pattern: 300} {
		before := heap()
		for i := range count {
			l.take(wishFrame(kind, fmt.Appendf(nil, "user:%07d:news*", i), 1), round)
		}
		each := (heap() - before) / count
		if t.Logf("kind %d: %d bytes", kind, each); each > most || n.Names(kind) != count {
			t.Errorf("that is more than %d, or some are missing", most)
		}
	}
	name := []byte("user:0000007:news*")
	if allocs := testing.AllocsPerRun(1000, func() { n.Publish(&Item{Kind: Channel, Name: name, Body: name}) }); allocs > 0 || l.out.len() == 0 {
		t.Errorf("%v allocations, and %d bytes in the stream", allocs, l.out.len())
	}
}

// TestRestart checks that a restarted node learns all subscriptions before it is ready, and that its old ones are
// removed.
func TestRestart(t *testing.T) {
	c := newTestCluster(t, calm, "a", "b")
	nodes := c.startAll()
	a, b := nodes[0], nodes[1]
	a.loops[0].want(t, Channel, "old", 1)
	const many = 20 * sweepStep
	b.loops[0].do(t, func(done func()) {
		for i := range many {
			b.loops[0].Want(Pattern, strconv.Itoa(i), 1)
		}
		b.loops[0].WhenKnown(done)
	})
	b.loops[0].take(t)
	a.stop()
	eventually(t, "its subscription to end", func() bool { return !b.Wanted(Channel) && !b.Hears("a") })
	b.loops[0].want(t, Channel, "meanwhile", 1)
	a = c.start("a")
	eventually(t, "it to be ready", a.Ready)
	if a.Names(Pattern) != many || a.Audience(Channel, []byte("meanwhile")) != 1 {
		t.Errorf("it knows %d patterns and %d channels", a.Names(Pattern), a.Names(Channel))
	}
	a.loops[0].publish(t, "meanwhile", "hello")
	wantHeard(t, b.loops[0], "lost a", "back a", "hello")
}

// TestSlowSubscriptionSync checks that a node is not dropped while it reads subscriptions for longer than the timeout.
// Otherwise the sync would restart forever.
func TestWishesThatTakeLong(t *testing.T) {
	const many = 5000 // a slow node reads them in a second and a half
	c := newTestCluster(t, 300*time.Millisecond, "a", "b")
	nodes := c.startAll()
	b := nodes[1]
	c.slow.Store(true)
	b.loops[0].wantMany(t, many)
	eventually(t, "a node to learn new subscriptions", func() bool { return b.Hears("a") && nodes[0].Names(Channel) == many })
	nodes[0].stop()
	eventually(t, "it to be missed", func() bool { return !b.Hears("a") })
	a := c.start("a")
	eventually(t, "its next process to learn them", func() bool { return b.Hears("a") && a.Ready() && a.Names(Channel) == many })
}

// TestPartition checks that an unreachable node is dropped, and gets no stale events when it returns.
func TestCutOff(t *testing.T) {
	c := newTestCluster(t, 200*time.Millisecond, "a", "b")
	nodes := c.startAll()
	a, b := nodes[0].loops[0], nodes[1].loops[0]
	b.want(t, Channel, "c", 1)
	c.breakAll("b")
	a.publish(t, "c", "old")
	b.want(t, Channel, "d", 1)
	eventually(t, "its subscriptions to end", func() bool { return !a.n.Wanted(Channel) })
	c.breakAll()
	eventually(t, "a message to come", func() bool {
		a.publish(t, "d", "new")
		got := messagesOf(b.take(t))
		if slices.Contains(got, "old") {
			t.Fatalf("got %q", got)
		}
		return len(got) > 0
	})
}

// TestJoinAndRemove checks that a new member learns existing subscriptions, and that a removed one is not waited for.
func TestJoinAndRemove(t *testing.T) {
	c := newTestCluster(t, calm, "a", "b")
	a := c.startAll()[0].loops[0]
	a.want(t, Channel, "c", 1)
	c.setMembers("a", "b", "c")
	added := c.start("c")
	eventually(t, "the new node to know the subscription", func() bool { return added.Wanted(Channel) })
	added.loops[0].want(t, Channel, "c", 1)
	if n := added.loops[0].publish(t, "c", "hello"); n != 2 || !slices.Equal(messagesOf(a.take(t)), []string{"hello"}) {
		t.Fatalf("%d clients, or the message is missing", n)
	}
	c.breakAll("c")
	c.setMembers("a", "b")
	a.publish(t, "c", "bye")
	a.want(t, Channel, "d", 1)
	eventually(t, "its subscription to end", func() bool { return a.n.Clients(Channel, []byte("c")) == 1 })
}

// TestExpiredLease checks that after losing its lease, a node is not ready until all peers have resent their
// subscriptions.
func TestLapsedLease(t *testing.T) {
	c := newTestCluster(t, calm, "a", "b")
	a := c.startAll()[0]
	c.breakAll("b")
	a.Leased(clock.Mono())
	a.Leased(0)
	if a.Leased(clock.Mono() + calm); a.Ready() {
		t.Fatal("it is ready at once")
	}
	c.breakAll()
	eventually(t, "it to be ready", a.Ready)
}

// TestSlowLoop checks that a stalled loop first delays publishers' replies, then pauses publishing, and loses nothing.
func TestSlowLoop(t *testing.T) {
	for name, from := range map[string]int{"of the same node": 0, "of another node": 1} {
		t.Run(name, func(t *testing.T) {
			nodes := newTestCluster(t, calm, "a", "b").startAll()
			slow, l := nodes[0].loops[1], nodes[from].loops[0]
			slow.want(t, Channel, "c", 1)
			goOn := make(chan struct{})
			release := sync.OnceFunc(func() { close(goOn) })
			defer release()
			slow.do(t, func(done func()) { done(); <-goOn })
			var answered atomic.Bool
			it, count := &Item{Kind: Channel, Name: []byte("c"), Body: make([]byte, 2*lead)}, 1
			l.do(t, func(done func()) {
				l.n.Publish(it)
				l.Owe(answer(func() { answered.Store(true) }), 0, nil)
				done()
			})
			for ; l.n.Ready(); count++ {
				if l.n.Publish(it); count*len(it.Body) > 2*highWater {
					t.Fatal("the node stays ready")
				}
			}
			if l.take(t); answered.Load() {
				t.Error("the publisher has its reply")
			}
			arrived := l.n.Sent()
			release()
			eventually(t, "all to go on", func() bool { return answered.Load() && l.n.Ready() && arrived() })
			if got := len(messagesOf(slow.take(t))); got != count {
				t.Errorf("%d of %d messages", got, count)
			}
		})
	}
}

// slowConsumer accepts one event per flush, and needs two batches for each flush.
type picky struct {
	has   *Item
	tired bool
	given []Kind
}

func (p *picky) Hear(it *Item, _ *int) bool {
	if p.has != nil {
		return false
	}
	p.has = new(*it)
	return true
}

func (p *picky) Flush(budget *int) bool {
	if p.tired = !p.tired; p.tired {
		*budget = 0
		return false
	}
	if p.has != nil {
		p.given, p.has = append(p.given, p.has.Kind), nil
	}
	return true
}

// TestConsumers checks that each consumer gets its kinds, plus StreamLost and StreamRestored, once and in order.
func TestAudiences(t *testing.T) {
	n := newTestCluster(t, calm, "a").startAll()[0]
	l := n.loops[0]
	var first, second picky
	l.do(t, func(done func()) {
		l.SetAudience(&first, Channel, Tracked)
		l.SetAudience(&second, Shard)
		l.Want(Tracked, "", 1)
		for _, kind := range []Kind{Channel, Channel, Lost, Shard, Back, Tracked} {
			n.Send("a", &Item{Kind: kind})
		}
		l.InTurn(done)
	})
	if !slices.Equal(first.given, []Kind{Channel, Channel, Lost, Back, Tracked}) || !slices.Equal(second.given, []Kind{Lost, Shard, Back}) {
		t.Errorf("they have got %d and %d", first.given, second.given)
	}
}

// TestRunInSteps checks that a long task is spread over batches, and finishes without outside wake-ups.
func TestInSteps(t *testing.T) {
	l := newTestCluster(t, calm, "a").startAll()[0].loops[0]
	steps, atOnce := 0, 0
	l.do(t, func(done func()) {
		l.InSteps(func() bool {
			if steps++; steps == 10*StepsAtOnce {
				done()
			}
			return steps < 10*StepsAtOnce
		})
		atOnce = steps
	})
	if atOnce != StepsAtOnce {
		t.Errorf("%d steps at once", atOnce)
	}
}

// TestLimits checks the error for each limit, and that an already subscribed name is always admitted.
func TestLimits(t *testing.T) {
	opt, stop := options("a", calm, func() *ring.Map { return mapOf("a") })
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
	for i := range MaxAlike {
		n.want(Pattern, fmt.Sprintf("*%d*", i), 1)
	}
	admit(Pattern, "*more*", ErrAlike)
	admit(Pattern, "more*", nil)
	for i := range MaxPatternBytes / MaxPattern {
		n.want(Change, fmt.Sprintf("%-*d", MaxPattern, i), 1)
	}
	admit(Change, "more*", ErrPatternBytes)
	n.wishes.names[Pattern].Store(MaxPatterns)
	admit(Pattern, "more*", ErrPatterns)
	admit(Pattern, "*7*", nil)
	n.wishes.names[Channel].Store(MaxChannels)
	admit(Channel, "more", ErrChannels)
	n.wishes.bytes.Store(MaxNameBytes)
	admit(Shard, "more", ErrNameBytes)
}
