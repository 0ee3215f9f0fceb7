package session

import (
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/push/broker"
)

// SUBSCRIBE inside MULTI.
//
// A client may read keys and subscribe in one transaction, so as to miss no update. Local commands normally run after
// the keyed ones, which would leave a gap. So the session subscribes first, and dispatches the transaction once all
// nodes know. Messages queue behind the reply to EXEC. If the transaction aborts, the subscriptions are rolled back.

const errShardInMulti = "-ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client\r\n"

// earlySubscription is a subscription made before its transaction has run.
type earlySubscription struct {
	kind broker.Kind
	name string
}

// subscribeFirst runs the transaction's subscribe commands, saves their replies, and then dispatches the transaction.
// It stops at the first unsubscribe, since order matters from there on.
func (x *mixedExec) subscribeFirst() {
	s, left := x.s, x.local
	var c *subscriptionChange // progress of the command left[0]; nil between commands
	s.mgr.broker.RunInSteps(func() bool {
		switch {
		case s.closed:
			return false
		case c != nil:
			if kind, _ := c.row.Subscription(); len(c.names) > 0 && !c.sub.Has(kind, string(c.names[0])) {
				x.early = append(x.early, earlySubscription{kind, string(c.names[0])})
			}
			if !c.step() {
				left[0].reply, left, c = c.w.B, left[1:], nil
			}
		case len(left) == 0 || left[0].unsubscribes:
			s.mgr.broker.AfterSync(func() {
				if !s.closed {
					x.s.mgr.router.DispatchOrHold(x.request())
				}
			})
			return false
		case left[0].subscribes:
			c = x.beginChange(&left[0])
		default:
			left = left[1:]
		}
		return true
	})
}

func (x *mixedExec) beginChange(a *localCommand) *subscriptionChange {
	args := request.Parse(a.raw)
	return x.s.subs.beginChange(x.s.mgr.shared.Table.Lookup(args), args[1:], a.proto)
}

// abort ends a transaction that did not run, and rolls back its early subscriptions.
func (x *mixedExec) abort() {
	s := x.s
	// a RESP2 client had no subscription before, and must get no more messages
	if len(x.early) > 0 && s.caller.Proto == 2 && !s.closed {
		s.subs.unsubscribeAll()
		x.early = nil
	}
	s.mgr.broker.RunInSteps(func() bool {
		if len(x.early) == 0 || s.closed {
			x.end()
			return false
		}
		s.mgr.channels.Unsubscribe(s.subs.state.subscriber, x.early[0].kind, x.early[0].name)
		x.early = x.early[1:]
		return true
	})
}

// runChange runs a subscribe or unsubscribe command that subscribeFirst did not.
func (x *mixedExec) runChange(a *localCommand) {
	x.waiting = true
	x.beginChange(a).finish(func(reply []byte) { x.Complete(tagLocal, reply) })
}
