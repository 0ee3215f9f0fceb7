package router

import (
	"fmt"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// spread is a client's command that waits for keys which are spread over several owners. The node of the client sees to it, with requests that each have one of the keys:
// see docs/design/waiting.md.
type spread struct {
	request.Wait // of the client's request
	l            *Router
	row          *command.Row
	args         [][]byte // own copy
	how          waiting

	before command.RequestID // one owner had all keys, and may have served the request; zero = that is out of the question
	ending *request.Ending   // why it is to end if it is not served now; nil = it goes on
	over   bool
}

// waiting is how a command waits for several owners: a [choice] or a [reading].
type waiting interface {
	begin()
	// complete takes the reply to the request of that tag.
	complete(tag uint32, reply []byte)
	// leave ends the waiting, at once or as soon as it is known what has been served: see ending.
	leave()
	// tags is how many requests have been sent at least, with the tags below.
	tags() int
}

// MaxSpreadKeys is how many keys a spread may have. Each has a request of its own, and the event loop sends them all at once.
const MaxSpreadKeys = 4096

var errSpreadKeys = fmt.Sprintf("ERR a command can wait for %d keys at most, unless they have a common hash tag", MaxSpreadKeys)

// waits reports whether a request whose keys have several owners is a spread.
func (l *Router) spreads(r *request.Request) bool {
	return r.Row.Has(command.Blocking) && r.Row.Waits(r.Args) && (r.Row.Pops != "" || r.Row.Group == "stream") && l.own.Level() >= feature.PassiveWaiters
}

// spread begins a command that waits, unless another node has the client: then that one does.
func (l *Router) spread(r *request.Request) request.Verdict {
	if r.Epoch > l.view.Map.Epoch {
		l.since = 0
		return request.MustHold
	}
	if peer, ok := r.To.(request.Peer); ok {
		peer.Moved(r.Tag, r.Raw)
		return request.Finished
	}
	if len(l.slots) > MaxSpreadKeys && !r.ID.Repeat { // a repeat may have been served when its keys had one owner
		request.Fail(r.To, r.Tag, errSpreadKeys)
		return request.Finished
	}
	if v := l.allReachable(r); v != request.Finished {
		return v
	}
	if l.refused(r, slices.Values(l.slots)) {
		return request.Finished
	}
	s := &spread{
		Wait: request.Wait{ID: request.ID{To: r.To, Tag: r.Tag}, Caller: r.Caller, Timed: r.Row.TimesOut(r.Args)},
		l:    l, row: r.Row, args: cloneArgs(r.Args),
	}
	key, typ, due := l.pos[0], store.TypeStream, time.Duration(0)
	if r.Row.Pops == "" {
		s.how = newReading(s, l.pos)
	} else {
		wait, refusal := l.own.WaitsFor(r)
		if refusal != nil {
			r.To.Complete(r.Tag, refusal)
			return request.Finished
		}
		if c, ok := r.To.(client); ok && len(l.slots) > len(wait.Keys) && !c.MaySpread(r.Tag, l.slots) {
			return request.MustDrain // it has a destination, which the element reaches by a transaction
		}
		if now := clock.Mono(); wait.Millis > 0 && wait.Millis < int64(request.Never-now)/int64(time.Millisecond) {
			due = now + time.Duration(wait.Millis)*time.Millisecond
		}
		typ, s.how = wait.Type, newChoice(s, &wait)
	}
	l.usage.Commands.Begin(r.Row)
	l.req.Waits.Put(s)
	if due > 0 {
		l.req.Waits.SetAlarm(s, due)
	}
	if r.ID.Repeat {
		r.Sent, s.before = true, r.ID
		s.send(command.AppendNoPop(nil, s.args[key], typ), s.beforeTag(), r.ID)
	} else {
		s.how.begin()
	}
	return request.Finished
}

// send has a request run for the client, wherever its key is, now or as soon as that is possible.
func (s *spread) send(raw []byte, tag uint32, id command.RequestID) {
	l := s.l
	args, _ := l.req.Parse(raw)
	r := request.Request{Row: l.req.Lookup(args), Args: args, Raw: raw, Caller: s.Caller, To: s, Tag: tag, ID: id}
	if l.Dispatch(&r) != request.Finished {
		l.Hold(&r, l.view.HoldFor(l.ev.Mono(), 0))
	}
}

// beforeTag is the tag of the question whether the request has been served before.
func (s *spread) beforeTag() uint32 { return uint32(s.how.tags()) } //nolint:gosec // about as many as arguments

// Complete implements request.Taker.
func (s *spread) Complete(tag uint32, reply []byte) {
	switch {
	case s.over:
	case s.before.Origin == 0:
		s.how.complete(tag, reply)
	default: // the reply that the request got before, or that it got none
		s.l.links.Finish(s.ID.To, s.ID.Tag, s.before, nil)
		s.before = command.RequestID{}
		switch {
		case !command.IsNoPop(reply):
			s.end(reply)
		case s.ending != nil:
			s.end(s.ending.Reply(s.Proto))
		default:
			s.how.begin()
		}
	}
}

// Offered implements request.Chooser.
func (s *spread) Offered(tag uint32, something bool) {
	if c, ok := s.how.(*choice); ok && !s.over {
		c.offered(tag, something)
	}
}

// end answers the client, and withdraws what has been sent.
func (s *spread) end(reply []byte) {
	s.Drop()
	gone := s.ending != nil && *s.ending == request.ClientGone // an error that no client gets is not counted
	if !gone && s.l.usage.Commands.End(s.row, reply) {
		s.l.own.Took(s.row, s.args, 0, s.ID) // its work was done by other commands
	}
	s.ID.To.Complete(s.ID.Tag, reply)
}

// Drop implements request.Pending.
func (s *spread) Drop() {
	s.over = true
	s.l.req.Waits.Forget(s)
	s.l.links.Finish(s.ID.To, s.ID.Tag, s.before, nil) // the answer to that question is of no use any more, and may never come
	for tag := range s.how.tags() {
		s.l.Cancel(request.ID{To: s, Tag: uint32(tag)}, request.TimedOut) //nolint:gosec // about as many as arguments
	}
}

// Gone implements request.Taker.
func (s *spread) Gone() bool { return s.over || s.ID.To.Gone() }

// By implements request.Taker.
func (s *spread) By(uint32) request.ID { return s.ID.To.By(s.ID.Tag) }

// Insists implements request.Insister. Once a stream has something, the reply has entries and no room for an error about another stream.
func (s *spread) Insists() bool {
	x, ok := s.how.(*reading)
	return ok && x.found && !s.Gone() && (s.ending == nil || *s.ending != request.ClientGone)
}

// Cancel implements request.Pending. If the client is being served, it gets that reply. For one whose connection is closed it ends at once, because gates and links drop the
// replies that it would wait for.
func (s *spread) Cancel(why request.Ending) bool {
	if !s.over && s.ID.To.Gone() {
		s.Drop()
		return true
	}
	if s.over || s.ending != nil {
		return false
	}
	s.ending = &why
	if s.before.Origin == 0 {
		s.how.leave()
	}
	return true
}

// Leave implements request.Pending.
func (s *spread) Leave() {
	to, ok := s.ID.To.(request.Client)
	if !ok {
		return
	}
	waits := &s.l.req.Waits
	waits.Forget(s)
	s.ID.To = to.Leaving()
	waits.Put(s)
	s.Cancel(request.ClientGone)
}

// Due implements request.Pending: its time is up. Each key is looked at once all the same, as it may have had something all the time.
func (s *spread) Due() {
	if c, ok := s.how.(*choice); ok && !c.looked {
		c.late = true
		return
	}
	s.Cancel(request.TimedOut)
}
