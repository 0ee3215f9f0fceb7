package driver

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

// Messages leave on a connection for each direction. Each has its length in front, in four bytes, little endian. What cannot be sent is lost: the protocol sends it again.

const (
	lengthBytes = 4
	// maxMessage bounds a message in bytes: a command and its results are as long as a request between nodes may be.
	maxMessage = bus.MaxPayload + 1<<20
	// readRoom is how many bytes are read at once. Messages are views of them.
	readRoom  = 64 << 10
	leastRoom = 4 << 10
	// redialMost is the longest wait between two dials.
	redialMost = time.Second
)

// peer is what this node sends to another one.
type peer struct {
	n  *Driver
	id ring.NodeID
	ch *bus.Channel

	round []byte   // messages of this round, and of earlier ones that were not urgent: the driver's own, as named and soon
	named *txn.Txn // the last transaction in them: other rounds may be lost
	soon  bool     // one of them is urgent
}

func (n *Driver) newPeer(id ring.NodeID) *peer {
	opt := &n.opt
	return &peer{n: n, id: id, ch: bus.NewChannel(opt.Context, bus.ChannelConfig{
		Peer: id, Dial: opt.Dial, Go: opt.Go, MaxBackoff: redialMost, NodeTimeout: opt.NodeTimeout,
		DialFailed: func(addr string, err error, persistent bool) {
			if persistent {
				opt.Unreachable(id, addr, err)
			}
		},
	})}
}

// send gives a message to the node that it is for.
func (n *Driver) send(m *txn.Message) {
	if n.isRepeated(m) {
		return
	}
	p := n.peers[m.To]
	if p == nil {
		p = n.newPeer(m.To)
		n.peers[m.To] = p
	}
	start := len(p.round)
	p.round = txn.AppendMessage(append(p.round, 0, 0, 0, 0), m, p.named)
	binary.LittleEndian.PutUint32(p.round[start:], uint32(len(p.round)-start-lengthBytes)) //nolint:gosec // at most maxMessage
	if len(p.round)-start > maxMessage {
		p.round = p.round[:start]
	} else if m.Txn != nil {
		p.named = m.Txn
	}
	p.soon = p.soon || isUrgent(m)
}

// isUrgent reports whether somebody waits for a message. Else it leaves with the next one, or at the next tick.
func isUrgent(m *txn.Message) bool {
	return (m.Kind != txn.Answer || m.Stand != txn.Settled) && (m.Kind != txn.Ask || m.Stand != txn.Everyone)
}

// flush has the messages of a round leave.
func (p *peer) flush(all bool) {
	if len(p.round) == 0 || !p.soon && !all {
		return
	}
	p.soon, p.named = false, nil
	at := p.n.m.IndexOf(p.id)
	if at == ring.None {
		p.round = p.round[:0]
		return
	}
	p.ch.SetAddr(p.n.m.Nodes[at].Bus)
	p.ch.Send(p.round)
	if p.round = p.round[:0]; cap(p.round) > readRoom {
		p.round = nil
	}
}

var errMessage = errors.New("together: a message is too long")

// Accept takes over a connection that another node has opened (bus kind 'T', handshake done), and returns when it ends.
func (n *Driver) Accept(nc net.Conn, from ring.NodeID) {
	defer bus.CloseWith(n.opt.Context, nc)()
	err := n.read(nc, from)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) && n.opt.Context.Err() == nil {
		n.opt.Logger.Warn("closing the connection by which a node sends messages about transactions", "node", from, "err", err)
	}
}

// read hands over what comes. All messages that have come whole are handed over together.
func (n *Driver) read(nc net.Conn, from ring.NodeID) error {
	var buf []byte // what has come of a message that is not whole, with room behind it; nothing is ever written over
	var list []txn.Message
	var named *txn.Txn
	var began time.Duration // when the long message in buf began to arrive; 0 = there is none
	for {
		need := lengthBytes
		if len(buf) >= lengthBytes {
			need += int(binary.LittleEndian.Uint32(buf))
		}
		if need > maxMessage {
			return errMessage
		}
		if cap(buf)-len(buf) < leastRoom { // a long message gets its room as it comes
			buf = longcopy.Append(longcopy.Room(len(buf)+max(readRoom, min(need-len(buf), len(buf)))), buf)
		}
		got, err := nc.Read(buf[len(buf):cap(buf)])
		if err != nil {
			return err
		}
		buf = buf[:len(buf)+got]
		if need >= longMessage {
			now := clock.Mono()
			began = cmp.Or(began, now)
			n.noteLong(began, now)
		}
		bytes := 0
		for len(buf) >= lengthBytes {
			size := int(binary.LittleEndian.Uint32(buf))
			if len(buf)-lengthBytes < size {
				break
			}
			m, err := txn.ParseMessage(buf[lengthBytes:lengthBytes+size:lengthBytes+size], named)
			if err != nil {
				return fmt.Errorf("together: %w", err)
			}
			if m.Txn != nil {
				named = m.Txn
			}
			m.From, m.To = from, n.opt.Self
			list, bytes, buf = append(list, m), bytes+size, buf[lengthBytes+size:]
		}
		if len(list) > 0 {
			began = 0
			n.receive(list, bytes)
			clear(list)
			list = list[:0]
		}
	}
}

// receive hands messages to the driver. If too many wait, they are lost.
func (n *Driver) receive(list []txn.Message, bytes int) {
	n.put(func(w *round) {
		if len(w.messages) < maxMessages && w.bytes < maxBytes {
			w.messages = append(w.messages, list...)
			w.bytes += bytes
		}
	})
}
