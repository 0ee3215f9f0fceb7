package session

import (
	"github.com/ringcache/ringcache/server/news"
	"github.com/ringcache/ringcache/server/resp"
)

// SUBSCRIBE and its kin in a transaction.
//
// A client may read keys and subscribe in one transaction, so that it misses no news of them. The session runs its own commands after the owners have done theirs, which would leave a
// gap. So it subscribes first, and sends the transaction on its way when all nodes know of that. Messages wait behind the reply to EXEC. If the transaction does nothing after all,
// these subscriptions end again.

const errShardInMulti = "-ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client\r\n"

// earlyName is a subscription that was made before its transaction has run.
type earlyName struct {
	kind news.Kind
	name string
}

// subscribeFirst runs the commands of the transaction that subscribe, and keeps their replies. It stops at one that unsubscribes, since the order matters from there on.
func (x *mixed) subscribeFirst() {
	s := x.s
	for i := range x.apart {
		a := &x.apart[i]
		if a.reply != nil || !a.subscription {
			continue
		}
		args := parse(a.raw)
		row := s.l.node.Table.Lookup(args)
		kind, ends := row.Subscription()
		if ends {
			return
		}
		for _, name := range args[1:] {
			if !s.listener().subscriber.Has(kind, string(name)) {
				x.early = append(x.early, earlyName{kind, string(name)})
			}
		}
		w := resp.Writer{Proto: int(a.proto)}
		s.addNames(&w, row, kind, args[1:])
		a.reply = w.B
	}
}

// takeBackSubscriptions follows a transaction that has done nothing.
func (x *mixed) takeBackSubscriptions() {
	s := x.s
	if len(x.early) == 0 || s.closed {
		return
	}
	for _, e := range x.early {
		s.l.channels.Unsubscribe(s.listens.subscriber, e.kind, e.name)
	}
	if s.proto == 2 && !s.subscribed() { // it would take a message for a reply
		s.unsubscribeAll()
		s.listens.pushes, s.listens.pushBytes = nil, 0
	}
}

// subscription runs a command of the transaction that subscribes or unsubscribes, in its turn.
func (x *mixed) subscription(args [][]byte) {
	s := x.s
	row, w := s.l.node.Table.Lookup(args), resp.Writer{Proto: int(s.proto)}
	if kind, ends := row.Subscription(); ends {
		s.removeNames(&w, row, kind, args[1:])
	} else {
		s.addNames(&w, row, kind, args[1:])
	}
	x.waits = true
	s.l.news.WhenKnown(func() { x.Complete(mixedOwn, w.B) })
}
