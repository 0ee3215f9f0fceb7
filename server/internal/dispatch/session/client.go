package session

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/order"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/netloop"
)

// Wrote records that the request with that tag may write to slot.
func (s *Session) Wrote(tag uint32, slot uint16) {
	s.noteWrite(slot)
	if !s.closed && !s.mgr.view.Local(slot) { // an offloaded write still runs after its client has gone
		s.out.writesAlso(tag, slot)
	}
}

// WroteAny records that a request may write to any slot.
func (s *Session) WroteAny() {
	s.wrote.fill()
	s.flags |= flagUnsynced
}

// noteWrite records a write for WAIT and WAITAOF.
func (s *Session) noteWrite(slot uint16) {
	s.wrote.add(slot)
	s.flags |= flagUnsynced
}

// ShardScoped reports whether commands such as DBSIZE cover only this node's slots.
func (s *Session) ShardScoped() bool { return s.flags&flagShard != 0 }

// WorkerConn returns a view of the session that is safe to use on a worker.
func (s *Session) WorkerConn() command.Conn {
	return &workerConn{s: s, info: s.Info(), authed: s.authed}
}

// Serialize makes the next command wait until all earlier ones are answered, unless they are already.
func (s *Session) Serialize() {
	if b := s.backlog; b != nil && b.draining {
		b.serialized = true
		return
	}
	s.serial = !s.out.empty()
}

// IsLast reports whether no later request of the client can reach the keys of the one with that tag before it is
// answered, provided that Serialize is called now. That includes a client that has disconnected.
func (s *Session) IsLast(tag uint32) bool {
	if s.closed || tag+1 == s.out.tail {
		return true
	}
	return s.out.unanswered(tag) && s.out.at(tag).kind == order.Undeclared
}

// Disconnect closes the connection.
func (s *Session) Disconnect(err error) { s.c.Close(err) }

// Unblock cancels the session's blocked command. It returns false if there is none.
func (s *Session) Unblock(why request.CancelReason) bool {
	return s.hasBlockedCommand() && s.mgr.router.Cancel(request.ID{Sink: s, Tag: s.waitTag}, why)
}

// Current returns the request ID of the running command.
func (s *Session) Current() request.ID { return request.ID{Sink: s, Tag: s.out.tail} }

// EventLoop returns the session's event loop.
func (s *Session) EventLoop() *netloop.Loop { return s.mgr.loop }

// ReplyOnPanic writes a reply just before a panic ends the process, unless an earlier reply is pending.
func (s *Session) ReplyOnPanic(tag uint32, reply []byte) {
	if tag == s.out.head {
		s.c.WriteOnPanic(reply)
	}
}
