package session

import "github.com/ringcache/ringcache/server/internal/push/broker"

// SUBSCRIBE and its kin in a transaction.
//
// A client may read keys and subscribe in one transaction, so that it misses no news of them. The session runs its own commands after the owners have done theirs, which would leave a
// gap. So it subscribes first, and sends the transaction on its way when all nodes know of that. Messages wait behind the reply to EXEC. If the transaction does nothing after all,
// these subscriptions end again.

const errShardInMulti = "-ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client\r\n"

// earlyName is a subscription that was made before its transaction has run.
type earlyName struct {
	kind broker.Kind
	name string
}

// subscribeFirst runs the commands of the transaction that subscribe, and keeps their replies. It stops at one that unsubscribes, since the order matters from there on. Then it
// sends the transaction on its way.
func (x *mixed) subscribeFirst() {
	s, left := x.s, x.apart
	var c *change // of left[0]
	s.l.news.InSteps(func() bool {
		switch {
		case s.closed:
			return false
		case c != nil:
			if kind, _ := c.row.Subscription(); len(c.names) > 0 && !c.sub.Has(kind, string(c.names[0])) {
				x.early = append(x.early, earlyName{kind, string(c.names[0])})
			}
			if !c.step() {
				left[0].reply, left, c = c.w.B, left[1:], nil
			}
		case len(left) == 0 || left[0].unsubscribes:
			s.l.news.WhenKnown(func() {
				if !s.closed {
					x.dispatch(x.request())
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

func (x *mixed) beginChange(a *apartCommand) *change {
	args := parse(a.raw)
	return x.s.subs.beginChange(x.s.l.node.Table.Lookup(args), args[1:], a.proto)
}

// endInVain ends a transaction that has done nothing, and the subscriptions that it has begun.
func (x *mixed) endInVain() {
	s := x.s
	if len(x.early) > 0 && s.caller.Proto == 2 && !s.closed { // it had no subscription before, and must get no more messages
		s.subs.unsubscribeAll()
		x.early = nil
	}
	s.l.news.InSteps(func() bool {
		if len(x.early) == 0 || s.closed {
			x.end()
			return false
		}
		s.l.channels.Unsubscribe(s.subs.listens.subscriber, x.early[0].kind, x.early[0].name)
		x.early = x.early[1:]
		return true
	})
}

// changeInTurn runs a command of the transaction that subscribes or unsubscribes, and has not run first.
func (x *mixed) changeInTurn(a *apartCommand) {
	x.waits = true
	x.beginChange(a).finish(func(reply []byte) { x.Complete(mixedOwn, reply) })
}
