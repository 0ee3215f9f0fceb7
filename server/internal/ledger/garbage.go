package ledger

import "time"

// Garbage.
//
// The Go runtime collects when its heap grows. Keys are stored outside that heap, so the buffers of a large request
// could still be resident when keys or the next request need their memory. Three rules prevent that:
//
//   - For requests and a replica's long frames, the ledger treats the fall from their peak as garbage, and has it
//     collected once it takes half of the free memory. Ordinary traffic never does.
//   - For keys, their growth starts a collection, as that of the heap would, while the heap exceeds its share. This
//     also finds the garbage that nobody was charged for.
//   - A runtime that lacks CPU time stops enforcing its limit. If garbage then takes the heap beyond what the container
//     has, nobody exceeds the soft mark until it is collected.
//
// The unexported methods of this file need l.mu.

// collectInterval is the least time between collections of garbage that is not in the way yet.
const collectInterval = time.Second

// overshoot is how many bytes the admitted requests may allocate while a collection runs. It must begin that early.
const overshoot = 16 << 20

// Heap is the state of the Go runtime.
type Heap struct {
	Resident int64  // bytes that it has not returned to the operating system
	Unused   int64  // the part of Resident that is free, or was allocated after the last collection
	Holes    int64  // the part of Resident that is free only for objects of the same size
	Scanned  int64  // the bytes that cost a collection time
	Cycles   uint64 // finished collections
}

type garbage struct {
	peak        int64 // highest usage since the last collection began
	framePeak   int64 // the same for a replica's long frames
	uncollected int64 // the garbage that the running collection will free
	collecting  bool
	collectedAt time.Duration
	overflows   bool          // the running collection must end before the next overdraft
	checkedAt   time.Duration // when heapOverflows has last read the heap

	cycles                uint64 // Heap.Cycles when it was last read
	leastKeys, keysAtRead int64  // the lowest Sample.OffHeap since that has changed, and since it was read
}

// garbageBytes keeps requests and frames apart, so that the growth of one does not hide the garbage of the other.
func (l *Ledger) garbageBytes() int64 {
	requests, frames := l.mu.peak-l.used(), l.mu.framePeak-l.marks.Load().incomplete
	return max(0, requests) + max(0, frames) + l.mu.uncollected
}

func (l *Ledger) noteGarbage(m *marks, now time.Duration) {
	used := l.used()
	l.mu.peak, l.mu.framePeak = max(l.mu.peak, used), max(l.mu.framePeak, m.incomplete)
	l.peak.Store(max(l.peak.Load(), used))
	free := m.Spare - used - 2*m.incomplete // which is copied into keys
	if now-l.mu.collectedAt >= collectInterval {
		free /= 2
	}
	if l.garbageLeaves(free) && l.keysNeedCollection(m) {
		l.collect()
	}
	if l.heapOverflows(m, now) {
		l.mu.overflows = true
		l.collect()
	}
}

// heapOverflows reports whether a busy node's heap exceeds the container, and a collection would help.
func (l *Ledger) heapOverflows(m *marks, now time.Duration) bool {
	const leastUnused = 16 << 20
	if l.mu.overflows || now-l.mu.checkedAt < SampleInterval || !l.Tight() {
		return false
	}
	l.mu.checkedAt = now
	heap := l.opt.Heap()
	return heap.Resident > m.heapCeiling && heap.Unused > leastUnused
}

// heapTakes reports whether the heap can grow by n bytes, or has just been collected. If not, it starts a collection.
// The ledger misses garbage that was still referenced when it last collected. A pipeline, which asks in many small
// steps, does not wait.
func (l *Ledger) heapTakes(m *marks, n int64) bool {
	justCollected := l.opt.Now()-l.mu.collectedAt < collectInterval/4
	if n <= m.Soft || justCollected || l.opt.Heap().Resident+n <= m.heapCeiling {
		return true
	}
	l.collect()
	return false
}

// keysNeedCollection reports whether the keys have grown so much since the last collection that another is due.
func (l *Ledger) keysNeedCollection(m *marks) bool {
	const readEvery, leastGrowth, growthDivisor = 4 << 20, 8 << 20, 4
	g := &l.mu.garbage
	g.leastKeys, g.keysAtRead = min(g.leastKeys, m.offHeap), min(g.keysAtRead, m.offHeap)
	if m.offHeap < g.keysAtRead+readEvery {
		return false
	}
	heap := l.opt.Heap()
	if g.keysAtRead = m.offHeap; heap.Cycles != g.cycles {
		g.cycles, g.leastKeys = heap.Cycles, m.offHeap
	}
	return heap.Resident > m.heapLimit && m.offHeap-g.leastKeys >= max(leastGrowth, heap.Scanned/growthDivisor)
}

// garbageLeaves reports whether the garbage fits into free bytes. If not, it starts a collection. The reserve has space
// for as much garbage as ordinary traffic leaves.
func (l *Ledger) garbageLeaves(free int64) bool {
	if l.garbageBytes() <= max(free, l.marks.Load().Soft) {
		return true
	}
	l.collect()
	return false
}

// CollectFor starts a collection if the garbage is in the way of n bytes that are about to be allocated.
func (l *Ledger) CollectFor(n int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.garbageLeaves(l.Headroom() - n)
}

func (l *Ledger) collect() {
	if l.mu.collecting {
		return
	}
	l.mu.collecting, l.mu.uncollected = true, l.garbageBytes()
	l.mu.peak, l.mu.framePeak = l.used(), l.marks.Load().incomplete
	l.opt.Collect(func() {
		l.mu.Lock()
		l.mu.collecting, l.mu.overflows, l.mu.uncollected, l.mu.collectedAt = false, false, 0, l.opt.Now()
		l.mu.Unlock()
		l.review()
		l.opt.Wake()
	})
}
