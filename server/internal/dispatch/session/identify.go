package session

import (
	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
)

// Identify implements request.Identifier.
func (s *Session) Identify(_ uint32, report func(addr, name string)) {
	report(s.c.RemoteAddr(), s.Name())
}

// clientLookups tracks the queries to a peer about which client sent a request, for the slow log. Few requests are
// slow, so they do not carry this. The query is sent just before the reply, while the peer still knows the request.
type clientLookups struct {
	open      map[uint64]func(addr, name string) // callbacks by query number
	last      uint64                             // number of the latest query
	deferSend bool                               // a reply frame is being written, so queries must wait
	unsent    []byte
}

// maxClientLookups limits the unanswered queries to a peer. It equals proxy.MaxInflight.
const maxClientLookups = 64 << 10

// Identify implements request.Identifier.
func (pr *Peer) Identify(id uint32, report func(addr, name string)) {
	q := &pr.lookups
	if pr.closed || len(q.open) >= maxClientLookups || pr.mgr.shared.Level() < feature.ClientLookup {
		report("", "")
		return
	}
	if q.open == nil {
		q.open = map[uint64]func(addr, name string){}
	}
	q.last++
	q.open[q.last] = report
	if q.unsent = bus.AppendHeader(q.unsent, bus.Header{ID: id, Type: bus.FrameClientQuery, Epoch: q.last}); !q.deferSend {
		pr.sendLookups()
	}
}

func (pr *Peer) sendLookups() {
	if len(pr.lookups.unsent) == 0 {
		return
	}
	pr.c.Reserve(len(pr.lookups.unsent))
	pr.c.Out = append(pr.c.Out, pr.lookups.unsent...)
	pr.lookups.unsent = pr.lookups.unsent[:0]
	pr.c.Dirty()
}

func (q *clientLookups) resolve(number uint64, payload []byte) {
	if report := q.open[number]; report != nil {
		delete(q.open, number)
		report(bus.ParseClient(payload))
	}
}

// drop resolves all open queries as unknown.
func (q *clientLookups) drop() {
	for number := range q.open {
		q.resolve(number, nil)
	}
}
