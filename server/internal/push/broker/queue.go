package broker

import (
	"slices"
	"sort"

	"github.com/ringcache/ringcache/internal/longcopy"
)

// queue keeps frames. An offset counts all bytes that it has ever had. What it has got never moves or changes, so it may be read without the lock that guards the queue.
type queue struct {
	chunks     []chunk
	start, end uint64 // offsets
}

// chunk has whole frames.
type chunk struct {
	at uint64
	b  []byte
}

// Sizes of a chunk in bytes, unless a single frame is longer. The first one is small, and only a queue in which much waits gets the largest.
const leastChunk, usualChunk, mostChunk = 1 << 10, 16 << 10, 64 << 10

func (q *queue) len() int { return int(q.end - q.start) } //nolint:gosec // it is in memory

// room returns the chunk to which n more bytes are to be appended.
func (q *queue) room(n int) *chunk {
	last := len(q.chunks) - 1
	if last < 0 || cap(q.chunks[last].b)-len(q.chunks[last].b) < n {
		size := max(leastChunk, int(min(q.end, usualChunk)), min(2*q.len(), mostChunk))
		q.chunks = append(q.chunks, chunk{q.end, longcopy.Room(max(n, size))})
		last++
	}
	q.end += uint64(n) //nolint:gosec // a length
	return &q.chunks[last]
}

// add copies an item.
func (q *queue) add(it *Item) {
	c := q.room(it.size())
	c.b = it.appendTo(c.b)
}

// addFrames takes whole frames. If they are longer than mostChunk, they are not copied, and nobody may change them any more.
func (q *queue) addFrames(p []byte) {
	if len(p) > mostChunk {
		q.chunks = append(q.chunks, chunk{q.end, slices.Clip(p)})
		q.end += uint64(len(p))
		return
	}
	c := q.room(len(p))
	c.b = append(c.b, p...)
}

// share returns the frame of a long item, so that it is copied once for all queues. It is nil for a short item, and for one that is too long.
func share(it *Item) []byte {
	if it.size() <= mostChunk || it.tooLong() {
		return nil
	}
	return it.appendTo(longcopy.Room(it.size()))
}

// addShared takes an item with what share has returned for it.
func (q *queue) addShared(it *Item, frame []byte) {
	if frame != nil {
		q.addFrames(frame)
	} else {
		q.add(it)
	}
}

// from returns what follows an offset in its chunk. The offset must not have been dropped. The result is empty at the end only.
func (q *queue) from(at uint64) []byte {
	if at >= q.end {
		return nil
	}
	c := q.chunks[sort.Search(len(q.chunks), func(i int) bool { return q.chunks[i].at > at })-1]
	return c.b[at-c.at : len(c.b) : len(c.b)]
}

// drop forgets what is before an offset.
func (q *queue) drop(upTo uint64) {
	q.start = max(q.start, upTo)
	for len(q.chunks) > 0 {
		c := &q.chunks[0]
		if c.at+uint64(len(c.b)) > q.start || len(q.chunks) == 1 && cap(c.b) <= mostChunk {
			return
		}
		*c = chunk{}
		q.chunks = q.chunks[1:]
	}
}
