package ledger

import "time"

// Garbage.
//
// The Go runtime collects when its heap grows. Keys are stored outside that heap, so the buffers of a large request
// could still be resident when keys or the next request need their memory. The ledger therefore treats the fall from
// its peak as garbage, and has it collected once it takes half of the free memory. Ordinary traffic never does.
//
// The unexported methods of this file need l.mu.

// collectInterval is the least time between collections that no request waits for.
const collectInterval = time.Second

type garbage struct {
	peak        int64 // highest usage since the last collection began
	uncollected int64 // the garbage that the running collection will free
	collecting  bool
	collectedAt time.Duration
}

func (l *Ledger) garbageBytes() int64 { return max(0, l.mu.peak-l.used()) + l.mu.uncollected }

func (l *Ledger) noteGarbage(m *marks, now time.Duration) {
	used := l.used()
	l.mu.peak = max(l.mu.peak, used)
	l.peak.Store(max(l.peak.Load(), used))
	if l.garbageBytes() > max((m.Spare-used)/2, m.Soft) && now-l.mu.collectedAt >= collectInterval {
		l.collect()
	}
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
	l.mu.collecting, l.mu.uncollected, l.mu.peak = true, l.garbageBytes(), l.used()
	l.opt.Collect(func() {
		l.mu.Lock()
		l.mu.collecting, l.mu.uncollected, l.mu.collectedAt = false, 0, l.opt.Now()
		l.mu.Unlock()
		l.review()
		l.opt.Wake()
	})
}
