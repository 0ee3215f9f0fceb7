package session

import (
	"slices"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// Transactions over several nodes in a pipeline.
//
// Such a transaction takes several exchanges between nodes. What the client has sent behind it goes on meanwhile, if it is about other slots: else it could be done first.

type apartRequest struct {
	pos   uint32
	slots []uint16
}

// maxApart is how many there may be, so that it does not take long to look through them.
const maxApart = 64

// goesOn notes a transaction that others may pass, unless it has been answered already. Nothing passes a convoy.
func (o *output) goesOn(r *request.Request) {
	if !r.Sent {
		return
	}
	if r.Row.IsConvoy() {
		o.s.barrier = true
		return
	}
	o.at(r.Tag).apart = true
	o.apart = append(o.apart, apartRequest{r.Tag, slices.Clone(r.Slots)})
}

// apartEnded follows its reply.
func (o *output) apartEnded(pos uint32) {
	o.apart = slices.DeleteFunc(o.apart, func(a apartRequest) bool { return a.pos == pos })
}

// overtakes reports whether a command could be done before such a transaction that the client has sent earlier.
func (o *output) overtakes(row *command.Row, args [][]byte) bool {
	if !row.ArityOK(len(args)) || row.Route != command.ByKey {
		return true
	}
	pos, err := row.KeyPositions(args, o.s.l.pos[:0])
	o.s.l.pos = pos
	return err != nil || slices.ContainsFunc(pos, func(i int) bool { return o.isApart(ring.SlotOf(args[i])) })
}

func (o *output) isApart(slot uint16) bool {
	return slices.ContainsFunc(o.apart, func(a apartRequest) bool { return slices.Contains(a.slots, slot) })
}

// WakeAtReply has the loop try what it holds when the next reply has come. A transaction that is held may wait for that one.
func (s *Session) WakeAtReply() { s.flags |= flagWakes }

// MaySpread reports whether a transaction with keys in these slots may begin on several nodes: all that the client has asked before has been done, or is a transaction of that kind
// which has other slots.
func (s *Session) MaySpread(tag uint32, slots []uint16) bool {
	if len(s.out.apart) >= maxApart && !s.out.at(tag).apart { // one that is sent again has been counted
		return false
	}
	for i := range s.out.apart {
		if a := &s.out.apart[i]; a.pos != tag && slices.ContainsFunc(slots, func(slot uint16) bool { return slices.Contains(a.slots, slot) }) {
			return false
		}
	}
	for pos := s.out.head; pos != tag; pos++ {
		if p := s.out.at(pos); !p.done && !p.apart && p.gate == nil {
			return false
		}
	}
	return true
}
