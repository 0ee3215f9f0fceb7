package driver

import (
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/netloop"
)

// inbound decodes a peer's messages on an event loop.
type inbound struct {
	loop    *Loop
	from    ring.NodeID
	partial []byte // an incomplete message
	lastTxn *txn.Txn
	began   time.Duration // when the long message in partial began to arrive; 0 = there is none
}

// Accept returns the handler of an authenticated bus.KindTxn connection.
func (l *Loop) Accept(from ring.NodeID) netloop.Handler { return &inbound{loop: l, from: from} }

func (in *inbound) Data(c *netloop.Conn, p []byte) {
	if err := in.read(p); err != nil {
		c.Close(err)
		return
	}
	c.ReadLong(in.began != 0)
	if l := in.loop; l.driver.opt.MemoryLags() {
		c.Pause()
		l.paced = append(l.paced, c)
		l.ev.TickBy(l.ev.Mono() + pacedReadInterval)
	}
}

// pacedReadInterval is the time between reads while keys are evicted for large transactions. A participant cannot
// refuse those, and must keep reading, or they would time out.
const pacedReadInterval = 5 * time.Millisecond

// Tick allows the paced connections their next read.
func (l *Loop) Tick() {
	paced := l.paced
	l.paced = nil
	for _, c := range paced {
		if !c.Closed() {
			c.Resume()
		}
	}
}

// ArrivingBytes returns the memory that the peers' messages will have taken once they have run. Their arguments are
// copied into keys, a prepare record and a replication stream.
func (d *Driver) ArrivingBytes() int64 { return 4 * d.arrived.Load() }

func (*inbound) Drained(*netloop.Conn) {}

func (in *inbound) Close(_ *netloop.Conn, err error) {
	in.loop.driver.arrived.Add(-int64(len(in.partial)))
	in.partial = nil
	if opt := &in.loop.driver.opt; err != nil && !errors.Is(err, io.EOF) && opt.Context.Err() == nil {
		opt.Logger.Warn("closing an inbound transaction connection", "node", in.from, "err", err)
	}
}

var errMessage = errors.New("transaction message too long")

// messageSize returns the size of the first message in p, including its length prefix, as far as it is known.
func messageSize(p []byte) int {
	if len(p) < lengthBytes {
		return lengthBytes
	}
	return lengthBytes + int(min(binary.LittleEndian.Uint32(p), maxMessage))
}

// read queues the messages that p completes, or drops them if the queue is full.
func (in *inbound) read(p []byte) (err error) {
	d := in.loop.driver
	buf := bus.AppendPartial(in.partial, p, messageSize(in.partial)) // messages alias it, so it is never reused
	if messageSize(buf) >= longMessage {
		now := clock.Mono()
		in.began = cmp.Or(in.began, now)
		d.recordLongRead(in.began, now)
	}
	queued := 0
	if len(buf) >= messageSize(buf) {
		in.loop.put(func(w *round) {
			before := w.bytes
			buf, err = in.decode(w, buf)
			queued = w.bytes - before
		})
		in.began, buf = 0, longcopy.Append(nil, buf)
	}
	d.arrived.Add(int64(queued + len(buf) - len(in.partial)))
	if in.partial = buf; messageSize(buf) > maxMessage {
		return errMessage
	}
	return err
}

// decode adds the complete messages of buf to w, and returns the rest.
func (in *inbound) decode(w *round, buf []byte) ([]byte, error) {
	fits := len(w.messages) < maxMessages && w.bytes < maxBytes
	for size := messageSize(buf); size <= len(buf); size = messageSize(buf) {
		m, err := txn.ParseMessage(buf[lengthBytes:size:size], in.lastTxn)
		if err != nil {
			return nil, err
		}
		m.From, m.To = in.from, in.loop.driver.opt.Self
		if buf, in.lastTxn = buf[size:], cmp.Or(m.Txn, in.lastTxn); fits {
			if len(w.messages) == cap(w.messages) { // append would grow by a quarter, and copy a burst five times
				w.messages = slices.Grow(w.messages, len(w.messages))
			}
			w.messages, w.bytes = append(w.messages, m), w.bytes+size
		}
	}
	return buf, nil
}
