package router

import (
	"bytes"
	"slices"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// multiPop is the waitStrategy of commands such as BLPOP, which pop from their first non-empty key.
//
// It registers a passive waiter per key, and on a wake-up pops with a non-blocking command. Only one pop is in flight
// at a time, so the client never gets two elements. If another client was faster, the waiter checks again.
type multiPop struct {
	wait *multiWait
	typ  store.Type // the type that the keys must have
	keys []popKey

	first      int  // all keys before this index are empty
	allChecked bool // every key has been found empty once
	timedOut   bool // the timeout expired before allChecked
	popping    int  // index + 1 of the key being popped; 0 = none
	sending    bool // the passive waiters are being dispatched
}

type popKey struct {
	at       int // index of the key in the arguments
	state    keyState
	errReply []byte // set for keyFailed
}

type keyState uint8

const (
	keyUnknown keyState = iota
	keyEmpty
	keyReady
	keyFailed // the passive waiter ended with an error
)

func newMultiPop(s *multiWait, wait *command.Wait) *multiPop {
	c := &multiPop{wait: s, typ: wait.Type, keys: make([]popKey, len(wait.Keys))}
	for i, at := range wait.Keys {
		c.keys[i].at = at
	}
	return c
}

func (m *multiPop) tags() int { return len(m.keys) + 1 }

// popTag returns the tag of the pop. The passive waiters are tagged with their key's index.
func (m *multiPop) popTag() uint32 { return uint32(len(m.keys)) }

func (m *multiPop) begin() {
	m.sending = true
	for i := range m.keys {
		m.wait.send(command.AppendPassiveWait(nil, m.wait.args[m.keys[i].at], m.typ), uint32(i), command.RequestID{})
	}
	m.sending = false
	m.next()
}

// next pops from the first key that has data, once all earlier keys are known to be empty.
func (m *multiPop) next() {
	if m.sending || m.wait.done || m.popping > 0 {
		return
	}
	for ; m.first < len(m.keys); m.first++ {
		k := &m.keys[m.first]
		switch k.state {
		case keyUnknown:
			return
		case keyFailed:
			m.wait.end(k.errReply)
			return
		case keyReady:
			m.popping = m.first + 1
			m.wait.send(m.wait.row.AppendNonBlocking(nil, m.wait.args, k.at), m.popTag(), command.RequestID{})
			return
		}
	}
	if m.allChecked = true; m.timedOut {
		m.wait.Cancel(request.TimedOut)
	}
}

func (m *multiPop) wakeup(tag uint32, hasData bool) {
	m.keys[tag].state = keyEmpty
	if hasData {
		m.keys[tag].state, m.first = keyReady, min(m.first, int(tag))
	}
	m.next()
}

func (m *multiPop) complete(tag uint32, reply []byte) {
	if tag == m.popTag() {
		m.popped(reply)
		return
	}
	m.keys[tag].state, m.keys[tag].errReply = keyFailed, bytes.Clone(reply)
	m.first = min(m.first, int(tag))
	m.next()
}

func (m *multiPop) popped(reply []byte) {
	i := m.popping - 1
	m.popping = 0
	k, s := &m.keys[i], m.wait
	answer, ok := s.row.AppendPopped(s.router.req.Buffers.Get(len(s.args[k.at])+len(reply)), s.args[k.at], reply)
	switch {
	case ok:
		s.end(answer)
	case s.cancelled != nil:
		s.end(s.cancelled.Reply(s.Proto))
	default:
		if k.state == keyReady {
			k.state = keyEmpty
		}
		if p, ok := s.router.req.Waits.Get(request.ID{Sink: s, Tag: uint32(i)}).(request.PassiveWaiter); ok && !m.timedOut {
			p.Recheck()
		}
		m.next()
	}
	s.router.req.Buffers.Put(answer)
}

// popHeaderBytes exceeds the length of an array's header, and of a reply without an element.
const popHeaderBytes = 32

// poppedLong is popped for a long reply, which has an element. Only its start changes.
func (m *multiPop) poppedLong(reply *longcopy.Borrowed) {
	s, parts := m.wait, slices.DeleteFunc(slices.Clone(reply.Parts), func(p []byte) bool { return len(p) == 0 })
	n := min(popHeaderBytes, len(parts[0]))
	head, _ := s.row.AppendPopped(nil, s.args[m.keys[m.popping-1].at], parts[0][:n])
	m.popping, parts[0] = 0, parts[0][n:]
	s.finish(head)
	answer := *reply
	answer.Parts = slices.Insert(parts, 0, head)
	request.CompleteZeroCopy(s.ID.Sink, s.ID.Tag, &answer)
}

func (m *multiPop) cancel() {
	if m.popping == 0 || m.wait.router.withdraw(request.ID{Sink: m.wait, Tag: m.popTag()}) {
		m.wait.end(m.wait.cancelled.Reply(m.wait.Proto))
	}
}
