package router

import (
	"bytes"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// multiPop is the waitStrategy of commands such as BLPOP, which pop from their first non-empty key.
//
// It registers a passive waiter per key, and on a wake-up pops with a non-blocking command. Only one pop is in flight
// at a time, so the client never gets two elements. If another client was faster, the waiter checks again.
type choice struct {
	s    *spread
	typ  store.Type // the type that the keys must have
	keys []chosenKey

	first  int  // all keys before this index are empty
	looked bool // every key has been found empty once
	late   bool // the timeout expired before allChecked
	taking int  // index + 1 of the key being popped; 0 = none
	busy   bool // the passive waiters are being dispatched
}

type chosenKey struct {
	at      int // position among the arguments
	state   keyState
	refusal []byte // set for keyFailed
}

type keyState uint8

const (
	unseen keyState = iota
	without
	offered
	refused // the passive waiter ended with an error
)

func newChoice(s *spread, wait *command.Wait) *choice {
	c := &choice{s: s, typ: wait.Type, keys: make([]chosenKey, len(wait.Keys))}
	for i, at := range wait.Keys {
		c.keys[i].at = at
	}
	return c
}

func (c *choice) tags() int { return len(c.keys) + 1 }

// popTag returns the tag of the pop. The passive waiters are tagged with their key's index.
func (c *choice) takeTag() uint32 { return uint32(len(c.keys)) } //nolint:gosec // fewer than arguments

func (c *choice) begin() {
	c.busy = true
	for i := range c.keys {
		c.s.send(command.AppendPassiveWait(nil, c.s.args[c.keys[i].at], c.typ), uint32(i), command.RequestID{}) //nolint:gosec // fewer than arguments
	}
	c.busy = false
	c.next()
}

// next pops from the first key that has data, once all earlier keys are known to be empty.
func (c *choice) next() {
	if c.busy || c.s.over || c.taking > 0 {
		return
	}
	for ; c.first < len(c.keys); c.first++ {
		k := &c.keys[c.first]
		switch k.state {
		case unseen:
			return
		case refused:
			c.s.end(k.refusal)
			return
		case offered:
			c.taking = c.first + 1
			c.s.send(c.s.row.AppendNonBlocking(nil, c.s.args, k.at), c.takeTag(), command.RequestID{})
			return
		}
	}
	if c.looked = true; c.late {
		c.s.Cancel(request.TimedOut)
	}
}

func (c *choice) offered(tag uint32, something bool) {
	c.keys[tag].state = without
	if something {
		c.keys[tag].state, c.first = offered, min(c.first, int(tag))
	}
	c.next()
}

func (c *choice) complete(tag uint32, reply []byte) {
	if tag == c.takeTag() {
		c.took(reply)
		return
	}
	c.keys[tag].state, c.keys[tag].refusal = refused, bytes.Clone(reply)
	c.first = min(c.first, int(tag))
	c.next()
}

// popped handles the reply to the pop.
func (c *choice) took(reply []byte) {
	i := c.taking - 1
	c.taking = 0
	k, s := &c.keys[i], c.s
	answer, ok := s.row.AppendPopped(s.l.req.Buffers.Get(), s.args[k.at], reply)
	switch {
	case ok:
		s.end(answer)
	case s.ending != nil:
		s.end(s.ending.Reply(s.Proto))
	default:
		if k.state == offered {
			k.state = without
		}
		if p, ok := s.l.req.Waits.Get(request.ID{To: s, Tag: uint32(i)}).(request.Lookout); ok && !c.late { //nolint:gosec // fewer than arguments
			p.LookAgain()
		}
		c.next()
	}
	s.l.req.Buffers.Put(answer)
}

func (c *choice) leave() {
	if c.taking == 0 || c.s.l.withdraw(request.ID{To: c.s, Tag: c.takeTag()}) {
		c.s.end(c.s.ending.Reply(c.s.Proto))
	}
}
