package ledger

import (
	"testing"
	"time"
)

func newEvictingFixture(t *testing.T) *fixture {
	t.Helper()
	f := newFixture(t)
	f.state.Evicts = true
	f.pass(0)
	return f
}

// evictKeys does what the ledger has asked for.
func (f *fixture) evictKeys() {
	f.t.Helper()
	if f.evicts == 0 {
		f.t.Fatalf("no key is evicted: %+v", f.Stats())
	}
	f.state.Keys, f.evicts = f.state.Keys-f.evicts, 0
	f.pass(0)
	f.endCollection()
}

func TestLargeRequestEvictsKeys(t *testing.T) {
	f := newEvictingFixture(t)
	if f.admitted(70 * mb).Release(); f.evicts != 0 {
		t.Fatal("keys are evicted for a request that fits")
	}
	f.pass(0)
	f.endCollection()
	c := f.queued(120 * mb)
	if c.Evicted() || f.evicts > 60*mb {
		t.Fatalf("%d bytes of keys are evicted: %+v", f.evicts, f.Stats())
	}
	if f.evictKeys(); !c.woken || !c.Acquire(120*mb, 0) {
		t.Fatal("the request still waits")
	}
	f.state.Keys += 20 * mb // other clients write
	f.pass(0)
	if f.evictKeys(); f.committed() > f.Stats().Spare || c.Evicted() {
		t.Fatalf("the keys take what was promised: %+v", f.Stats())
	}
	f.state.Keys += 110 * mb
	c.Set(Usage{Requests: 110 * mb, Staged: 110 * mb, Promised: 10 * mb, Size: 110 * mb})
	if f.pass(0); c.Evicted() || f.evicts != 0 {
		t.Error("a staged value is counted twice")
	}
}

// TestKeysGoBeforeAdmittedRequest has a reply whose buffer is larger than the request has claimed.
func TestKeysGoBeforeAdmittedRequest(t *testing.T) {
	f := newEvictingFixture(t)
	c := f.admitted(70 * mb)
	c.Set(Usage{Requests: 35 * mb, Replies: 44 * mb, Size: 79 * mb})
	if f.pass(0); c.Evicted() || f.evicts == 0 {
		t.Errorf("%+v", f.Stats())
	}
}

func TestNoKeyIsEvictedInVain(t *testing.T) {
	for name, test := range map[string]struct {
		evicts bool
		bytes  int
		need   Need
	}{
		"noeviction":                 {false, 80 * mb, 0},
		"more than half of the keys": {true, 240 * mb, 0},
		"unread replies":             {true, 80 * mb, Unread},
	} {
		f := newFixture(t)
		f.state.Evicts = test.evicts
		f.pass(0)
		if c := f.client(); c.Acquire(test.bytes, test.need) || !c.Evicted() || f.evicts != 0 {
			t.Errorf("%s: %d bytes of keys are evicted: %+v", name, f.evicts, f.Stats())
		}
		if test.need == 0 && (f.loops[0].Check(test.bytes) != DoesNotFit || f.evicts != 0) {
			t.Errorf("%s: a forwarded request is not refused", name)
		}
	}
}

func TestOrdinaryTrafficEvictsNoKeys(t *testing.T) {
	f := newEvictingFixture(t)
	for range 100 {
		f.client().Set(Usage{Expected: 8 * mb})
	}
	f.state.Replication = 80 * mb
	if f.pass(0); f.evicts != 0 || f.Lags() {
		t.Errorf("%d bytes of keys are evicted: %+v", f.evicts, f.Stats())
	}
}

func TestKeysAtRestLeaveMoreMemory(t *testing.T) {
	f := newFixture(t)
	f.state.AtRest = true
	hard := f.Stats().Hard
	if f.pass(0); f.Stats().Hard != hard {
		t.Fatalf("ordinary requests get more memory: %+v", f.Stats())
	}
	f.admitted(80 * mb).Release()
}

func TestHeapWasteTakesSpareMemory(t *testing.T) {
	f := newFixture(t)
	spare := f.Stats().Spare
	f.state.HeapWaste = 20 * mb
	if f.pass(0); f.Stats().Spare != spare-20*mb {
		t.Fatalf("%+v", f.Stats())
	}
	f.state.HeapWaste = 100 * mb
	if f.pass(0); f.Short() || f.evicts != 0 {
		t.Fatalf("repair waits for an eviction that never comes: %+v", f.Stats())
	}
}

func TestForwardedRequestEvictsKeys(t *testing.T) {
	f := newEvictingFixture(t)
	if got := f.loops[0].Check(120 * mb); got != FitsLater {
		t.Fatal(got)
	}
	if f.evictKeys(); f.loops[0].Check(120*mb) != Fits {
		t.Errorf("%+v", f.Stats())
	}
}

// TestForwardedRequestsCross has a request wait for the node whose own request is arriving.
func TestForwardedRequestsCross(t *testing.T) {
	f := newEvictingFixture(t)
	f.loops[0].Add(Forwarded, 30*mb)
	if got := f.loops[0].Check(30 * mb); got != Fits || f.evicts != 0 {
		t.Fatal(got)
	}
	f.loops[0].Check(60 * mb)
	if f.evictKeys(); f.loops[0].Check(60*mb) != Fits {
		t.Errorf("%+v", f.Stats())
	}
}

// TestLoopsDoNotClaimTheSameMemory has neither loop charge its request before the other asks.
func TestLoopsDoNotClaimTheSameMemory(t *testing.T) {
	for _, overdue := range []bool{false, true} {
		f := newFixture(t)
		var first, second Charge
		if a, b := f.loops[0].Claim(&first, 50*mb, overdue), f.loops[1].Claim(&second, 50*mb, overdue); a != Fits || b != FitsLater {
			t.Errorf("the verdicts are %v and %v", a, b)
		}
		f.loops[0].Set(&first, Promised, 0)
		if f.pass(0); f.committed() != 0 {
			t.Errorf("%+v", f.Stats())
		}
	}
}

func TestIncompleteWritesCountTowardWhatStays(t *testing.T) {
	f := newEvictingFixture(t)
	f.state.Arriving, f.state.Incomplete = 390*mb, 130*mb
	for f.pass(0); f.Lags(); {
		f.evictKeys()
	}
	if stays := f.state.Keys + f.state.Incomplete; stays < f.state.MaxMemory/2 || f.state.Keys >= f.state.MaxMemory/2 {
		t.Errorf("the keys have %d bytes", f.state.Keys)
	}
	if spare := f.Stats().Spare; spare < 2*f.state.Incomplete || spare > 2*f.state.Incomplete+16*mb {
		t.Errorf("%d bytes are spare for two copies of %d", spare, f.state.Incomplete)
	}
	f.state.MaxMemory, f.state.Keys = 0, 400*mb
	if f.pass(0); f.Lags() {
		t.Error("the writes wait for eviction without a limit")
	}
}

func TestArrivingWritesWaitForEviction(t *testing.T) {
	f := newEvictingFixture(t)
	f.state.Arriving = 60 * mb
	if f.pass(0); f.Lags() || f.evicts != 0 {
		t.Fatal("keys are evicted for writes that fit")
	}
	f.state.Arriving = 150 * mb
	if f.pass(0); !f.Lags() || f.Tight() {
		t.Fatalf("%+v", f.Stats())
	}
	if f.evictKeys(); f.Lags() {
		t.Fatal("the writes still wait")
	}
	f.state.Arriving = 1000 * mb
	f.pass(0)
	if f.evictKeys(); f.Lags() || f.state.Keys < f.state.MaxMemory/2 {
		t.Errorf("the keys have %d bytes, and the writes wait: %t", f.state.Keys, f.Lags())
	}
}

// arrived has a write of n bytes arrive, which is promised two copies.
func (f *fixture) arrived(n int) *Loop {
	f.t.Helper()
	c := f.admitted(3 * n)
	c.Set(Usage{Requests: n, Promised: 2 * n, Size: n})
	f.pass(0)
	return c.loop
}

func TestWriteThatFitsRunsAtOnce(t *testing.T) {
	f := newEvictingFixture(t)
	if f.arrived(20*mb).WriteMustWait(20*mb) || f.evicts != 0 {
		t.Errorf("%d bytes of keys are evicted: %+v", f.evicts, f.Stats())
	}
}

func TestWriteWaitsForEviction(t *testing.T) {
	for name, test := range map[string]struct{ bytes, arriving int }{
		"a write of another node has taken its memory": {20 * mb, 60 * mb},
		"its copies are rounded up":                    {23 * mb, 0},
	} {
		f := newEvictingFixture(t)
		lp := f.arrived(test.bytes)
		f.state.Arriving = int64(test.arriving)
		if f.pass(0); !lp.WriteMustWait(test.bytes) || lp.WriteMustWait(mb) {
			t.Fatalf("%s: %+v", name, f.Stats())
		}
		f.evicts -= mb // other clients write meanwhile
		if f.evictKeys(); lp.WriteMustWait(test.bytes) {
			t.Errorf("%s: the write still waits: %+v", name, f.Stats())
		}
	}
}

func TestWriteNeverWaitsInVain(t *testing.T) {
	for name, edit := range map[string]func(*Sample){
		"noeviction":             func(s *Sample) { s.Evicts = false },
		"no maxmemory":           func(s *Sample) { s.MaxMemory = 0 },
		"half of the keys left":  func(s *Sample) { s.Keys = s.MaxMemory / 2 },
		"it would just time out": func(s *Sample) { s.Hold = time.Millisecond },
	} {
		f := newEvictingFixture(t)
		lp := f.arrived(20 * mb)
		f.state.Arriving = 300 * mb
		edit(&f.state)
		if f.pass(0); lp.WriteMustWait(20 * mb) {
			t.Errorf("%s: the write waits: %+v", name, f.Stats())
		}
	}
}

func TestStagedValuesWaitForEviction(t *testing.T) {
	f := newEvictingFixture(t)
	f.state.Keys += 70 * mb
	if f.pass(0); f.Lags() {
		t.Fatal("ordinary replication is slowed down")
	}
	f.state.Staged = 70 * mb
	if f.pass(0); !f.Lags() {
		t.Error("the value does not wait")
	}
}

func TestGrowingKeysStartCollection(t *testing.T) {
	for name, test := range map[string]struct {
		heap     Heap
		cycles   uint64 // per step
		collects bool
	}{
		"garbage":                   {Heap{Resident: 120 * mb}, 0, true},
		"a heap within its share":   {Heap{Resident: 40 * mb}, 0, false},
		"the runtime collects":      {Heap{Resident: 120 * mb}, 1, false},
		"collections take too long": {Heap{Resident: 200 * mb, Scanned: 160 * mb}, 0, false},
	} {
		f := newFixture(t)
		f.heap, f.state.OffHeap = test.heap, 200*mb
		f.heap.Cycles++
		for range 8 {
			f.pass(0)
			f.state.OffHeap += 4 * mb
			f.heap.Cycles += test.cycles
		}
		if (f.finish != nil) != test.collects {
			t.Errorf("%s: a collection runs: %t", name, !test.collects)
		}
	}
}

func TestGarbageInTheWayIsCollectedAtOnce(t *testing.T) {
	f := newFixture(t)
	for range 2 {
		f.holding(45*mb, false).Release()
		f.state.Keys += 35 * mb
		if f.pass(0); f.finish == nil {
			t.Fatalf("%+v", f.Stats())
		}
		f.state.Keys -= 35 * mb
		f.endCollection()
		f.pass(0)
	}
}

// TestAppliedFrameIsCollectedForNext has a replica apply one of two long frames.
func TestAppliedFrameIsCollectedForNext(t *testing.T) {
	f := newFixture(t)
	f.state.Keys, f.state.Incomplete = 250*mb, 100*mb
	if f.pass(0); f.finish != nil {
		t.Fatal("frames that are still arriving count as garbage")
	}
	f.state.Keys, f.state.Incomplete = 300*mb, 50*mb
	if f.pass(0); f.finish == nil {
		t.Errorf("%+v", f.Stats())
	}
}

// TestFrameDoesNotHideGarbage has a frame arrive after a request has ended. It cannot reuse the request's buffers.
func TestFrameDoesNotHideGarbage(t *testing.T) {
	f := newFixture(t)
	var c Charge
	f.loops[0].Set(&c, Forwarding, 30*mb)
	f.pass(0)
	f.loops[0].Set(&c, Forwarding, 0)
	if f.pass(0); f.finish != nil {
		t.Fatal("the garbage is collected before it is in the way")
	}
	f.state.Arriving, f.state.Incomplete = 60*mb, 20*mb
	if f.pass(0); f.loops[1].Check(60*mb) == Fits || f.finish == nil {
		t.Errorf("a request does not wait for a collection: %+v", f.Stats())
	}
}

func TestOverflowingHeapStopsOverdrafts(t *testing.T) {
	f := newFixture(t)
	f.state.OffHeap, f.heap = f.state.Keys, Heap{Resident: 130 * mb, Unused: 8 * mb, Cycles: 1}
	f.holding(14*mb, false)
	if f.pass(0); f.finish != nil {
		t.Fatal("a collection runs that cannot help")
	}
	f.heap.Unused = 60 * mb
	f.pass(0)
	c := f.queued(mb)
	f.heap = Heap{Resident: 70 * mb}
	if f.endCollection(); !c.woken {
		t.Error("the client still waits")
	}
}

func TestLargeRequestWaitsForUnknownGarbage(t *testing.T) {
	f := newFixture(t)
	f.state.OffHeap, f.heap = f.state.Keys, Heap{Resident: 100 * mb}
	f.pass(0)
	c := f.client()
	if c.Acquire(60*mb, 0) || f.finish == nil {
		t.Fatalf("the heap is not collected first: %+v", f.Stats())
	}
	f.endCollection() // what remains is no garbage
	if f.pass(0); !c.Acquire(60*mb, 0) {
		t.Errorf("the request still waits: %+v", f.Stats())
	}
}
