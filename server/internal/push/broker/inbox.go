package broker

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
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
func (in *inbox) add(ev *Event, frame []byte) {
	in.mu.Lock()
	defer in.mu.Unlock()
	switch {
	case in.mu.dropping || len(in.mu.readers) == 0:
		return
	case ev.tooLong():
		in.mu.add(in.selfEvent(StreamLost))
		in.mu.add(in.selfEvent(StreamRestored))
	case in.mu.len() > maxBuffered:
		in.broker.logEventLoss(in.broker.opt.Self, "event buffer overflow")
		in.mu.dropping = true
		in.mu.add(in.selfEvent(StreamLost))
	default:
		in.mu.addShared(ev, frame)
	}
	in.afterAdd()
}

func (in *inbox) selfEvent(kind Kind) *Event {
	return &Event{Kind: kind, Name: []byte(in.broker.opt.Self)}
}

// force appends an event regardless of the size limit.
func (in *inbox) force(ev *Event) { in.addFrames(ev.appendTo(nil)) }

// addFrames appends encoded events. If p is longer than maxChunk it is retained, and must not be modified.
func (in *inbox) addFrames(p []byte) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if len(p) > 0 && len(in.mu.readers) > 0 {
		in.mu.addFrames(p)
		in.afterAdd()
	}
}

// afterAdd updates the backpressure flags and wakes the readers. The caller must hold b.mu.
func (in *inbox) afterAdd() {
	if in.mu.len() > maxLag {
		in.lagging.Store(true)
	}
	if !in.mu.congested && in.mu.len() > highWater {
		in.mu.congested = true
		in.broker.congested.Add(1)
	}
	for _, l := range in.mu.readers {
		l.wake()
	}
}

// watermark returns a position that is reached once all loops are within maxLag bytes of the current end.
func (in *inbox) watermark() watermark {
	return watermark{in.broker.self, max(in.end(), maxLag) - maxLag}
}

// await blocks until all loops have read up to m, or ctx is done.
func (in *inbox) await(ctx context.Context, m watermark) {
	for ctx.Err() == nil {
		in.mu.Lock()
		if in.mu.start >= m.end {
			in.mu.Unlock()
			return
		}
		if in.mu.moved == nil {
			in.mu.moved = make(chan struct{})
		}
		moved := in.mu.moved
		in.mu.Unlock()
		select {
		case <-moved:
		case <-ctx.Done():
		}
	}
}

// join registers l as a reader, and returns the offset at which it starts.
func (in *inbox) join(l *Loop) uint64 {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.mu.readers, l.read = append(in.mu.readers, l), in.mu.end
	return in.mu.end
}

func (in *inbox) leave(l *Loop) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.mu.readers = slices.DeleteFunc(in.mu.readers, func(r *Loop) bool { return r == l })
	in.trim()
}

// next records that l has read up to offset at, and returns the frames that follow.
func (in *inbox) next(l *Loop, at uint64) []byte {
	in.mu.Lock()
	defer in.mu.Unlock()
	if at != l.read {
		l.read = at
		in.trim()
	}
	return in.mu.from(at)
}

func (in *inbox) end() uint64 {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.mu.end
}

// trim discards the frames that all loops have read, and lifts backpressure. The caller must hold b.mu.
func (in *inbox) trim() {
	least := in.mu.end
	for _, l := range in.mu.readers {
		least = min(least, l.read)
	}
	if least == in.mu.start {
		return
	}
	in.mu.drop(least)
	if in.broker.self.acked.Store(least); !in.lagging.Load() {
		return
	}
	in.lagging.Store(in.mu.len() > maxLag)
	in.broker.wakeLoops()
	if in.mu.moved != nil {
		close(in.mu.moved)
		in.mu.moved = nil
	}
	if !in.mu.congested || in.mu.len() > highWater/2 {
		return
	}
	in.mu.congested = false
	in.broker.congested.Add(-1)
	if in.mu.dropping && len(in.mu.readers) > 0 {
		in.mu.add(in.selfEvent(StreamRestored))
		in.afterAdd()
	}
	in.mu.dropping = false
	in.broker.wakeAll()
}
