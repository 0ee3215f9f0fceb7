package broker

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/longcopy"
)

// lead is by how many bytes of the inbox a publisher may be ahead of the slowest loop when it gets its reply. It is little, because each of these bytes may have to be
// copied to ten thousand subscribers.
const lead = 64 << 10

// inbox has the items that have come for this node's clients, until each loop that listens has read them.
type inbox struct {
	n    *Broker
	lags atomic.Bool // it has more than lead

	mu struct {
		sync.Mutex
		queue
		readers []*Loop
		moved   chan struct{} // is closed when the slowest loop has read on; nil = nobody waits for that
		crowded bool          // it counts in Node.crowded
		misses  bool          // items are dropped, until it is no longer crowded
	}
}

// add takes an item of this node, with what share has returned for it.
func (b *inbox) add(it *Item, frame []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.mu.misses || len(b.mu.readers) == 0:
		return
	case it.tooLong():
		b.mu.add(b.aboutSelf(Lost))
		b.mu.add(b.aboutSelf(Back))
	case b.mu.len() > maxWaiting:
		b.n.miss(b.n.opt.Self, "too much is on its way")
		b.mu.misses = true
		b.mu.add(b.aboutSelf(Lost))
	default:
		b.mu.addShared(it, frame)
	}
	b.added()
}

func (b *inbox) aboutSelf(kind Kind) *Item { return &Item{Kind: kind, Name: []byte(b.n.opt.Self)} }

// force takes an item that must not be dropped.
func (b *inbox) force(it *Item) { b.addFrames(it.appendTo(nil)) }

// addFrames copies items of another node.
func (b *inbox) addFrames(p []byte) {
	if len(p) > mostChunk {
		p = longcopy.Append(nil, p) // not under the lock, for which loops would wait
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(p) > 0 && len(b.mu.readers) > 0 {
		b.mu.addFrames(p)
		b.added()
	}
}

// added follows new items. The caller holds the lock.
func (b *inbox) added() {
	if b.mu.len() > lead {
		b.lags.Store(true)
	}
	if !b.mu.crowded && b.mu.len() > highWater {
		b.mu.crowded = true
		b.n.crowded.Add(1)
	}
	for _, l := range b.mu.readers {
		l.wake()
	}
}

// mark is passed when the loops have read all but the lead of what is there now.
func (b *inbox) mark() mark { return mark{b.n.self, max(b.end(), lead) - lead} }

// await returns when a mark of the inbox is passed, or the context ends.
func (b *inbox) await(ctx context.Context, m mark) {
	for ctx.Err() == nil {
		b.mu.Lock()
		if b.mu.start >= m.end {
			b.mu.Unlock()
			return
		}
		if b.mu.moved == nil {
			b.mu.moved = make(chan struct{})
		}
		moved := b.mu.moved
		b.mu.Unlock()
		select {
		case <-moved:
		case <-ctx.Done():
		}
	}
}

// join has a loop read what comes from now on, and returns that offset.
func (b *inbox) join(l *Loop) uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.readers, l.read = append(b.mu.readers, l), b.mu.end
	return b.mu.end
}

func (b *inbox) leave(l *Loop) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.readers = slices.DeleteFunc(b.mu.readers, func(r *Loop) bool { return r == l })
	b.tidy()
}

// next notes how far a loop has read, and returns frames that follow.
func (b *inbox) next(l *Loop, at uint64) []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	if at != l.read {
		l.read = at
		b.tidy()
	}
	return b.mu.from(at)
}

func (b *inbox) end() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.end
}

// tidy drops what all have read. The caller holds the lock.
func (b *inbox) tidy() {
	least := b.mu.end
	for _, l := range b.mu.readers {
		least = min(least, l.read)
	}
	if least == b.mu.start {
		return
	}
	b.mu.drop(least)
	if b.n.self.acked.Store(least); !b.lags.Load() {
		return
	}
	b.lags.Store(b.mu.len() > lead)
	b.n.wakeLoops()
	if b.mu.moved != nil {
		close(b.mu.moved)
		b.mu.moved = nil
	}
	if !b.mu.crowded || b.mu.len() > highWater/2 {
		return
	}
	b.mu.crowded = false
	b.n.crowded.Add(-1)
	if b.mu.misses && len(b.mu.readers) > 0 {
		b.mu.add(b.aboutSelf(Back))
		b.added()
	}
	b.mu.misses = false
	b.n.wakeAll()
}
