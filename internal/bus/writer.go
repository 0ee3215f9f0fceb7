package bus

import (
	"net"

	"github.com/ringcache/ringcache/internal/longcopy"
)

const (
	// maxUnsent is the number of queued bytes at which Send drops messages. One Send may exceed it.
	maxUnsent = 64 << 20
	// MaxReused is the capacity in bytes up to which a write buffer is reused.
	MaxReused = 64 << 10
)

// writer is the state of Channel.Send. The channel's mutex guards it.
type writer struct {
	nc      net.Conn         // nil while disconnected
	try     func([]byte) int // nc's TryWriter
	unsent  []byte
	writing bool     // a goroutine is draining unsent
	torn    net.Conn // if set, unsent starts in the middle of a message that began on this connection
}

// Send writes p, which must consist of whole messages, to the peer. It never blocks: what the socket does not take at
// once is copied to a bounded queue, which a goroutine drains. If p is longer than [MaxReused], the queue may take p
// itself, so the caller must not use its buffer again.
//
// Delivery is best effort. Messages are dropped if the queue is full, the peer is unreachable or the connection breaks.
// A connection never starts in the middle of a message. The peer must not write to the connection.
func (c *Channel) Send(p []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	w, sent := &c.out, 0
	if !w.writing && w.try != nil {
		if sent = w.try(p); sent > 0 && sent < len(p) {
			w.torn = w.nc
		}
	}
	switch rest := p[sent:]; {
	case len(w.unsent) == 0 && len(rest) > MaxReused:
		w.unsent = rest
	case len(w.unsent) < maxUnsent:
		w.unsent = longcopy.Append(w.unsent, rest)
	}
	if !w.writing && len(w.unsent) > 0 {
		w.writing = true
		c.cfg.Go(c.drain)
	}
}

// drain writes the queue until it is empty.
func (c *Channel) drain() {
	var spare []byte
	for w := &c.out; ; {
		c.mu.Lock()
		out, nc, torn := w.unsent, w.nc, w.torn
		w.unsent, w.torn, w.writing = spare[:0], nil, len(out) > 0
		c.mu.Unlock()
		if len(out) == 0 {
			return
		}
		if nc == nil {
			nc = c.connect()
		}
		if nc != nil && (torn == nil || torn == nc) {
			if _, err := nc.Write(out); err != nil {
				c.disconnect(nc)
			}
		}
		if spare = out; cap(spare) > MaxReused {
			spare = nil
		}
	}
}

// connect dials for Send. It returns nil if no dial is due or the dial fails.
func (c *Channel) connect() net.Conn {
	addr, due := c.beginDial()
	if !due {
		return nil
	}
	nc, err := c.dial(addr)
	if err != nil {
		c.dialFailed(addr, err)
		return nil
	}
	if !c.Opened() {
		_ = nc.Close()
		return nil
	}
	if raw := rawConn(Socket(nc)); raw != nil {
		setUserTimeout(raw, silentTimeouts*c.cfg.NodeTimeout)
	}
	c.mu.Lock()
	c.out.nc, c.out.try = nc, TryWriter(nc)
	c.mu.Unlock()
	c.cfg.Go(func() {
		defer CloseWith(c.ctx, nc)()
		_, _ = nc.Read(make([]byte, 1)) // returns when the connection ends
		c.disconnect(nc)
	})
	return nc
}

func (c *Channel) disconnect(nc net.Conn) {
	_ = nc.Close()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.out.nc == nc {
		c.out.nc, c.out.try = nil, nil
		c.lostLocked(true)
	}
}
