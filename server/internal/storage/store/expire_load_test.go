package store

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// expireLoad drives expiry as a server would: one slice every 100 ms, and more while work remains.
type expireLoad struct {
	ks      *Keyspace
	rnd     *rand.Rand
	slots   int // number of slots used
	forever int // keys out of ten that have no expiry
	looks   int // limit on items scanned per expired key

	made, expired int
	byMs          []int         // keys that expire, by ms from the beginning
	all           time.Duration // CPU time of slices
	longest       longestDurations
	slices        int
}

const (
	loadMinute = 60_000 // ms
	loadTick   = 100    // ms
	loadSlices = 10     // maximum per tick
	loadBudget = time.Millisecond
)

func (l *expireLoad) set(at int64) {
	slot := uint16(l.rnd.IntN(l.slots) * (Slots / l.slots))
	r := l.ks.Ref(slot, 0, strconv.AppendInt(nil, int64(l.made), 36))
	l.made++
	if l.rnd.IntN(10) < l.forever {
		at = 0
	} else {
		l.byMs[at-now]++
	}
	l.ks.Set(r, Item{sh: l.ks.shardOf(slot)}, []byte("value"), at, now)
}

func (l *expireLoad) tick(ms int64) {
	for range loadSlices {
		begin := cpuTime()
		n, more := l.ks.ExpireSlice(now+ms, loadBudget, nil)
		took := cpuTime() - begin
		l.longest.add(took)
		l.all += took
		l.slices++
		l.expired += n
		if !more {
			return
		}
	}
}

// TestExpiredKeysAreRemovedPromptly checks that few expired keys linger, and that the scan cost is bounded, for various
// slot sizes.
func TestExpiredKeysAreRemovedPromptly(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	testenv.SkipUnderRace(t, "one goroutine does it all")
	keys := testenv.Iterations(200_000, 25_000)
	for _, l := range []*expireLoad{
		{slots: Slots, looks: 20},
		{slots: Slots, forever: 8, looks: 40},
		{slots: 100, looks: 90},
		{slots: 2, looks: 90},
		{slots: 2, forever: 8, looks: 2000}, // each of the last keys costs a pass over all persistent keys
	} {
		t.Run(fmt.Sprintf("%d slots, %d0%% forever", l.slots, l.forever), func(t *testing.T) {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			l.ks, l.rnd, l.byMs = newKeyspace(Options{Hash: goodHash}), rand.New(rand.NewPCG(1, 2)), make([]int, 2*loadMinute+2)
			defer l.ks.Close()
			for range keys {
				l.set(now + 1 + l.rnd.Int64N(loadMinute))
			}
			past, worst := 0, 0.0
			for ms := int64(0); ms <= 2*loadMinute; ms++ {
				if ms > 0 {
					past += l.byMs[ms-1]
				}
				if ms%loadTick == 0 {
					if ms < loadMinute { // new keys keep the size steady for a minute
						for range keys / (loadMinute / loadTick) {
							l.set(now + ms + 1 + l.rnd.Int64N(loadMinute))
						}
					}
					l.tick(ms)
				}
				if ms%1000 == 999 {
					present, stale := int(l.ks.Keys()), past-l.expired
					if present > keys/20 {
						worst = max(worst, float64(stale)/float64(present))
					}
					if stale*20 > present && stale > 50 {
						t.Fatalf("after %d ms %d of %d keys have expired and are still there", ms, stale, present)
					}
				}
			}
			t.Logf("at most %.2f%% of keys expired and present; %.1f items scanned for each of %d that expired, %d slices of at most %v, %v in all",
				worst*100, float64(l.ks.expirer.scanned)/float64(l.expired), l.expired, l.slices, l.longest.worst(), l.all)
			l.tick(4 * loadMinute)
			if n := l.ks.VolatileLen(0); n != 0 {
				t.Errorf("%d keys never expire", n)
			}
			if looks := l.ks.expirer.scanned / l.expired; looks > l.looks {
				t.Errorf("%d items scanned for each key that expired", looks)
			}
			if worst := l.longest.worst(); worst > loadBudget+holdBound() {
				t.Errorf("slices of %v took %v", loadBudget, worst)
			}
		})
	}
}

// TestOneKeyAmongMany checks that one volatile key among 100,000 is removed promptly, in a single pass.
func TestOneKeyAmongMany(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	const keys = 100_000
	l := &expireLoad{ks: newKeyspace(Options{Hash: goodHash}), slots: 1}
	defer l.ks.Close()
	for i := range keys {
		l.ks.Set(l.ks.Ref(0, 0, strconv.AppendInt(nil, int64(i), 10)), Item{}, []byte("value"), 0, now)
	}
	for round := range int64(3) {
		at := now + 10_000*round + 1000
		l.ks.Set(l.ks.Ref(0, 0, []byte("one")), Item{sh: l.ks.shardOf(0)}, []byte("value"), at, now)
		before, ms := l.ks.expirer.scanned, at-now-900
		for ; l.ks.VolatileLen(0) > 0; ms += loadTick {
			if ms > at-now+2000 {
				t.Fatal("the key is there two seconds after its end")
			}
			l.tick(ms)
			if now+ms <= at && l.ks.expirer.scanned != before {
				t.Fatalf("%d items scanned before anything expired", l.ks.expirer.scanned-before)
			}
		}
		if looked := l.ks.expirer.scanned - before; looked > keys+1 {
			t.Errorf("%d items scanned for one key", looked)
		}
	}
}

// TestPassEndsWithTheLastExpiry checks that deleting the last volatile key ends a pass, so that a new volatile key does
// not resume it early.
func TestPassEndsWithTheLastExpiry(t *testing.T) {
	const keys = 10_000
	ks := newKeyspace(Options{Hash: goodHash})
	defer ks.Close()
	for i := range keys {
		ks.Set(ks.Ref(0, 0, strconv.AppendInt(nil, int64(i), 10)), Item{}, []byte("value"), 0, now)
	}
	one := ks.Ref(0, 0, []byte("one"))
	for round := range int64(3) {
		at := now + 10_000*round + 1000
		ks.Set(one, Item{sh: ks.shardOf(0)}, []byte("value"), at, now)
		before := ks.expirer.scanned
		if ks.ExpireSlice(at, 0, nil); ks.expirer.scanned != before {
			t.Fatalf("%d items scanned before anything expired", ks.expirer.scanned-before)
		}
		for n := 0; ks.VolatileLen(0) > 0; n++ {
			if n > keys {
				t.Fatal("the key stays")
			}
			ks.ExpireSlice(at+minExpiryLag+1, 0, nil) // a zero budget runs one step
		}
	}
}

// TestNoExpiryIsForgotten checks that all keys eventually expire, although expiries change at random during passes.
func TestNoExpiryIsForgotten(t *testing.T) {
	rounds := testenv.Iterations(2000, 200)
	seed := testenv.Seed(t)
	rnd := rand.New(rand.NewPCG(seed, 3))
	ks := newKeyspace(Options{Hash: goodHash})
	defer ks.Close()
	at := int64(now)
	for round := range rounds {
		slots := []uint16{5, 69, 6}[:1+rnd.IntN(3)]
		many := 1 << rnd.IntN(10)
		spans := []int64{3, 300, 100_000, 1 << 32}[:1+rnd.IntN(4)]
		for range 3 * many {
			slot, db := slots[rnd.IntN(len(slots))], rnd.IntN(2)
			r := ks.Ref(slot, db, strconv.AppendInt(nil, int64(rnd.IntN(many)), 10))
			ks.LockSlot(slot)
			it := ks.Lookup(r, at, 0)
			expiry := at + 1 + rnd.Int64N(spans[rnd.IntN(len(spans))])
			switch n := rnd.IntN(20); {
			case n < 8:
				ks.Set(r, it, []byte("value"), expiry, at)
			case n < 10 && it.Exists():
				ks.SetExpire(r, it, expiry)
			case n < 11 && it.Exists():
				ks.SetExpire(r, it, 0)
			case n < 12 && it.Exists():
				ks.Delete(r, it)
			case n == 13 && rnd.IntN(min(many, 30)) == 0:
				ks.SwapSlot(slot, 0, 1)
			case n == 14 && rnd.IntN(many) == 0:
				ks.FlushSlotDB(slot, db)
			}
			ks.UnlockSlot(slot)
			if rnd.IntN(8) == 0 {
				at += rnd.Int64N(50)
			}
			if rnd.IntN(3) == 0 {
				ks.ExpireSlice(at, 0, nil) // a single step
			}
		}
		if round%100 == 0 {
			if err := ks.audit(); err != nil {
				t.Fatalf("round %d: %v", round, err)
			}
		}
		at += 1 << 33
		for more := true; more; {
			_, more = ks.ExpireSlice(at, time.Hour, nil)
		}
		if n := ks.VolatileLen(0) + ks.VolatileLen(1); n != 0 {
			t.Fatalf("round %d: %d keys have expired and are still there", round, n)
		}
	}
}

// TestSwapDuringPass checks that keys still expire if their database is swapped during a pass.
func TestSwapDuringPass(t *testing.T) {
	ks := newKeyspace(Options{Hash: goodHash})
	defer ks.Close()
	const keys = 1000
	for i := range keys {
		ks.Set(ks.Ref(5, 3, strconv.AppendInt(nil, int64(i), 10)), Item{}, []byte("value"), now+int64(i%2)*1000, now)
	}
	if n, more := ks.ExpireSlice(now+1, 0, nil); n == 0 || n > keys/4 || !more {
		t.Fatalf("%d keys expired in a single step, more to do: %v", n, more)
	}
	ks.SwapSlot(5, 3, 1)
	for _, at := range []int64{now + 1, now + 1001} {
		for more := true; more; {
			_, more = ks.ExpireSlice(at, time.Hour, nil)
		}
		if n, want := ks.VolatileLen(1), (now+1001-at)/1000*keys/2; n != want {
			t.Errorf("%d keys are left, should be %d", n, want)
		}
	}
}
