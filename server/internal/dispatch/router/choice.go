package router

import (
	"bytes"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// choice has a command take something from the first of its keys that has any.
//
// It has a lookout for each key. When a lookout has an offer, the choice takes the element with a command that does not wait. Only one such command is under way at a time, so the
// client never gets two elements. If somebody else has been faster, the lookout looks again.
type choice struct {
	s    *spread
	typ  store.Type // of the keys that can serve it
	keys []chosenKey

	first  int  // the keys before this one have nothing
	looked bool // it has been known of each key that it had nothing
	late   bool // the time was up before that
	taking int  // the key that something is being taken from, counted from 1; 0 = none
	busy   bool // lookouts are being sent
}

// chosenKey is what is known of a key.
type chosenKey struct {
	at      int // position among the arguments
	state   keyState
	refusal []byte // the error, if it is refused
}

type keyState uint8

const (
	unseen  keyState = iota
	without          // it has nothing
	offered
	refused // its lookout has ended with an error
)

func newChoice(s *spread, wait *command.Wait) *choice {
	c := &choice{s: s, typ: wait.Type, keys: make([]chosenKey, len(wait.Keys))}
	for i, at := range wait.Keys {
		c.keys[i].at = at
	}
	return c
}

func (c *choice) tags() int { return len(c.keys) + 1 }

// takeTag is the tag of the command that takes something. The lookouts have those below.
func (c *choice) takeTag() uint32 { return uint32(len(c.keys)) } //nolint:gosec // fewer than arguments

func (c *choice) begin() {
	c.busy = true
	for i := range c.keys {
		c.s.send(command.AppendLookout(nil, c.s.args[c.keys[i].at], c.typ), uint32(i), command.RequestID{}) //nolint:gosec // fewer than arguments
	}
	c.busy = false
	c.next()
}

// next takes from the first key that has something. As long as it is not known of an earlier key, it waits for the word of that.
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
			c.s.send(c.s.row.AppendAtOnce(nil, c.s.args, k.at), c.takeTag(), command.RequestID{})
			return
		}
	}
	if c.looked = true; c.late {
		c.s.Cancel(request.TimedOut)
	}
}

// offered is told whether a lookout has something.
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

// took follows the command that was to take something.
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
