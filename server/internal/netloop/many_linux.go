//go:build linux && !front_portable

package netloop

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// Reads from many connections are one system call here, and so are writes to many. Without a pipeline, system calls are
// four fifths of what a node costs, two for each request: see uring_linux.go. Without io_uring, or with one connection
// only, each read and write is a call of its own.

const (
	// readsPerCall is how many connections are read from in one call, at most (a count).
	readsPerCall = 64

	// readSize is how much one of them may deliver by it, in bytes: most pipelines. What has more is read once more, alone.
	readSize = 16 << 10

	// readSkew keeps the buffers apart, in bytes: at multiples of a page all short requests would fall into the same few sets of the
	// processor's cache.
	readSkew = 192

	// fewestPerCall is from how many operations on the ring is worth its work (a count).
	fewestPerCall = 2
)

// many is what a loop needs for it.
type many struct {
	ring    *uring                // nil where there is none
	buffers []byte                // mapped: readsPerCall of readSize, each with readSkew behind it
	read    [readsPerCall]int32   // results, by place among the events
	written [eventsPerBatch]int32 // by place in the list of connections
	kept    []keptRead
}

// keptRead is what was read from a connection which the handler of another one has paused in the same batch.
type keptRead struct {
	c *Conn
	p []byte
}

// open makes the ring where the system lets it. Kernels before 5.18 do not, nor do the usual rules of Docker for its containers.
func (m *many) open() {
	ring, err := openUring(eventsPerBatch)
	if err != nil {
		return
	}
	m.buffers, err = unix.Mmap(-1, 0, readsPerCall*(readSize+readSkew), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		ring.close()
		return
	}
	m.ring = ring
}

func (m *many) close() {
	if m.ring != nil {
		m.ring.close()
		m.ring = nil
	}
	if m.buffers != nil {
		_ = unix.Munmap(m.buffers)
		m.buffers = nil
	}
}

func (m *many) buffer(at int) []byte {
	at *= readSize + readSkew
	return m.buffers[at : at+readSize : at+readSize]
}

// readMany reads from those connections of events, readsPerCall at most, that are to be read from.
func (p *poller) readMany(l *Loop, events []unix.EpollEvent) {
	m := &p.many
	for i := range events {
		m.read[i] = notDone
		if m.ring == nil || !readable(events[i].Events) {
			continue
		}
		if c := l.connOf(&events[i]); c != nil && c.reads() && !m.keeps(c) {
			m.ring.add(uringReceive, c.sock.fd, c.shorten(m.buffer(i)), 0, i)
		}
	}
	m.run(m.read[:])
}

// run does what was added to the ring, if it is worth it; what is left has notDone.
func (m *many) run(results []int32) {
	switch {
	case m.ring == nil:
	case m.ring.added < fewestPerCall:
		m.ring.added = 0
	case !m.ring.run(results):
		m.ring.close()
		m.ring = nil
	}
}

// taken is what was read for the event at a place; done: at all.
func (m *many) taken(at int) (buf []byte, n int, errno syscall.Errno, done bool) {
	if m.read[at] == notDone {
		return nil, 0, 0, false
	}
	n, errno = count(m.read[at])
	return m.buffer(at), n, errno, true
}

// keep stores what was read from a connection that has been paused since, and reports whether there was something.
func (m *many) keep(c *Conn, at int) bool {
	buf, n, _, _ := m.taken(at)
	if n == 0 || !c.paused {
		return false
	}
	m.kept = append(m.kept, keptRead{c, append([]byte(nil), buf[:n]...)})
	return true
}

// keeps reports whether something is stored for a connection. Nothing else is read from it before the next batch, which
// begins with that.
func (m *many) keeps(c *Conn) bool {
	for i := range m.kept {
		if m.kept[i].c == c {
			return true
		}
	}
	return false
}

// resumed makes sure that there is a next batch if something is stored for the connection.
func (m *many) resumed(c *Conn) {
	if m.keeps(c) {
		c.loop.postAlways(func() {})
	}
}

// deliverKept hands over what was put aside, before anything else is read.
func (m *many) deliverKept() {
	if len(m.kept) == 0 {
		return
	}
	list := m.kept
	m.kept = nil
	for _, k := range list {
		switch {
		case k.c.reads():
			k.c.deliver(k.p)
		case k.c.paused && !k.c.closed:
			m.kept = append(m.kept, k)
		}
	}
}

// flush writes the output of connections.
func (p *poller) flush(list []*Conn) {
	m := &p.many
	for len(list) > 0 {
		some := list[:min(len(list), eventsPerBatch)]
		list = list[len(some):]
		for i, c := range some {
			m.written[i] = notDone
			if m.ring == nil || c.closed {
				continue
			}
			if p := c.due(); len(p) > 0 {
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
				c.wrote(count(m.written[i]))
				c.flushed(true)
			}
		}
	}
}
