package broker

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/ring"
)

// Bounds of the wait before a source is dialled again. A node that has started dials the others, and that ends their wait.
const redialLeast, redialMost = 10 * time.Millisecond, time.Second

// maxUntold is how many bytes of wishes may wait for a source. Beyond that the connection is closed: the next one tells only what is wanted by then.
const maxUntold = 128 << 20

// source is another node, as far as this one wants its items.
type source struct {
	n  *Broker
	id ring.NodeID
	ch *bus.Channel

	synced    atomic.Uint64 // the highest number that it has sent back
	connected atomic.Bool
	heard     atomic.Bool  // it has confirmed all wishes on this connection
	refused   atomic.Bool  // the last dial has found no process, or one that stops
	givenUp   atomic.Bool  // nobody waits for it until it is connected again
	blocked   atomic.Bool  // it is not read, because the loops have not read what came before
	silent    atomic.Int32 // ticks since the last sign of life

	stream, at uint64 // what has been read, and how far; of the goroutine that reads
	dials      uint64 // see hello; of the same

	out   outlet   // wishes; its lock guards the rest
	conn  net.Conn // nil = there is none
	told  bool     // all wishes have been told on it
	round uint64   // counts connections; only the goroutine that reads changes it
}

func newSource(n *Broker, id ring.NodeID) *source {
	s := &source{n: n, id: id, dials: rand.Uint64()}
	s.ch = bus.NewChannel(n.opt.Context, bus.ChannelConfig{
		Peer: id, Dial: n.opt.Dial, MinBackoff: redialLeast, MaxBackoff: redialMost,
		DialFailed: func(_ string, err error, _ bool) {
			s.refused.Store(bus.Refused(err))
			n.Look()
		},
	})
	return s
}

// sharedConn is a connection on which wishes and acknowledgements take turns. The lock of a plain connection is not fair, so an acknowledgement would wait for all wishes.
type sharedConn struct {
	net.Conn
	writing sync.Mutex
}

func (c *sharedConn) Write(p []byte) (int, error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	return c.Conn.Write(p)
}

// tell sends a wish, if there is a connection.
func (s *source) tell(it *Item) {
	s.out.Lock()
	defer s.out.Unlock()
	switch {
	case s.conn == nil:
	case s.out.len() > maxUntold:
		s.hangUp()
	default:
		s.out.put(it)
	}
}

// sync asks the source to send the newest number back.
func (s *source) sync() {
	s.out.Lock()
	defer s.out.Unlock()
	if s.told && s.out.len() <= maxUntold {
		s.out.put(signal(frameSync, s.n.syncs.Load(), s.round))
	}
}

// hangUp closes the connection. The caller holds the lock.
func (s *source) hangUp() {
	if s.conn != nil {
		_ = s.conn.SetDeadline(time.Unix(1, 0)) // whoever reads it closes it: that may wait, and this must not
		s.conn, s.told = nil, false
		s.out.stop()
		s.out.queue = queue{}
	}
}

// dialSoon follows a sign that the node is there.
func (s *source) dialSoon() {
	if s.refused.Store(false); s.connected.Load() {
		s.sync() // if its machine has started anew, only a write shows that the connection is dead
		return
	}
	s.ch.RetryNow()
}

// serve reads a new connection until it ends. It reports whether the peer kept to the protocol.
func (s *source) serve(ctx context.Context, nc net.Conn) (useful bool) {
	s.refused.Store(false)
	defer s.n.Look()
	nc = &sharedConn{Conn: nc}
	r := &reader{r: nc, heard: func() { s.silent.Store(0) }}
	err := s.greet(nc, r)
	if err == nil {
		defer s.begin(nc)()
		if err = s.read(ctx, nc, r); !errors.Is(err, errFrame) {
			return true
		}
		s.stream = 0 // the same would come again
	}
	if errors.Is(err, errFrame) {
		s.n.opt.Logger.Warn("closing the connection by which a node sends messages", "node", s.id, "err", err)
	}
	return false
}

// greet asks for the rest of the stream, or for a new one.
func (s *source) greet(nc net.Conn, r *reader) error {
	if s.dials++; s.givenUp.Load() {
		s.stream = 0 // other nodes have gone on without it, so its old items would come behind newer ones
	}
	_ = nc.SetDeadline(time.Now().Add(bus.DialTimeout)) // if the connection is broken, the write says so
	if _, err := nc.Write(hello(s.stream, s.at, s.dials).appendTo(nil)); err != nil {
		return err
	}
	welcome, err := r.first(frameWelcome)
	if err != nil {
		return err
	}
	s.stream, s.at = welcome.Stamp.Origin, welcome.Stamp.Number
	return nc.SetDeadline(time.Time{})
}

// begin tells all wishes on a new connection. The result ends its use.
func (s *source) begin(nc net.Conn) (end func()) {
	s.out.Lock()
	s.conn = nc
	s.round++
	w := s.out.begin(nc, 0)
	s.givenUp.Store(false)
	s.silent.Store(0)
	s.out.Unlock()
	s.n.opt.Go(func() {
		s.out.pump(w, false)
		_ = nc.Close()
	})
	s.n.opt.Go(func() { s.tellAll(nc) })
	s.connected.Store(true)
	s.n.Look() // if it was given up, nobody counts its silence
	return func() {
		s.out.Lock()
		s.hangUp()
		s.out.Unlock()
		s.connected.Store(false)
		if s.heard.Swap(false) {
			s.n.inbox.force(&Item{Kind: Lost, Name: []byte(s.id)})
		}
	}
}

// tellAll sends this node's wishes, and then the first sync. What changes meanwhile is sent as well, under the same locks, so the last word on each name is true.
func (s *source) tellAll(nc net.Conn) {
	stands := func() (ok, crowded bool) {
		s.out.Lock()
		defer s.out.Unlock()
		return s.conn == nc, s.out.len() > highWater
	}
	s.n.wishes.each(func(kind Kind, p *part) bool {
		ok, crowded := stands()
		for ; ok && crowded; ok, crowded = stands() {
			time.Sleep(time.Millisecond)
		}
		p.RLock()
		defer p.RUnlock()
		n := 0
		for name := range p.by {
			if clients := p.by[name].clients(s.n.self); ok && clients > 0 {
				s.tell(wishFrame(kind, longcopy.View(name), clients))
			}
			if n++; n%sweepStep == 0 {
				p.RUnlock()
				p.RLock() // others get their turn in between
			}
		}
		return ok && s.n.self.wishes.Load() > 0
	})
	s.out.Lock()
	if s.conn == nc {
		s.told = true
	}
	s.out.Unlock()
	s.sync()
}

// read puts what comes into the inbox. It acknowledges that when the loops are near, so publishers go no faster than messages are given out.
func (s *source) read(ctx context.Context, nc net.Conn, r *reader) error {
	var ack []byte
	for {
		p, err := r.next()
		if err != nil {
			return err
		}
		if err := s.take(p); err != nil {
			return err
		}
		if s.n.inbox.lags.Load() {
			s.blocked.Store(true)
			s.n.inbox.await(ctx, s.n.inbox.mark())
			s.blocked.Store(false)
		}
		s.at += uint64(len(p))
		ack = signal(frameAck, s.at, 0).appendTo(ack[:0])
		if _, err := nc.Write(ack); err != nil {
			return err
		}
	}
}

func (s *source) take(p []byte) error {
	var it Item
	from := 0
	for at := 0; at < len(p); {
		size, _ := it.parse(p[at:])
		switch it.Kind {
		case Channel, Shard, Change, Tracked, Monitor:
		case frameSynced:
			s.n.inbox.addFrames(p[from:at])
			from = at + size
			if it.Stamp.Number == s.round && !s.heard.Swap(true) {
				s.n.inbox.force(&Item{Kind: Back, Name: []byte(s.id)})
			}
			if it.Stamp.Origin > s.synced.Load() {
				s.synced.Store(it.Stamp.Origin)
				s.n.wakeLoops()
			}
		default:
			return fmt.Errorf("%w: kind %d in a stream", errFrame, it.Kind)
		}
		at += size
	}
	s.n.inbox.addFrames(p[from:])
	return nil
}

// syncedUpTo is the highest number that all sources have sent back, as far as they are waited for.
func (n *Broker) syncedUpTo() uint64 {
	least := n.syncs.Load()
	for _, s := range *n.sources.Load() {
		if !s.givenUp.Load() {
			least = min(least, s.synced.Load())
		}
	}
	return least
}
