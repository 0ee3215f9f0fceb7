//go:build linux && !front_portable

package netloop

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// Batched I/O: with io_uring, one system call reads or writes many connections. Without pipelining, the two system
// calls per request would otherwise be four fifths of a node's CPU time.

const (
	// readsPerCall limits the connections read in one system call.
	readsPerCall = 64

	// readSize is the buffer size per connection, in bytes. It fits most pipelines; a full buffer causes a second read.
	readSize = 16 << 10

	// readSkew pads the buffers, in bytes. At page multiples, all short requests would share a few CPU cache sets.
	readSkew = 192

	// minOpsPerCall is the number of operations from which io_uring beats plain system calls.
	minOpsPerCall = 2
)

type batchIO struct {
	ring    *uring                // nil if io_uring is unavailable
	buffers []byte                // mmapped: readsPerCall buffers of readSize+readSkew
	read    [readsPerCall]int32   // results, by event index
	written [eventsPerBatch]int32 // results, by index in the flushed list
	kept    []keptRead
}

// keptRead is input that was already read when another handler paused its connection in the same batch.
type keptRead struct {
	c *Conn
	p []byte
}

// open sets up io_uring if possible. Kernels before 5.18 and Docker's default seccomp profile do not allow it.
func (b *batchIO) open() {
	ring, err := openUring(eventsPerBatch)
	if err != nil {
		return
	}
	b.buffers, err = unix.Mmap(-1, 0, readsPerCall*(readSize+readSkew), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		ring.close()
		return
	}
	b.ring = ring
}

func (b *batchIO) close() {
	if b.ring != nil {
		b.ring.close()
		b.ring = nil
	}
	if b.buffers != nil {
		_ = unix.Munmap(b.buffers)
		b.buffers = nil
	}
}

func (b *batchIO) buffer(at int) []byte {
	at *= readSize + readSkew
	return b.buffers[at : at+readSize : at+readSize]
}

// readBatch reads the readable connections among events, of which there are at most readsPerCall.
func (p *poller) readBatch(l *Loop, events []unix.EpollEvent) {
	m := &p.batch
	for i := range events {
		m.read[i] = notDone
		if m.ring == nil || !readable(events[i].Events) {
			continue
		}
		if c := l.connOf(&events[i]); c != nil && c.canRead() && !m.keeps(c) {
			m.ring.add(uringReceive, c.sock.fd, c.limitRead(m.buffer(i)), 0, i)
		}
	}
	m.run(m.read[:])
}

// run submits the queued operations, unless they are too few. Skipped operations keep the result notDone.
func (b *batchIO) run(results []int32) {
	switch {
	case b.ring == nil:
	case b.ring.added < minOpsPerCall:
		b.ring.added = 0
	case !b.ring.run(results):
		b.ring.close()
		b.ring = nil
	}
}

// result returns the outcome of the batched read for an event index. done is false if there was no such read.
func (b *batchIO) result(at int) (buf []byte, n int, errno syscall.Errno, done bool) {
	if b.read[at] == notDone {
		return nil, 0, 0, false
	}
	n, errno = splitResult(b.read[at])
	return b.buffer(at), n, errno, true
}

// keep saves the input read from a connection that has since been paused, and reports whether there was any.
func (b *batchIO) keep(c *Conn, at int) bool {
	buf, n, _, _ := b.result(at)
	if n == 0 || !c.paused || c.IsTLS() {
		return false
	}
	b.kept = append(b.kept, keptRead{c, append([]byte(nil), buf[:n]...)})
	return true
}

// keeps reports whether c has saved input. To keep the order, c must not be read until that is delivered.
func (b *batchIO) keeps(c *Conn) bool {
	for i := range b.kept {
		if b.kept[i].c == c {
			return true
		}
	}
	return c.sock.tls.buffered()
}

// resumed schedules another batch if c has saved input.
func (b *batchIO) resumed(c *Conn) {
	if b.keeps(c) {
		c.loop.poll.hasInput = true
	}
}

// deliverKept delivers the saved input. It runs before a batch reads anything else.
func (b *batchIO) deliverKept() {
	if len(b.kept) == 0 {
		return
	}
	list := b.kept
	b.kept = nil
	for _, k := range list {
		switch {
		case k.c.canRead():
			k.c.deliver(k.p)
		case k.c.paused && !k.c.closed:
			b.kept = append(b.kept, k)
		}
	}
}

// nextBatchedWrite returns the bytes to send for nextWrite, or nil if that may take several system calls.
func (c *Conn) nextBatchedWrite() []byte {
	p := c.nextWrite()
	switch t := c.sock.tls; {
	case t == nil:
		return p
	case len(p) == 0 || len(p) > tlsChunk || t.out != nil:
		return nil
	}
	records, err := c.sock.tls.records(&c.loop.pool, p)
	if err != nil {
		c.Close(err)
	}
	return records
}

func (p *poller) flush(list []*Conn) {
	m := &p.batch
	for len(list) > 0 {
		some := list[:min(len(list), eventsPerBatch)]
		list = list[len(some):]
		for i, c := range some {
			m.written[i] = notDone
			if m.ring == nil || c.closed {
				continue
			}
			if p := c.nextBatchedWrite(); len(p) > 0 {
				m.ring.add(uringSend, c.sock.fd, p, unix.MSG_NOSIGNAL, i)
			}
		}
		m.run(m.written[:])
		for i, c := range some {
			switch {
			case c.closed:
			case m.written[i] == notDone:
				c.flush()
			default:
				n, errno := splitResult(m.written[i])
				if c.IsTLS() {
					n = c.sock.tls.wrote(&c.loop.pool, n, tlsChunk)
				}
				c.wrote(n, errno)
				c.flushed(true)
			}
		}
	}
}
