package broker

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/longcopy"
)

// maxLag is how many bytes of the inbox the slowest loop may have unread when a publisher gets its reply. It is small
// because each byte may have to be copied to ten thousand subscribers.
const maxLag = 64 << 10

// inbox buffers the events for this node's clients until every loop with subscribers has read them.
type inbox struct {
	broker  *Broker
	lagging atomic.Bool // more than maxLag bytes are buffered

	mu struct {
		sync.Mutex
		queue
		readers   []*Loop
		moved     chan struct{} // closed when the slowest loop advances; nil if no goroutine waits
		congested bool          // counted in Broker.congested
		dropping  bool          // local events are discarded until the congestion ends
	}
}

// add appends an event that this node has produced. frame is the result of sharedFrame.
func (b *inbox) add(ev *Event, frame []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.mu.dropping || len(b.mu.readers) == 0:
		return
	case ev.tooLong():
		b.mu.add(b.selfEvent(StreamLost))
		b.mu.add(b.selfEvent(StreamRestored))
	case b.mu.len() > maxBuffered:
		b.broker.logEventLoss(b.broker.opt.Self, "event buffer overflow")
		b.mu.dropping = true
		b.mu.add(b.selfEvent(StreamLost))
	default:
		b.mu.addShared(ev, frame)
	}
	b.afterAdd()
}

func (b *inbox) selfEvent(kind Kind) *Event {
	return &Event{Kind: kind, Name: []byte(b.broker.opt.Self)}
}

// force appends an event regardless of the size limit.
func (b *inbox) force(ev *Event) { b.addFrames(ev.appendTo(nil)) }

// addFrames appends a copy of encoded events.
func (b *inbox) addFrames(p []byte) {
	if len(p) > maxChunk {
		p = longcopy.Append(nil, p) // copy outside the lock, so as not to stall the event loops
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(p) > 0 && len(b.mu.readers) > 0 {
		b.mu.addFrames(p)
		b.afterAdd()
	}
}

// afterAdd updates the backpressure flags and wakes the readers. The caller must hold b.mu.
func (b *inbox) afterAdd() {
	if b.mu.len() > maxLag {
		b.lagging.Store(true)
	}
	if !b.mu.congested && b.mu.len() > highWater {
		b.mu.congested = true
		b.broker.congested.Add(1)
	}
	for _, l := range b.mu.readers {
		l.wake()
	}
}

// watermark returns a position that is reached once all loops are within maxLag bytes of the current end.
func (b *inbox) watermark() watermark { return watermark{b.broker.self, max(b.end(), maxLag) - maxLag} }

// await blocks until all loops have read up to m, or ctx is done.
func (b *inbox) await(ctx context.Context, m watermark) {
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

// join registers l as a reader, and returns the offset at which it starts.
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
	b.trim()
}

// next records that l has read up to offset at, and returns the frames that follow.
func (b *inbox) next(l *Loop, at uint64) []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	if at != l.read {
		l.read = at
		b.trim()
	}
	return b.mu.from(at)
}

func (b *inbox) end() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.end
}

// trim discards the frames that all loops have read, and lifts backpressure. The caller must hold b.mu.
func (b *inbox) trim() {
	least := b.mu.end
	for _, l := range b.mu.readers {
		least = min(least, l.read)
	}
	if least == b.mu.start {
		return
	}
	b.mu.drop(least)
	if b.broker.self.acked.Store(least); !b.lagging.Load() {
		return
	}
	b.lagging.Store(b.mu.len() > maxLag)
	b.broker.wakeLoops()
	if b.mu.moved != nil {
		close(b.mu.moved)
		b.mu.moved = nil
	}
	if !b.mu.congested || b.mu.len() > highWater/2 {
		return
	}
	b.mu.congested = false
	b.broker.congested.Add(-1)
	if b.mu.dropping && len(b.mu.readers) > 0 {
		b.mu.add(b.selfEvent(StreamRestored))
		b.afterAdd()
	}
	b.mu.dropping = false
	b.broker.wakeAll()
}
