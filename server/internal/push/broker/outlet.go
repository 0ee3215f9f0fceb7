package broker

import (
	"net"
	"sync"
	"syscall"
)

// outlet is a queue that is written to a connection.
type outlet struct {
	sync.Mutex
	queue
	to *writer // nil = there is no connection
}

// writer is how far a connection has got. The lock of the outlet guards it.
type writer struct {
	nc   net.Conn
	at   uint64        // the offset that is written next
	more chan struct{} // wakes the pump
	idle bool          // the pump waits for that, so another goroutine may write

	raw   syscall.RawConn    // nil if the connection has no descriptor
	write func(uintptr) bool // writes without waiting; kept, so that a write allocates nothing
}

// begin has a connection get the frames from an offset on, once its pump runs. The caller holds the lock.
func (o *outlet) begin(nc net.Conn, at uint64) *writer {
	o.stop()
	w := &writer{nc: nc, at: at, more: make(chan struct{}, 1)}
	if sc, ok := nc.(syscall.Conn); ok {
		if raw, err := sc.SyscallConn(); err == nil {
			w.raw = raw
		}
	}
	w.write = func(fd uintptr) bool {
		if n, err := syscall.Write(int(fd), o.next(w)); err == nil { //nolint:gosec // a descriptor
			w.at += uint64(n) //nolint:gosec // a length
		}
		return true
	}
	o.to = w
	return w
}

// stop ends the pump. The caller holds the lock.
func (o *outlet) stop() {
	if o.to != nil {
		close(o.to.more)
		o.to = nil
	}
}

// next is what is to be written next. The caller holds the lock.
func (o *outlet) next(w *writer) []byte {
	w.at = max(w.at, o.start) // only a listener that acknowledges what it has not got makes these differ
	return o.from(w.at)
}

// put adds a frame, and has it written. The caller holds the lock.
func (o *outlet) put(it *Item) {
	o.add(it)
	o.wake()
}

// wake has the pump write what there is. The caller holds the lock.
func (o *outlet) wake() {
	if w := o.to; w != nil && w.idle && w.at < o.end {
		w.idle = false
		w.more <- struct{}{} // there is room: the pump has taken the last one
	}
}

// writeNow writes a little output on the caller's goroutine, which costs less than to wake the pump. It never waits: the pump gets the rest. The caller holds the lock.
func (o *outlet) writeNow() {
	if w := o.to; w != nil && w.idle && w.raw != nil && w.at < o.end && o.end-w.at <= mostChunk {
		_ = w.raw.Write(w.write) // the pump meets the same error
	}
	o.wake()
}

// pump writes until the connection fails or the writing is stopped. With keep, what is written stays in the queue.
func (o *outlet) pump(w *writer, keep bool) {
	for written := 0; ; {
		o.Lock()
		if o.to != w {
			o.Unlock()
			return
		}
		if w.at += uint64(written); !keep { //nolint:gosec // a length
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
