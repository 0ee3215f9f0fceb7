package ledger

import (
	"testing"
	"time"
)

const mb = 1 << 20

// fixture is a full node of 512 MB in virtual time. It has 76 MB of spare memory, of which one request may take
// 70 MB, a hard mark of 38 MB, a limit of 57 MB, and a soft mark of about 13 MB. It evicts no keys unless a test says
// so.
type fixture struct {
	*Ledger
	t      *testing.T
	now    time.Duration
	state  Sample
	loops  [2]Loop
	next   int
	wakes  int
	heap   Heap
	evicts int64  // the most bytes of keys that the ledger has asked to evict
	finish func() // ends the running collection; nil if there is none
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, now: time.Hour, state: Sample{Memory: 512 * mb, MaxMemory: 368 * mb, Keys: 368 * mb, Hold: 5 * time.Second}}
	f.Ledger = New(Options{
		Now: func() time.Duration { return f.now }, Sample: func() Sample { return f.state },
		Wake: func() { f.wakes++ }, Collect: func(done func()) { f.finish = done },
		Heap: func() Heap { return f.heap }, Evict: func(n int64) bool { f.evicts = max(f.evicts, n); return true },
	})
	for i := range f.loops {
		f.AddLoop(&f.loops[i])
	}
	f.pass(0)
	return f
}

// pass advances the time, and runs a batch on each loop.
func (f *fixture) pass(d time.Duration) {
	for i := range f.loops {
		f.loops[i].EndBatch()
	}
	f.now += max(d, SampleInterval)
	for i := range f.loops {
		f.loops[i].BeginBatch(f.now)
	}
}

func (f *fixture) endCollection() {
	if done := f.finish; done != nil {
		f.finish = nil
		done()
	}
}

type client struct {
	*Holder
	woken bool
}

func (f *fixture) client() *client {
	c := new(client)
	f.next++
	c.Holder = f.loops[f.next%len(f.loops)].NewHolder(func() { c.woken = true })
	return c
}

// holding returns a client with unread replies that it did not ask for.
func (f *fixture) holding(n int, slow bool) *client {
	var u Usage
	if slow {
		u.SlowSince = f.now
	}
	return f.client().fill(u, n)
}

// fill adds replies to u in small steps, up to n bytes.
func (c *client) fill(u Usage, n int) *client {
	for u.Size < n {
		u.Size = min(u.Size+mb, n)
		u.Replies = u.Size
		c.Set(u)
	}
	return c
}

// admitted returns a client that has acquired and filled n bytes.
func (f *fixture) admitted(n int) *client {
	f.t.Helper()
	c := f.client()
	if !c.Acquire(n, 0) {
		f.t.Fatalf("%d bytes were not granted: %+v", n, f.Stats())
	}
	c.Set(Usage{Requests: n, Size: n})
	return c
}

func (f *fixture) queued(n int) *client {
	f.t.Helper()
	c := f.client()
	if c.Acquire(n, 0) {
		f.t.Fatalf("%d bytes were granted: %+v", n, f.Stats())
	}
	return c
}

func TestClientsWaitInArrivalOrder(t *testing.T) {
	f := newFixture(t)
	f.admitted(12 * mb)
	overdrawn := f.admitted(mb)
	first, second := f.queued(mb), f.queued(mb)
	if !f.loops[0].Tight() || f.loops[0].Paused() || f.loops[0].Share() != Unit {
		t.Errorf("%+v", f.loops[0])
	}
	if overdrawn.Release(); !first.woken || second.woken || !first.Acquire(mb, 0) || second.Acquire(mb, 0) {
		t.Fatal("the overdraft has not passed to the first in the queue")
	}
	if f.pass(turn); !second.woken {
		t.Error("a slow client keeps the overdraft")
	}
}

func TestOverdraftsEndBelowTheHardMark(t *testing.T) {
	f := newFixture(t)
	for range 100 {
		if c := f.client(); c.Acquire(mb, 0) {
			c.Set(Usage{Replies: mb, Size: mb, SlowSince: f.now})
		} else {
			c.Cancel()
		}
		f.pass(turn)
	}
	if s := f.Stats(); s.Bytes[Replies] <= s.Soft || s.Bytes[Replies] >= s.Hard || s.Evictions > 0 {
		t.Errorf("%+v", s)
	}
}

func TestLargeRequestTakesAllSpareMemory(t *testing.T) {
	f := newFixture(t)
	large := f.admitted(70 * mb)
	large.Set(Usage{Requests: 70 * mb, Size: 70 * mb, SlowSince: f.now})
	if f.pass(2 * time.Second); large.Evicted() || f.loops[0].Paused() {
		t.Fatal("the request was admitted, but counts as an excess")
	}
	f.admitted(mb).Release()
	if tooLarge := f.queued(71 * mb); !tooLarge.Evicted() {
		t.Error("a request waits that can never fit")
	}
	next := f.queued(70 * mb)
	if large.Release(); next.woken || f.finish == nil {
		t.Fatal("the next request does not wait for the garbage of the first")
	}
	if f.endCollection(); !next.woken || !next.Acquire(70*mb, 0) {
		t.Error("the next request still waits")
	}
}

// TestSteadyTrafficStarvesNoLargeClaim has clients that ask again as soon as they have freed their memory.
func TestSteadyTrafficStarvesNoLargeClaim(t *testing.T) {
	f := newFixture(t)
	var running, waiting []*client
	ask := func(c *client) {
		if c.Acquire(mb, 0) {
			c.Set(Usage{Replies: mb, Size: mb})
			running = append(running, c)
		} else {
			waiting = append(waiting, c)
		}
	}
	step := func(d time.Duration) {
		f.pass(d)
		f.endCollection()
		asking := waiting
		waiting = nil
		for _, c := range asking {
			ask(c)
		}
	}
	for range 60 {
		ask(f.client())
		step(turn)
	}
	large := f.queued(69 * mb)
	for range 100 {
		oldest := running[0]
		running = running[1:]
		oldest.Set(Usage{})
		ask(oldest)
		if step(0); large.woken {
			return
		}
	}
	t.Errorf("the claim still waits: %+v", f.Stats())
}

// TestLargeClaimDelaysOthersBriefly has memory in its way that does not drain.
func TestLargeClaimDelaysOthersBriefly(t *testing.T) {
	f := newFixture(t)
	f.holding(15*mb, false)
	large, small := f.queued(70*mb), f.queued(mb)
	if f.pass(time.Second); !small.woken || large.woken {
		t.Errorf("%+v", f.Stats())
	}
}

func TestPipelineLeavesOthersTheirShare(t *testing.T) {
	f := newFixture(t)
	c := f.client()
	for held := 0; c.Acquire(mb, Unread|Growing); {
		held += mb
		c.Set(Usage{Replies: held, Size: held, SlowSince: f.now})
		if !f.loops[0].Tight() {
			continue
		}
		other := f.admitted(4 * mb)
		other.Release()
		f.pass(turn)
		f.endCollection()
	}
	if got := f.Stats(); !c.Evicted() || got.Bytes[Replies] < 64*mb {
		t.Errorf("%+v", got)
	}
}

// TestDeadlockedRequestGivesWay has two requests that hold nearly all memory, and both need more.
func TestDeadlockedRequestGivesWay(t *testing.T) {
	f := newFixture(t)
	older, younger := f.admitted(2*mb), f.admitted(4*mb)
	if !older.Acquire(62*mb, Growing) {
		t.Fatalf("%+v", f.Stats())
	}
	older.Set(Usage{Requests: 64 * mb, Size: 64 * mb})
	f.loops[0].Add(Forwarding, mb/2)
	if f.pass(0); younger.Acquire(12*mb, Growing) || older.Acquire(4*mb-mb/4, Growing) {
		t.Fatalf("%+v", f.Stats())
	}
	if f.pass(time.Second); !older.Evicted() || younger.Evicted() {
		t.Errorf("%+v", f.Stats())
	}
}

func TestStalledProtectedClientHoldsNobodyUp(t *testing.T) {
	f := newFixture(t)
	stalled := f.client().fill(Usage{SlowSince: f.now, Protected: true}, 20*mb)
	fits, tooLarge := f.queued(45*mb), f.queued(60*mb)
	if f.pass(time.Second); !fits.Acquire(45*mb, 0) {
		t.Fatalf("a request that fits still waits: %+v", f.Stats())
	}
	fits.Release()
	if f.pass(f.state.Hold); !tooLarge.Evicted() || stalled.Evicted() {
		t.Errorf("%+v", f.Stats())
	}
}

func TestAdmittedRequestOutlastsFallingMarks(t *testing.T) {
	f := newFixture(t)
	c := f.admitted(12 * mb)
	f.loops[0].Add(Forwarding, 25*mb)
	f.state.Keys += 40 * mb
	if f.pass(0); c.Evicted() || !f.Stats().Paused {
		t.Errorf("%+v", f.Stats())
	}
	f.state.MaxMemory = f.state.Keys
	if f.pass(0); !c.Evicted() {
		t.Errorf("the request stays, although the keys need its memory: %+v", f.Stats())
	}
}

func TestLargeReplyTakesAllSpareMemory(t *testing.T) {
	f := newFixture(t)
	c := f.client()
	c.Set(Usage{Replies: 70 * mb, Size: 70 * mb, SlowSince: f.now})
	if f.pass(2 * time.Second); c.Evicted() || f.loops[0].Paused() {
		t.Error("the reply fits, but counts as an excess")
	}
}

func TestStarvedClaimEvictsTheLargest(t *testing.T) {
	f := newFixture(t)
	large, small := f.holding(30*mb, true), f.holding(mb, true)
	waiting := f.queued(mb)
	if f.pass(f.state.Hold - time.Second); large.Evicted() {
		t.Fatal("a client is evicted before --hold")
	}
	if f.pass(time.Second); !large.Evicted() || small.Evicted() || waiting.Evicted() {
		t.Fatal("the wrong client is evicted")
	}
	if large.Release(); !waiting.Acquire(mb, 0) {
		t.Error("the claim still waits")
	}
}

// TestNobodyIsEvictedForParkedRequests has the memory held by requests that wait for the node, as in CLIENT PAUSE.
func TestNobodyIsEvictedForParkedRequests(t *testing.T) {
	f := newFixture(t)
	parked := f.holding(25*mb, false)
	small, large := f.queued(2*mb), f.queued(60*mb)
	for range 10 {
		if f.pass(f.state.Hold); f.Stats().Evictions > 0 || small.woken || large.woken {
			t.Fatalf("%+v", f.Stats())
		}
	}
	if parked.Release(); !small.woken {
		t.Error("the claim still waits")
	}
}

// TestLargeRequestLeavesOthersTheirTurns has a client announce a large argument, and send nothing.
func TestLargeRequestLeavesOthersTheirTurns(t *testing.T) {
	f := newFixture(t)
	silent := f.client()
	silent.Acquire(50*mb, 0)
	silent.Set(Usage{Promised: 50 * mb, Size: 50 * mb, SlowSince: f.now})
	if c := f.admitted(mb); !c.Acquire(mb, Growing) {
		t.Error("a request cannot grow")
	}
}

func TestLongCommandLeavesOthersTheirTurns(t *testing.T) {
	f := newFixture(t)
	f.state.Work = 50 * mb
	f.pass(0)
	f.admitted(mb)
}

func TestSharedBufferCountsOnce(t *testing.T) {
	f, b := newFixture(t), make([]byte, Unit)
	first, second := f.Share(b), f.Share(b)
	f.state.Messages = Unit
	f.pass(0)
	if first(); f.used() != Unit {
		t.Errorf("%d bytes are charged", f.used())
	}
	f.state.Messages = 0
	f.pass(0)
	if second(); f.used() != 0 {
		t.Errorf("%d bytes stay charged", f.used())
	}
}

// TestSendingClientIsNoHog has clients that are in the middle of a request when a claim has starved.
func TestSendingClientIsNoHog(t *testing.T) {
	f := newFixture(t)
	f.holding(10*mb, false)
	f.holding(mb, true)
	parked := f.holding(15*mb, false)
	f.queued(2 * mb)
	f.queued(50 * mb)
	f.pass(f.state.Hold)
	parked.fill(Usage{Size: 15 * mb, SlowSince: f.now}, 16*mb)
	if f.pass(time.Second); f.Stats().Evictions > 0 {
		t.Errorf("%+v", f.Stats())
	}
}

func TestHardMarkPausesAndEvictsTheSlow(t *testing.T) {
	f := newFixture(t)
	fast, slow, slowSmall := f.holding(25*mb, false), f.holding(15*mb, true), f.holding(mb, true)
	if f.pass(0); !f.loops[0].Paused() || !f.Short() || slow.Evicted() {
		t.Fatal("the node does not pause first")
	}
	if f.pass(time.Second); !slow.Evicted() || fast.Evicted() || slowSmall.Evicted() {
		t.Fatal("the wrong clients are evicted")
	}
	slow.Release()
	if f.pass(0); f.loops[0].Paused() || f.wakes == 0 {
		t.Error("the pause has not ended")
	}
}

func TestLimitEvictsTheLargestAtOnce(t *testing.T) {
	f := newFixture(t)
	protected := f.client().fill(Usage{Protected: true}, 30*mb)
	small, large := f.holding(10*mb, false), f.holding(20*mb, false)
	if !large.Evicted() || small.Evicted() || protected.Evicted() {
		t.Fatal("the wrong clients are evicted")
	}
	large.Release()
	small.Release()
	if protected.fill(Usage{Size: 30 * mb, Protected: true}, 60*mb); !protected.Evicted() {
		t.Error("CLIENT NO-EVICT may get the node killed")
	}
}

func TestMaxMemoryClients(t *testing.T) {
	f := newFixture(t)
	f.state.MaxClients = 4 * mb
	f.pass(0)
	protected := f.client()
	protected.Set(Usage{Replies: 3 * mb, Size: 3 * mb, Protected: true})
	small := f.holding(mb/2, false)
	if large := f.holding(mb, false); !large.Evicted() || small.Evicted() || protected.Evicted() {
		t.Error("the wrong clients are evicted")
	}
}

// TestReplicationEvictsNobody has a replica's backlog fill the ledger. Clients pause for it, but not for ever.
func TestReplicationEvictsNobody(t *testing.T) {
	f := newFixture(t)
	c := f.holding(mb, true)
	f.state.Replication = 60 * mb
	if f.pass(2 * time.Second); !f.loops[0].Paused() || c.Evicted() || f.MayKeep(60*mb) || !f.MayKeep(mb) {
		t.Errorf("%+v", f.Stats())
	}
	if f.pass(f.state.Hold); f.loops[0].Paused() {
		t.Error("the pause does not end")
	}
}

func TestOverfullKeysPauseRepair(t *testing.T) {
	f := newFixture(t)
	for keys, want := range map[int64]bool{416 * mb: false, 440 * mb: true} {
		f.state.Keys = keys
		if f.pass(0); f.Short() != want {
			t.Errorf("with keys of %d bytes, short is %t", keys, !want)
		}
	}
}

func TestStalledClientStaysUntilOthersWait(t *testing.T) {
	f := newFixture(t)
	c := f.holding(30*mb, true)
	if c.Stalled(time.Minute); c.Evicted() {
		t.Fatal("it harms nobody yet")
	}
	f.queued(mb)
	if c.Stalled(f.state.Hold / 2); c.Evicted() {
		t.Fatal("it is evicted before --hold")
	}
	if c.Stalled(f.state.Hold); !c.Evicted() {
		t.Error("it stays")
	}
}

func TestWaitingClientThatHasDrainedIsNotStuck(t *testing.T) {
	f := newFixture(t)
	drains, waits := f.holding(30*mb, false), f.holding(20*mb, false)
	f.pass(0)
	if drains.Acquire(30*mb, Growing) || waits.Acquire(30*mb, Growing) {
		t.Fatalf("both fit: %+v", f.Stats())
	}
	drains.Set(Usage{})
	for range 3 {
		f.pass(turn)
		f.endCollection()
	}
	if !drains.Acquire(30*mb, Growing) {
		t.Errorf("the memory that it has released is still in its way: %+v", f.Stats())
	}
}
