package broker

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
)

// Bounds of what waits in a stream, or in the inbox, in bytes.
const (
	// highWater is from where on no PUBLISH is run.
	highWater = 8 << 20
	// maxWaiting is beyond what items are lost. Only those come so far that cannot wait, such as notifications.
	maxWaiting = 256 << 20
)

// maxWishes bounds the wishes that another node may have: twice what it admits.
const maxWishes = 4 * (MaxChannels + MaxPatterns)

// listener is another node, as far as it wants items of this one. It lasts as long as its stream, which may be longer than a connection.
type listener struct {
	n      *Broker
	id     ring.NodeID
	stream uint64 // a random number, by which the node asks for the rest of the stream
	dial   uint64 // the number of its newest connection; the lock of the node guards it

	wishes atomic.Int64
	gone   atomic.Bool   // it has been given up: its wishes do not count
	acked  atomic.Uint64 // offset
	silent atomic.Int32  // ticks since the last sign of life

	out     outlet   // its lock guards the rest
	conn    net.Conn // nil = there is none
	round   uint32   // counts connections. On each the node tells all its wishes, and those of earlier rounds end
	told    bool     // it has done so on this connection
	wished  bool     // a wish has come since it was last sent a sign of life
	crowded bool     // it counts in Node.crowded
}

// send adds an item to the stream, with what share has returned for it.
func (l *listener) send(it *Item, frame []byte) {
	if l == l.n.self {
		l.n.inbox.add(it, frame)
		return
	}
	l.out.Lock()
	defer l.out.Unlock()
	switch {
	case l.gone.Load():
	case l.out.len() > maxWaiting || it.tooLong():
		l.n.miss(l.id, "too much is on its way")
		l.end()
	default:
		if l.put(it, frame); l.n.gathering.Load() == 0 {
			l.out.wake()
		}
	}
}

// put is send without a bound, and does not have the item written. The caller holds the lock.
func (l *listener) put(it *Item, frame []byte) {
	if l.out.len() == 0 {
		if l.n.unacked.Add(1); l.wishes.Load() == 0 {
			l.n.Look() // nobody has counted its silence so far
		}
	}
	if l.out.addShared(it, frame); !l.crowded && l.out.len() > highWater {
		l.crowded = true
		l.n.crowded.Add(1)
	}
}

// ack forgets what the node has. The caller holds the lock.
func (l *listener) ack(upTo uint64) {
	had := l.out.len()
	l.out.drop(upTo)
	l.acked.Store(l.out.start)
	if had > 0 && l.out.len() == 0 {
		l.n.unacked.Add(-1)
	}
	if l.crowded && l.out.len() <= highWater/2 {
		l.crowded = false
		l.n.crowded.Add(-1)
		l.n.wakeAll()
	}
	l.n.wakeLoops()
}

// hangUp closes the connection. The stream stays. The caller holds the lock.
func (l *listener) hangUp() {
	if l.conn != nil {
		_ = l.conn.SetDeadline(time.Unix(1, 0)) // whoever reads it closes it: that may wait, and this must not
		l.conn, l.told = nil, false
		l.out.stop()
	}
}

// end gives the node up. The caller holds the lock.
func (l *listener) end() {
	l.gone.Store(true)
	if tcp, ok := l.conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // else the system would deliver the rest when the network has healed, behind newer items of the next primary
	}
	l.hangUp()
	l.ack(l.out.end)
	l.n.Look() // which forgets its wishes
}

// mark is where the stream of a listener has ended at some time.
type mark struct {
	of  *listener
	end uint64
}

// marks appends a mark for each stream that is not acknowledged to its end.
func (n *Broker) marks(dst []mark) []mark {
	for _, l := range *n.listeners.Load() {
		l.out.Lock()
		if l.out.len() > 0 {
			dst = append(dst, mark{l, l.out.end})
		}
		l.out.Unlock()
	}
	return dst
}

// passed reports whether all nodes have come so far, or have been given up.
func passed(marks []mark) bool {
	for _, m := range marks {
		if m.of.acked.Load() < m.end {
			return false
		}
	}
	return true
}

// Accept takes over a connection that another node has opened (bus kind 'N', handshake done), and returns when it ends.
func (n *Broker) Accept(nc net.Conn, from ring.NodeID) {
	defer bus.CloseWith(n.opt.Context, nc)()
	if err := n.serve(nc, from); errors.Is(err, errFrame) {
		n.opt.Logger.Warn("closing the connection by which a node asks for messages", "node", from, "err", err)
	}
}

func (n *Broker) serve(nc net.Conn, from ring.NodeID) error {
	_ = nc.SetDeadline(time.Now().Add(bus.DialTimeout)) // if the connection is broken, the read says so
	r := reader{r: nc, heard: func() {}}
	first, err := r.first(frameHello)
	if err != nil {
		return err
	}
	if len(first.Name) != 8 {
		return fmt.Errorf("%w: a greeting without a number", errFrame)
	}
	_ = nc.SetDeadline(time.Time{})
	l, at, round, w := n.welcome(nc, from, first.Stamp, binary.LittleEndian.Uint64(first.Name))
	if l == nil {
		return nil
	}
	r.heard = func() { l.silent.Store(0) }
	n.opt.Go(func() {
		if _, err := nc.Write(signal(frameWelcome, l.stream, at).appendTo(nil)); err == nil {
			l.out.pump(w, true)
		}
		_ = nc.Close()
	})
	defer func() {
		l.out.Lock()
		defer l.out.Unlock()
		if l.conn == nc {
			l.hangUp()
		}
		n.Look()
	}()
	for {
		p, err := r.next()
		for it := new(Item); len(p) > 0 && err == nil; {
			size, _ := it.parse(p)
			p, err = p[size:], l.take(it, round)
		}
		if err != nil {
			return err
		}
	}
}

// welcome goes on with the stream that a node names, or begins a new one. It returns nil for a node that is no member, and for a connection that a later one has passed.
func (n *Broker) welcome(nc net.Conn, from ring.NodeID, hello Stamp, dial uint64) (l *listener, at uint64, round uint32, w *writer) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if from == n.opt.Self || n.opt.Map().IndexOf(from) == ring.None {
		return nil, 0, 0, nil
	}
	defer n.Look()
	if s := n.mu.sources[from]; s != nil {
		s.dialSoon()
	}
	if l = n.mu.listeners[from]; l != nil {
		if l.dial-dial < math.MaxUint32 {
			return nil, 0, 0, nil
		}
		l.out.Lock()
		if l.gone.Load() || l.stream != hello.Origin || hello.Number < l.out.start || hello.Number > l.out.end {
			l.out.Unlock()
			n.forget(l)
			l = nil
		}
	}
	if l == nil {
		l, hello.Number = &listener{n: n, id: from, stream: rand.Uint64() | 1}, 0
		n.mu.listeners[from] = l
		n.showListeners()
		l.out.Lock()
	}
	defer l.out.Unlock()
	l.hangUp()
	l.ack(hello.Number)
	l.silent.Store(0)
	l.conn, l.dial = nc, dial
	l.round++
	return l, hello.Number, l.round, l.out.begin(nc, hello.Number)
}

var errReplaced = errors.New("news: the connection has been replaced")

// take goes by a frame that has come in a round.
func (l *listener) take(it *Item, round uint32) error {
	if it.Kind == frameWish {
		return l.wish(it, round)
	}
	if it.Kind == frameSync && !l.hasTold(round) {
		if round > 1 {
			l.n.wishes.sweep(l, round)
		}
		defer l.n.Look()
	}
	l.out.Lock()
	defer l.out.Unlock()
	switch {
	case l.round != round || l.conn == nil:
		return errReplaced
	case it.Kind == frameSync && l.out.len() <= 2*maxWaiting:
		l.told = true
		l.answer(it.Stamp)
	case it.Kind == frameAck && it.Stamp.Origin <= l.out.end:
		l.ack(it.Stamp.Origin)
	default:
		return fmt.Errorf("%w: kind %d, number %d", errFrame, it.Kind, it.Stamp.Origin)
	}
	return nil
}

// answer sends the numbers of a sync back. Without numbers it is only a sign of life. The caller holds the lock.
func (l *listener) answer(numbers Stamp) {
	l.wished = false
	l.put(&Item{Kind: frameSynced, Stamp: numbers}, nil)
	l.out.wake()
}

func (l *listener) hasTold(round uint32) bool {
	l.out.Lock()
	defer l.out.Unlock()
	return l.told || l.round != round
}

func (l *listener) wish(it *Item, round uint32) error {
	t, clients := &l.n.wishes, it.Stamp.Number
	if it.Stamp.Origin >= kinds || t.parts[it.Stamp.Origin] == nil || clients > math.MaxUint32 || len(it.Name) > MaxName ||
		l.wishes.Load() > maxWishes || t.bytes.Load() > 4*MaxNameBytes {
		return fmt.Errorf("%w: a wish of kind %d for %d bytes, or too many", errFrame, it.Stamp.Origin, len(it.Name))
	}
	kind := Kind(it.Stamp.Origin)
	p := t.partOf(kind, it.Name)
	p.Lock()
	defer p.Unlock()
	l.out.Lock() // until the wish is noted, or a sweep could miss it
	defer l.out.Unlock()
	if l.round != round || l.conn == nil {
		return errReplaced
	}
	if l.wishes.Load() == 0 {
		defer l.n.Look() // signs of life are expected from now on
	}
	l.wished = true
	t.set(kind, p, string(it.Name), wish{of: l, clients: uint32(clients), round: round})
	return nil
}
