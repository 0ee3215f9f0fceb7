package driver

import (
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

// Each direction has its own connection. A message has a four-byte, little-endian length prefix. Delivery is best
// effort, because the protocol resends.

const (
	lengthBytes = 4
	// maxMessage limits a message in bytes. It fits the largest forwarded request or reply.
	maxMessage = bus.MaxPayload + 1<<20
	// readBufferSize is the size of a read buffer, which decoded messages alias.
	readBufferSize   = 64 << 10
	minReadSize      = 4 << 10
	maxRedialBackoff = time.Second
)

// peer is the outgoing connection to another node.
type peer struct {
	driver *Driver
	id     ring.NodeID
	ch     *bus.Channel

	unflushed []byte   // encoded messages that are not flushed yet
	lastTxn   *txn.Txn // last Txn encoded since the last flush; later messages may refer to it
	urgent    bool     // a client may be waiting for one of the buffered messages
}

func (d *Driver) newPeer(id ring.NodeID) *peer {
	opt := &d.opt
	return &peer{driver: d, id: id, ch: bus.NewChannel(opt.Context, bus.ChannelConfig{
		Peer: id, Dial: opt.Dial, Go: opt.Go, MaxBackoff: maxRedialBackoff, NodeTimeout: opt.NodeTimeout,
		DialFailed: func(addr string, err error, persistent bool) {
			if persistent {
				opt.Unreachable(id, addr, err)
			}
		},
	})}
}

// send buffers a message for its peer.
func (d *Driver) send(m *txn.Message) {
	if d.isRepeated(m) {
		return
	}
	p := d.peers[m.To]
	if p == nil {
		p = d.newPeer(m.To)
		d.peers[m.To] = p
	}
	start := len(p.unflushed)
	p.unflushed = txn.AppendMessage(append(p.unflushed, 0, 0, 0, 0), m, p.lastTxn)
	binary.LittleEndian.PutUint32(p.unflushed[start:], uint32(len(p.unflushed)-start-lengthBytes))
	if len(p.unflushed)-start > maxMessage {
		p.unflushed = p.unflushed[:start]
	} else if m.Txn != nil {
		p.lastTxn = m.Txn
	}
	p.urgent = p.urgent || isUrgent(m)
}

// isUrgent reports whether a client may be waiting for m. Cleanup messages wait for the next flush or tick.
func isUrgent(m *txn.Message) bool {
	return (m.Kind != txn.MsgStatus || m.Status != txn.Settled) && (m.Kind != txn.MsgQuery || m.Status != txn.AllSettled)
}

// flush sends the buffered messages if one is urgent or all is set.
func (p *peer) flush(all bool) {
	if len(p.unflushed) == 0 || !p.urgent && !all {
		return
	}
	p.urgent, p.lastTxn = false, nil
	at := p.driver.m.IndexOf(p.id)
	if at == ring.None {
		p.unflushed = p.unflushed[:0]
		return
	}
	p.ch.SetAddr(p.driver.m.Nodes[at].Bus)
	p.ch.Send(p.unflushed)
	if p.unflushed = p.unflushed[:0]; cap(p.unflushed) > readBufferSize {
		p.unflushed = nil
	}
}

var errMessage = errors.New("transaction message too long")

// Accept reads from an authenticated bus.KindTxn connection until it ends.
func (d *Driver) Accept(nc net.Conn, from ring.NodeID) {
	defer bus.CloseWith(d.opt.Context, nc)()
	err := d.read(nc, from)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) && d.opt.Context.Err() == nil {
		d.opt.Logger.Warn("closing an inbound transaction connection", "node", from, "err", err)
	}
}

// read decodes messages, and queues those of each read together.
func (d *Driver) read(nc net.Conn, from ring.NodeID) error {
	var buf []byte // incomplete message; consumed bytes are never overwritten
	var list []txn.Message
	var lastTxn *txn.Txn
	var began time.Duration // when the long message in buf began to arrive; 0 = there is none
	for {
		need := lengthBytes
		if len(buf) >= lengthBytes {
			need += int(binary.LittleEndian.Uint32(buf))
		}
		if need > maxMessage {
			return errMessage
		}
		if cap(buf)-len(buf) < minReadSize { // grow only as the bytes arrive
			buf = longcopy.Append(longcopy.Alloc(len(buf)+max(readBufferSize, min(need-len(buf), len(buf)))), buf)
		}
		got, err := nc.Read(buf[len(buf):cap(buf)])
		if err != nil {
			return err
		}
		buf = buf[:len(buf)+got]
		if need >= longMessage {
			now := clock.Mono()
			began = cmp.Or(began, now)
			d.recordLongRead(began, now)
		}
		bytes := 0
		for len(buf) >= lengthBytes {
			size := int(binary.LittleEndian.Uint32(buf))
			if len(buf)-lengthBytes < size {
				break
			}
			m, err := txn.ParseMessage(buf[lengthBytes:lengthBytes+size:lengthBytes+size], lastTxn)
			if err != nil {
				return err
			}
			if m.Txn != nil {
				lastTxn = m.Txn
			}
			m.From, m.To = from, d.opt.Self
			list, bytes, buf = append(list, m), bytes+size, buf[lengthBytes+size:]
		}
		if len(list) > 0 {
			began = 0
			d.receive(list, bytes)
			clear(list)
			list = list[:0]
		}
	}
}

// receive queues messages for the driver, or drops them if the queue is full.
func (d *Driver) receive(list []txn.Message, bytes int) {
	d.put(func(w *round) {
		if len(w.messages) < maxMessages && w.bytes < maxBytes {
			w.messages = append(w.messages, list...)
			w.bytes += bytes
		}
	})
}
