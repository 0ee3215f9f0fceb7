package store_test

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Key counts that fit in the CPU's inner caches, in its outer cache, and only in main memory.
const (
	benchHot   = 1_000
	benchCold  = 100_000
	benchLarge = 2_000_000
)

// engine is a keyspace for n keys, and the names of twice as many.
type engine struct {
	ks    *store.Keyspace
	n     uint64
	names []byte // key i is the keySize bytes from i*keySize
	slots []uint16
	value []byte
	rnd   uint64

	cpu, cpuFrom time.Duration // thread CPU time: total measured, and at the last start
}

func prepare(b *testing.B, n uint64) *engine {
	e := &engine{ks: newEngine(), n: n, slots: make([]uint16, 2*n), value: make([]byte, valueSize), rnd: 88172645463325252}
	b.Cleanup(func() { release(e.ks) })
	for i := range 2 * n {
		e.names, e.slots[i] = appendKey(e.names, i), anySlot(i)
	}
	return e
}

// fill sets the keys 0 to n-1.
func (e *engine) fill() {
	for i := range e.n {
		fillValue(e.value, i, 0)
		put(e.ks, e.slots[i], e.key(i), e.value)
	}
}

func (e *engine) key(i uint64) []byte { return e.names[i*keySize : (i+1)*keySize : (i+1)*keySize] }

// random returns a key number below n, by xorshift (Marsaglia, 2003) and multiply-shift range reduction.
func (e *engine) random() uint64 {
	e.rnd ^= e.rnd << 13
	e.rnd ^= e.rnd >> 7
	e.rnd ^= e.rnd << 17
	return (e.rnd >> 32) * e.n >> 32
}

// start and stop bracket the code whose CPU time is measured.
func (e *engine) start() { e.cpuFrom, _ = threadCPU() }

func (e *engine) stop() {
	now, _ := threadCPU()
	e.cpu += now - e.cpuFrom
}

// benchEngine runs a benchmark on an empty keyspace for each size; -short skips the largest. It also reports the
// thread's CPU time as cpu-ns/op, which is less noisy on a busy machine but excludes GC work on other threads.
func benchEngine(b *testing.B, run func(b *testing.B, e *engine)) {
	for _, n := range []uint64{benchHot, benchCold, benchLarge} {
		b.Run(fmt.Sprintf("keys=%d", n), func(b *testing.B) {
			if n == benchLarge && testing.Short() {
				b.Skip("large")
			}
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			e := prepare(b, n)
			b.ReportAllocs()
			run(b, e)
			e.stop()
			if _, known := threadCPU(); known {
				b.ReportMetric(float64(e.cpu.Nanoseconds())/float64(b.N), "cpu-ns/op")
			}
		})
	}
}

// BenchmarkLookup finds random keys.
func BenchmarkLookup(b *testing.B) {
	benchEngine(b, func(b *testing.B, e *engine) {
		e.fill()
		e.start()
		for b.Loop() {
			i := e.random()
			slot := e.slots[i]
			e.ks.LockSlot(slot)
			if !e.ks.Lookup(e.ks.Ref(slot, 0, e.key(i)), engineNow, store.Touch|store.Count).Exists() {
				b.Fatalf("key %d is not there", i)
			}
			e.ks.UnlockSlot(slot)
		}
	})
}

// BenchmarkLookupFetched looks up random keys that were prefetched in batches of 16.
func BenchmarkLookupFetched(b *testing.B) {
	benchEngine(b, func(b *testing.B, e *engine) {
		e.fill()
		var refs [16]store.Ref
		var ahead store.Lookahead
		next := len(refs)
		e.start()
		for b.Loop() {
			if next == len(refs) {
				for k := range refs {
					i := e.random()
					refs[k] = store.NewRef(e.slots[i], 0, ahead.Add(e.ks, e.slots[i], 0, e.key(i)), e.key(i))
				}
				ahead.Prefetch(e.ks)
				next = 0
			}
			r := refs[next]
			next++
			e.ks.LockSlot(r.Slot)
			if !e.ks.Lookup(r, engineNow, store.Touch|store.Count).Exists() {
				b.Fatalf("key %s is not there", r.Key())
			}
			e.ks.UnlockSlot(r.Slot)
		}
	})
}

// BenchmarkSetOverwrite overwrites random keys with values of the same length.
func BenchmarkSetOverwrite(b *testing.B) {
	benchEngine(b, func(b *testing.B, e *engine) {
		e.fill()
		e.start()
		for b.Loop() {
			i := e.random()
			put(e.ks, e.slots[i], e.key(i), e.value)
		}
		if got := e.ks.Keys(); got != int64(e.n) {
			b.Fatalf("%d keys, want %d", got, e.n)
		}
	})
}

// BenchmarkInsert inserts new keys, including table growth. Replacing a full keyspace is not timed.
func BenchmarkInsert(b *testing.B) {
	benchEngine(b, func(b *testing.B, e *engine) {
		next := uint64(0)
		e.start()
		for b.Loop() {
			if next == e.n {
				b.StopTimer()
				e.stop()
				release(e.ks)
				e.ks, next = newEngine(), 0
				e.start()
				b.StartTimer()
			}
			put(e.ks, e.slots[next], e.key(next), e.value)
			next++
		}
		if got := e.ks.Keys(); got != int64(next) {
			b.Fatalf("%d keys, want %d", got, next)
		}
	})
}

// BenchmarkDeleteInsert deletes a random key and inserts one in another slot, so the size stays constant.
func BenchmarkDeleteInsert(b *testing.B) {
	benchEngine(b, func(b *testing.B, e *engine) {
		e.fill()
		second := make([]bool, e.n) // key n+i exists instead of key i
		e.start()
		for b.Loop() {
			i := e.random()
			gone, made := i, i+e.n
			if second[i] {
				gone, made = made, gone
			}
			second[i] = !second[i]
			slot := e.slots[gone]
			e.ks.LockSlot(slot)
			r := e.ks.Ref(slot, 0, e.key(gone))
			it := e.ks.Lookup(r, engineNow, 0)
			if !it.Exists() {
				b.Fatalf("key %d is not there", gone)
			}
			e.ks.Delete(r, it)
			e.ks.UnlockSlot(slot)
			put(e.ks, e.slots[made], e.key(made), e.value)
		}
		if got := e.ks.Keys(); got != int64(e.n) {
			b.Fatalf("%d keys, want %d", got, e.n)
		}
	})
}

// walkStep is the number of items per latch hold.
const walkStep = 64

// BenchmarkWalk walks the keyspace slot by slot. An op is one latch hold, so compare ns/key.
func BenchmarkWalk(b *testing.B) {
	benchEngine(b, func(b *testing.B, e *engine) {
		e.fill()
		var seen, bytes int
		see := func(it store.Item) {
			seen++
			bytes += len(it.Key())
		}
		slot, from := e.ks.NextNonEmpty(0), uint64(0)
		e.start()
		for b.Loop() {
			e.ks.LockSlot(uint16(slot))
			next, done := e.ks.Walk(uint16(slot), 0, from, walkStep, engineNow, see)
			e.ks.UnlockSlot(uint16(slot))
			if from = next; !done {
				continue
			}
			if slot = e.ks.NextNonEmpty(slot + 1); slot == store.Slots {
				slot = e.ks.NextNonEmpty(0)
			}
		}
		if seen == 0 || bytes != seen*keySize {
			b.Fatalf("saw %d keys of %d bytes together", seen, bytes)
		}
		b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(seen), "ns/key")
	})
}
