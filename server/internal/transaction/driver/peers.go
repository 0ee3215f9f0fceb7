package driver

import (
	"encoding/binary"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

// Each direction has its own connection. A message has a four-byte, little-endian length prefix. Delivery is best
// effort, because the protocol resends.

const (
	lengthBytes = 4
	// maxMessage limits a message in bytes. It fits the largest forwarded request or reply.
	maxMessage       = bus.MaxPayload + 1<<20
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
	if size := len(m.Command) + len(m.Result) + len(m.Reply); size >= longMessage {
		const others = 256 << 10 // bytes for the slots, and for the messages that follow
		p.unflushed = longcopy.GrowPrivate(p.unflushed, size+others)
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
	settlesOne := m.Kind == txn.MsgStatus && m.Status == txn.Settled
	settlesAll := m.Kind == txn.MsgQuery && m.Status == txn.AllSettled
	return !settlesOne && !settlesAll
}

func (d *Driver) flushPeers(all bool) {
	for _, p := range d.peers {
		p.flush(all)
	}
}

// flush sends the buffered messages if one is urgent or all is set. It drops a peer that has left the cluster.
func (p *peer) flush(all bool) {
	if !p.urgent && !all {
		return
	}
	p.urgent, p.lastTxn = false, nil
	at := p.driver.m.IndexOf(p.id)
	if at == ring.None {
		p.ch.Close()
		delete(p.driver.peers, p.id)
		return
	}
	if len(p.unflushed) == 0 {
		return
	}
	p.ch.SetAddr(p.driver.m.Nodes[at].Bus)
	p.ch.Send(p.unflushed)
	if p.unflushed = p.unflushed[:0]; cap(p.unflushed) > bus.MaxReused {
		p.unflushed = nil
	}
}
