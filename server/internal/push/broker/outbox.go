package broker

import (
	"net"
	"sync"

	"github.com/ringcache/ringcache/internal/bus"
)

// outbox is a queue of frames that is written to a connection.
type outbox struct {
	sync.Mutex
	queue
	to *writer // nil while disconnected
}

// writer is the write state of one connection. The outbox's mutex guards it.
type writer struct {
	nc   net.Conn
	at   uint64        // next offset to write
	more chan struct{} // wakes writeLoop
	idle bool          // writeLoop is asleep, so another goroutine may write

	try func([]byte) int // non-blocking write
}

// attach replaces the connection. Its writeLoop will start at offset at. The caller must hold the mutex.
func (o *outbox) attach(nc net.Conn, at uint64) *writer {
	o.stop()
	w := &writer{nc: nc, at: at, more: make(chan struct{}, 1), try: bus.TryWriter(nc)}
	o.to = w
	return w
}

// stop makes writeLoop return. The caller must hold the mutex.
func (o *outbox) stop() {
	if o.to != nil {
		close(o.to.more)
		o.to = nil
	}
}

// next returns the next bytes to write. The caller must hold the mutex.
func (o *outbox) next(w *writer) []byte {
	w.at = max(w.at, o.start) // guards against a peer that acknowledges unsent bytes
	return o.from(w.at)
}

// put queues a frame and wakes writeLoop. The caller must hold the mutex.
func (o *outbox) put(ev *Event) {
	o.add(ev)
	o.wake()
}

// wake wakes writeLoop if it is idle and there is output. The caller must hold the mutex.
func (o *outbox) wake() {
	if w := o.to; w != nil && w.idle && w.at < o.end {
		w.idle = false
		w.more <- struct{}{} // cannot block: writeLoop has consumed the previous signal
	}
}

// writeNow writes small output on the caller's goroutine, which is cheaper than waking writeLoop. It never blocks:
// writeLoop sends whatever is left. The caller must hold the mutex.
func (o *outbox) writeNow() {
	if w := o.to; w != nil && w.idle && w.at < o.end && o.end-w.at <= maxChunk {
		n := w.try(o.next(w))
		w.at += uint64(n)
	}
	o.wake()
}

// writeLoop writes until the connection fails or stop is called. If keep is set, written frames stay queued.
func (o *outbox) writeLoop(w *writer, keep bool) {
	for written := 0; ; {
		o.Lock()
		if o.to != w {
			o.Unlock()
			return
		}
		if w.at += uint64(written); !keep {
			o.drop(w.at)
		}
		p := o.next(w)
		w.idle = len(p) == 0
		o.Unlock()
		if written = len(p); written == 0 {
			<-w.more
		} else if _, err := w.nc.Write(p); err != nil {
			return
		}
	}
}
