package session

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/netloop"
)

// Wrote notes that the request at a place may write to a slot.
func (s *Session) Wrote(tag uint32, slot uint16) {
	s.wrote.add(slot)
	if !s.closed && !s.l.view.Local(slot) { // a write that a worker has prepared is done though its client has gone
		s.out.writesAlso(tag, slot)
	}
}

// WroteAny notes that a request may write to any slot.
func (s *Session) WroteAny() { s.wrote.fill() }

// OfShard reports whether the client asks for this node's own slots only, where a command is about a whole node.
func (s *Session) OfShard() bool { return s.flags&flagShard != 0 }

// FarConn is what a command that runs beside the loop may know and change of the session.
func (s *Session) FarConn() command.Conn { return newFarConn(s) }

// Stop has the next command wait until all before it are answered.
func (s *Session) Stop() { s.barrier = true }

// IsLast reports whether the client has asked for nothing behind the request at a place. One that has gone has not.
func (s *Session) IsLast(tag uint32) bool { return s.closed || tag+1 == s.out.tail }

// Cut closes the connection.
func (s *Session) Cut(err error) { s.c.Close(err) }

// Unblock ends the waiting of the command that the session waits for. It answers false where there is none.
func (s *Session) Unblock(why request.Ending) bool {
	return s.waits() && s.l.router.Cancel(request.ID{To: s, Tag: s.waitTag}, why)
}

// Current names the reply to the command that runs now.
func (s *Session) Current() request.ID { return request.ID{To: s, Tag: s.out.tail} }

// On is the event loop of the session.
func (s *Session) On() *netloop.Loop { return s.l.ev }

// LastWords gives a reply before the process ends, where it is its turn.
func (s *Session) LastWords(tag uint32, reply []byte) {
	if tag == s.out.head { // else others are owed before it
		s.c.LastWords(reply)
	}
}
