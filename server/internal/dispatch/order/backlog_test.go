package order

import (
	"math"
	"slices"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// client uses a Pipeline and a Backlog as a session does, and checks each dispatch against all earlier requests.
type client struct {
	t       *testing.T
	direct  Pipeline
	backlog Backlog[*pending]
	ring    []*pending
	head    uint32
	epoch   uint64
}

type pending struct {
	call
	postponed, sent, done bool
}

// declared returns the footprint of a request that has not been routed.
func (c call) declared() Footprint {
	if c.split {
		return Footprint{c.Kind, c.uses}
	}
	return c.Footprint
}

func newClient(t *testing.T) *client { return &client{t: t, head: math.MaxUint32 - 1000} }

func (c *client) tail() uint32 { return c.head + uint32(len(c.ring)) }

func (c *client) forget() {
	for i, p := range []*Pipeline{&c.direct, &c.backlog.Sent} {
		p.Forget(c.head, c.tail(), func(pos uint32) bool {
			r := c.ring[pos-c.head]
			return !r.done && r.postponed == (i == 1)
		})
	}
}

// submit returns nil if the request must park.
func (c *client) submit(next call) *pending {
	if len(c.ring) == 0 {
		c.direct.Reset(c.epoch, c.head)
	}
	if c.direct.Epoch != c.epoch {
		return nil
	}
	c.forget()
	r, f := &pending{call: next}, next.declared()
	r.tag = c.tail()
	r.postponed = c.backlog.Delays(f, c.epoch) || c.direct.Delays(f, c.epoch)
	if c.ring = append(c.ring, r); r.postponed {
		c.backlog.Add(Entry[*pending]{Footprint: f, Pos: r.tag, Request: r}, &c.direct)
	} else {
		c.send(r, &c.direct)
	}
	return r
}

func (c *client) send(r *pending, p *Pipeline) {
	r.sent, r.epoch, p.Epoch = true, c.epoch, c.epoch
	for _, earlier := range c.ring[:r.tag-c.head] {
		a := earlier.call
		if !earlier.sent {
			a.epoch = math.MaxUint64 // it is on no path
		}
		if !earlier.done && (mayReorder(a, r.call) || Conflict(a.Footprint, r.declared())) {
			c.t.Fatalf("%+v can overtake %+v", r, earlier)
		}
	}
	p.Add(r.tag, r.Footprint)
}

func (c *client) drain() {
	for c.forget(); c.backlog.Len() > 0; c.backlog.Pop() {
		e := c.backlog.Entries()[0]
		if !c.backlog.Ready(e.Footprint, &c.direct, c.epoch) {
			if e.Pos == c.head {
				c.t.Fatalf("%+v waits for no earlier request", e.Request)
			}
			return
		}
		c.send(e.Request, &c.backlog.Sent)
	}
}

func (c *client) inFlight() []*pending {
	return slices.DeleteFunc(slices.Clone(c.ring), func(r *pending) bool { return !r.sent || r.done })
}

func (c *client) answer(r *pending) {
	r.done = true
	c.direct.EndTxn(r.tag)
	c.backlog.Sent.EndTxn(r.tag)
	for len(c.ring) > 0 && c.ring[0].done {
		c.ring, c.head = c.ring[1:], c.head+1
	}
}

// TestBacklogCoversModel submits random requests, answers them in any order, and changes the map.
func TestBacklogCoversModel(t *testing.T) {
	rng, c := testenv.Rand(t), newClient(t)
	calls := slices.DeleteFunc(allCalls(), func(c call) bool { return c.is(Local, Subscribe, Alone) })
	overtook := 0
	for range 100_000 {
		switch n := rng.IntN(100); {
		case n == 0:
			c.epoch++
		case n < 35 && len(c.ring) < 12:
			if r := c.submit(calls[rng.IntN(len(calls))]); r != nil && r.sent && c.backlog.Len() > 0 {
				overtook++
			}
		case n < 60:
			c.drain()
		default:
			if list := c.inFlight(); len(list) > 0 {
				c.answer(list[rng.IntN(len(list))])
			}
		}
	}
	if overtook == 0 {
		t.Error("no request overtook the backlog")
	}
}

func callOn(k Kind, slots ...uint16) call { return call{Footprint: Footprint{k, slots}, uses: slots} }

// TestBusyConnectionForgets submits further jobs in each round trip, so that some reply is always pending.
func TestBusyConnectionForgets(t *testing.T) {
	for _, announce := range []Kind{Push, ZAdd, XAdd, Publish} {
		c := newClient(t)
		for round := range uint16(100) {
			previous := c.tail()
			for job := range uint16(20) {
				c.submit(callOn(Write, 1+round*20+job))
				c.submit(callOn(announce, 0))
			}
			c.drain()
			for _, r := range c.inFlight() {
				c.answer(r)
			}
			if len(c.ring) == 0 || Before(c.head, previous) {
				t.Fatalf("kind %d: a job of round %d does not take two round trips", announce, round)
			}
		}
	}
}
