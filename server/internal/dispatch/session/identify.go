package session

import (
	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
)

// Identify implements request.Identifier.
func (s *Session) Identify(_ uint32, tell func(addr, name string)) { tell(s.c.RemoteAddr(), s.Name()) }

// clientLookups tracks the queries to a peer about which client sent a request, for the slow log. Few requests are
// slow, so they do not carry this. The query is sent just before the reply, while the peer still knows the request.
type questions struct {
	open   map[uint64]func(addr, name string) // callbacks by query number
	last   uint64                             // number of the latest query
	later  bool                               // a reply frame is being written, so queries must wait
	unsent []byte
}

// maxClientLookups limits the unanswered queries to a peer. It equals proxy.MaxInflight.
const maxQuestions = 64 << 10

// Identify implements request.Identifier.
func (b *Peer) Identify(id uint32, tell func(addr, name string)) {
	q := &b.who
	if b.closed || len(q.open) >= maxQuestions || b.l.node.Level() < feature.ClientLookup {
		tell("", "")
		return
	}
	if q.open == nil {
		q.open = map[uint64]func(addr, name string){}
	}
	q.last++
	q.open[q.last] = tell
	if q.unsent = bus.AppendHeader(q.unsent, bus.Header{ID: id, Type: bus.FrameWho, Epoch: q.last}); !q.later {
		b.ask()
	}
}

func (b *Peer) ask() {
	if len(b.who.unsent) == 0 {
		return
	}
	b.c.Reserve(len(b.who.unsent))
	b.c.Out = append(b.c.Out, b.who.unsent...)
	b.who.unsent = b.who.unsent[:0]
	b.c.Dirty()
}

func (q *questions) answered(number uint64, payload []byte) {
	if tell := q.open[number]; tell != nil {
		delete(q.open, number)
		tell(bus.ParseClient(payload))
	}
}

// drop resolves all open queries as unknown.
func (q *questions) drop() {
	for number := range q.open {
		q.answered(number, nil)
	}
}
