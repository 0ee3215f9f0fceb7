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

// multiWait is a blocking command whose keys have several primaries. It runs on the client's node, and is the reply
// sink of one request per key. See docs/design/waiting.md.
type spread struct {
	request.Wait // of the client's request
	l            *Router
	row          *command.Row
	args         [][]byte // a private copy
	how          waiting

	before command.RequestID // of an earlier attempt that a single primary may have served; or zero
	ending *request.Ending   // nil unless Cancel was called
	over   bool
}

// waitStrategy is the command-specific part of a multiWait: [multiPop] or [multiRead].
type waiting interface {
	begin()
	complete(tag uint32, reply []byte)
	// cancel ends the wait as soon as it is known what has been served.
	leave()
	// tags returns the number of tags in use, which count from 0.
	tags() int
}

// MaxWaitKeys limits the keys of a blocking command across primaries. The loop sends one request per key, all at once.
const MaxSpreadKeys = 4096

var errSpreadKeys = fmt.Sprintf("ERR a command can wait for %d keys at most, unless they have a common hash tag", MaxSpreadKeys)

// isMultiWait reports whether r, whose keys have several primaries, runs as a multiWait.
func (l *Router) spreads(r *request.Request) bool {
	return r.Row.Has(command.Blocking) && r.Row.MayBlock(r.Args) && (r.Row.NonBlocking != "" || r.Row.Group == "stream") && l.own.Level() >= feature.PassiveWaiters
}

// startMultiWait starts a multiWait, or returns a peer's request so that the client's node does.
func (l *Router) spread(r *request.Request) request.Verdict {
	if r.Epoch > l.view.Map.Epoch {
		l.since = 0
		return request.MustHold
	}
	if peer, ok := r.To.(request.Peer); ok {
		peer.Moved(r.Tag, r.Raw)
		return request.Finished
	}
	if len(l.slots) > MaxSpreadKeys && !r.ID.Retry { // a retry may have been served on a single primary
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
		Wait: request.Wait{ID: request.ID{To: r.To, Tag: r.Tag}, Caller: r.Caller, Timed: r.Row.HasTimeout(r.Args)},
		l:    l, row: r.Row, args: cloneArgs(r.Args),
	}
	key, typ, due := l.pos[0], store.TypeStream, time.Duration(0)
	if r.Row.NonBlocking == "" {
		s.how = newReading(s, l.pos)
	} else {
		wait, refusal := l.own.WaitsFor(r)
		if refusal != nil {
			r.To.Complete(r.Tag, refusal)
			return request.Finished
		}
		if c, ok := r.To.(client); ok && len(l.slots) > len(wait.Keys) && !c.MaySpread(r.Tag, l.slots) {
			return request.MustDrain // moving the element to its destination takes a transaction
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
	if r.ID.Retry {
		r.Sent, s.before = true, r.ID
		s.send(command.AppendNoOpWrite(nil, s.args[key], typ), s.beforeTag(), r.ID)
	} else {
		s.how.begin()
	}
	return request.Finished
}

// send dispatches a request on the client's behalf, or holds it.
func (s *spread) send(raw []byte, tag uint32, id command.RequestID) {
	l := s.l
	args, _ := l.req.Parse(raw)
	r := request.Request{Row: l.req.Lookup(args), Args: args, Raw: raw, Caller: s.Caller, To: s, Tag: tag, ID: id}
	if l.Dispatch(&r) != request.Finished {
		l.Hold(&r, l.view.HoldFor(l.ev.Mono(), 0))
	}
}

// priorTag returns the tag of the no-op write that fetches the reply of priorID.
func (s *spread) beforeTag() uint32 { return uint32(s.how.tags()) } //nolint:gosec // about as many as arguments

func (s *spread) Complete(tag uint32, reply []byte) {
	switch {
	case s.over:
	case s.before.Origin == 0:
		s.how.complete(tag, reply)
	default: // the earlier attempt's reply, or a marker that it was not served
		s.l.links.Finish(s.ID.To, s.ID.Tag, s.before, nil)
		s.before = command.RequestID{}
		switch {
		case !command.IsNoOpReply(reply):
			s.end(reply)
		case s.ending != nil:
			s.end(s.ending.Reply(s.Proto))
		default:
			s.how.begin()
		}
	}
}

// Wakeup implements request.WakeupSink.
func (s *spread) Offered(tag uint32, something bool) {
	if c, ok := s.how.(*choice); ok && !s.over {
		c.offered(tag, something)
	}
}

// end replies to the client, and cancels the per-key requests.
func (s *spread) end(reply []byte) {
	s.Drop()
	gone := s.ending != nil && *s.ending == request.ClientGone // an error that no client gets is not counted
	if !gone && s.l.usage.Commands.End(s.row, reply) {
		s.l.own.Took(s.row, s.args, 0, s.ID) // its work was done by other commands
	}
	s.ID.To.Complete(s.ID.Tag, reply)
}

func (s *spread) Drop() {
	s.over = true
	s.l.req.Waits.Forget(s)
	s.l.links.Finish(s.ID.To, s.ID.Tag, s.before, nil) // the earlier attempt's reply no longer matters
	for tag := range s.how.tags() {
		s.l.Cancel(request.ID{To: s, Tag: uint32(tag)}, request.TimedOut) //nolint:gosec // about as many as arguments
	}
}

func (s *spread) Gone() bool { return s.over || s.ID.To.Gone() }

func (s *spread) By(uint32) request.ID { return s.ID.To.By(s.ID.Tag) }

// NeedsOutcome implements request.OutcomeSink. A reply with entries cannot also carry another stream's error.
func (s *spread) Insists() bool {
	x, ok := s.how.(*reading)
	return ok && x.found && !s.Gone() && (s.ending == nil || *s.ending != request.ClientGone)
}

// Cancel lets a pop in flight finish and reply. For a closed connection it ends immediately, because barriers and links
// drop the replies that it would wait for.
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

// OnTimer handles the timeout. Every key is still checked once, since it may have had data all along.
func (s *spread) Due() {
	if c, ok := s.how.(*choice); ok && !c.looked {
		c.late = true
		return
	}
	s.Cancel(request.TimedOut)
}
