package news

import (
	"io"
	"sort"
	"sync"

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

// Bounds of a chunk in bytes, unless a single frame is longer. A queue through which little goes keeps a small one.
const leastChunk, mostChunk = 1 << 10, 64 << 10

func (q *queue) len() int { return int(q.end - q.start) } //nolint:gosec // it is in memory

// room returns the chunk to which n more bytes are to be appended.
func (q *queue) room(n int) *chunk {
	last := len(q.chunks) - 1
	if last < 0 || cap(q.chunks[last].b)-len(q.chunks[last].b) < n {
		q.chunks = append(q.chunks, chunk{q.end, longcopy.Room(max(n, min(max(2*q.len(), leastChunk), mostChunk)))})
		last++
	}
	q.end += uint64(n) //nolint:gosec // a length
	return &q.chunks[last]
}

func (q *queue) add(it *Item) {
	c := q.room(it.size())
	c.b = it.appendTo(c.b)
}

func (q *queue) addFrames(p []byte) {
	c := q.room(len(p))
	c.b = longcopy.Append(c.b, p)
}

// from returns frames that begin at an offset, which must not have been dropped. It returns none at the end only.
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

// outlet is a queue that a goroutine writes to a connection.
type outlet struct {
	sync.Mutex
	queue
	more chan struct{} // of the goroutine that may write now; nil = none may
}

// begin lets one goroutine write, and no longer the one before. The caller holds the lock.
func (o *outlet) begin() chan struct{} {
	o.stop()
	o.more = make(chan struct{}, 1)
	return o.more
}

// stop ends the goroutine that writes. The caller holds the lock.
func (o *outlet) stop() {
	if o.more != nil {
		close(o.more)
		o.more = nil
	}
}

// put adds a frame, and has it written. The caller holds the lock.
func (o *outlet) put(it *Item) {
	o.add(it)
	select {
	case o.more <- struct{}{}:
	default:
	}
}

// pump writes from an offset on, until the connection fails or the writing is stopped. more is what begin has returned. With keep, what is written stays in the queue.
func (o *outlet) pump(w io.Writer, more chan struct{}, at uint64, keep bool) {
	for {
		o.Lock()
		if o.more != more {
			o.Unlock()
			return
		}
		if !keep {
			o.drop(at)
		}
		at = max(at, o.start) // only a listener that acknowledges what it has not got makes these differ
		p := o.from(at)
		o.Unlock()
		if len(p) == 0 {
			<-more
			continue
		}
		if _, err := w.Write(p); err != nil {
			return
		}
		at += uint64(len(p))
	}
}
