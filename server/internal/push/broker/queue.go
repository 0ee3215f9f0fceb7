package broker

import (
	"slices"
	"sort"

	"github.com/ringcache/ringcache/internal/longcopy"
)

// queue is a FIFO of frames, addressed by byte offsets that only grow. Queued bytes never move or change, so a returned
// slice may be read without the mutex that guards the queue.
type queue struct {
	chunks     []chunk
	start, end uint64 // offsets of the first queued byte, and just past the last
}

// chunk holds complete frames, starting at offset at.
type chunk struct {
	at uint64
	b  []byte
}

// Chunk sizes in bytes, unless one frame is longer. A queue starts small, and uses maxChunk only under a backlog.
const minChunk, defaultChunk, maxChunk = 1 << 10, 16 << 10, 64 << 10

func (q *queue) len() int { return int(q.end - q.start) }

// grow advances the end by n bytes, and returns the chunk to which the caller must append them.
func (q *queue) grow(n int) *chunk {
	last := len(q.chunks) - 1
	if last < 0 || cap(q.chunks[last].b)-len(q.chunks[last].b) < n {
		size := max(minChunk, int(min(q.end, defaultChunk)), min(2*q.len(), maxChunk))
		q.chunks = append(q.chunks, chunk{q.end, longcopy.Alloc(max(n, size))})
		last++
	}
	q.end += uint64(n)
	return &q.chunks[last]
}

func (q *queue) add(ev *Event) {
	c := q.grow(ev.size())
	c.b = ev.appendTo(c.b)
}

// addFrames appends complete frames. If p is longer than maxChunk it is retained, and must not be modified.
func (q *queue) addFrames(p []byte) {
	if len(p) > maxChunk {
		q.chunks = append(q.chunks, chunk{q.end, slices.Clip(p)})
		q.end += uint64(len(p))
		return
	}
	c := q.grow(len(p))
	c.b = append(c.b, p...)
}

// sharedFrame encodes a large event once for all queues. It returns nil for a small or an oversized event.
func sharedFrame(ev *Event) []byte {
	if ev.size() <= maxChunk || ev.tooLong() {
		return nil
	}
	return ev.appendTo(longcopy.Alloc(ev.size()))
}

// addShared appends an event. frame is the result of sharedFrame.
func (q *queue) addShared(ev *Event, frame []byte) {
	if frame != nil {
		q.addFrames(frame)
	} else {
		q.add(ev)
	}
}

// from returns the bytes from offset at to the end of their chunk. The offset must not have been dropped. The result is
// empty only at the end of the queue.
func (q *queue) from(at uint64) []byte {
	if at >= q.end {
		return nil
	}
	c := q.chunks[sort.Search(len(q.chunks), func(i int) bool { return q.chunks[i].at > at })-1]
	return c.b[at-c.at : len(c.b) : len(c.b)]
}

// drop discards the bytes before offset upTo.
func (q *queue) drop(upTo uint64) {
	q.start = max(q.start, upTo)
	for len(q.chunks) > 0 {
		c := &q.chunks[0]
		if c.at+uint64(len(c.b)) > q.start || len(q.chunks) == 1 && cap(c.b) <= maxChunk {
			return
		}
		*c = chunk{}
		q.chunks = q.chunks[1:]
	}
}
