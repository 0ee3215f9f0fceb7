package session

import (
	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
)

// Who has sent a request.
//
// The slow log names the client of a command. A request that is passed on does not carry that, because nearly none is slow. Instead the node that has run it asks
// back, just before the reply: by bus.FrameWho. The other node still has the request in flight then, and answers by bus.FrameClient.

// Identify implements request.Sender.
func (s *Session) Identify(_ uint32, tell func(addr, name string)) { tell(s.c.RemoteAddr(), s.Name()) }

// questions are what a node has asked a peer about its clients.
type questions struct {
	open   map[uint64]func(addr, name string) // by number: who waits for the answer
	last   uint64                             // number
	later  bool                               // a reply is being written into the output, so a question has to wait
	unsent []byte
}

// maxQuestions bounds the questions that a peer has not answered. It is as many as it may have requests in flight.
const maxQuestions = 64 << 10

// Identify implements request.Sender.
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

// ask sends the questions that have not been sent.
func (b *Peer) ask() {
	if len(b.who.unsent) == 0 {
		return
	}
	b.c.Reserve(len(b.who.unsent))
	b.c.Out = append(b.c.Out, b.who.unsent...)
	b.who.unsent = b.who.unsent[:0]
	b.c.Dirty()
}

// answered takes the answer to a question.
func (q *questions) answered(number uint64, payload []byte) {
	if tell := q.open[number]; tell != nil {
		delete(q.open, number)
		tell(bus.ParseClient(payload))
	}
}

// drop gives up all questions.
func (q *questions) drop() {
	for number := range q.open {
		q.answered(number, nil)
	}
}
