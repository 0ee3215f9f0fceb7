package router

import (
	"bytes"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/stream"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/transaction/planner"
	"github.com/ringcache/ringcache/server/resp"
)

// multiRead is the waitStrategy of XREAD and XREADGROUP.
//
// It sends one blocking request per stream, and cancels the others after the first reply. Each still reads its stream
// once, unless its primary has failed. So the client gets every stream that has entries, and all that a group has
// delivered to it.
type multiRead struct {
	wait      *multiWait
	keys      []int    // indexes of the stream keys in the arguments
	replies   [][]byte // per key; nil = pending
	remaining int      // keys without a reply
	found     bool     // some stream returned entries or an error
	busy      bool     // requests are being sent or cancelled

	withdrawn bool // all requests have been cancelled, and only their replies are awaited
}

func newMultiRead(s *multiWait, keys []int) *multiRead {
	return &multiRead{wait: s, keys: append([]int(nil), keys...), replies: make([][]byte, len(keys)), remaining: len(keys)}
}

func (m *multiRead) tags() int { return len(m.keys) }

func (m *multiRead) begin() {
	m.busy = true
	for i, part := range stream.SplitRead(m.wait.args, m.keys) {
		m.wait.send(resp.AppendCommand(nil, part), uint32(i), command.RequestID{})
	}
	m.busy = false
	m.next()
}

func (m *multiRead) complete(tag uint32, reply []byte) {
	if m.replies[tag] != nil {
		return
	}
	m.remaining--
	n, _, isArray := resp.ParseArray(reply)
	m.replies[tag], m.found = bytes.Clone(reply), m.found || !isArray || n > 0
	m.next()
}

// next cancels the other requests after the first result, and replies once all have finished.
func (m *multiRead) next() {
	if m.busy || m.wait.done {
		return
	}
	if m.found && m.remaining > 0 && !m.withdrawn {
		m.cancel()
		return
	}
	if m.remaining == 0 {
		reply, found := planner.JoinStreams(m.wait.row, m.wait.Proto, m.replies)
		if !found && m.wait.cancelled != nil {
			reply = m.wait.cancelled.Reply(m.wait.Proto)
		}
		m.wait.end(reply)
	}
}

func (m *multiRead) cancel() {
	why := request.Superseded
	if m.wait.cancelled != nil {
		why = request.TimedOut
	}
	m.busy, m.withdrawn = true, true
	for i, reply := range m.replies {
		if reply == nil {
			m.wait.router.Cancel(request.ID{Sink: m.wait, Tag: uint32(i)}, why)
		}
	}
	m.busy = false
	if m.remaining == 0 {
		m.next()
	}
}
