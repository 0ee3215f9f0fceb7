package router

import (
	"bytes"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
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
	replies   [][]byte // per key; nil = pending, empty = no entries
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
	for i, at := range m.keys {
		m.wait.send(command.AppendOneStream(nil, m.wait.args, at), uint32(i), command.RequestID{})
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
	if isArray && n <= 0 {
		m.replies[tag] = []byte{}
	} else {
		m.replies[tag] = bytes.Clone(reply)
		m.found = true
	}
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
		m.wait.end(m.join())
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

const maxHeaderSize = 16

// join merges the replies. An error wins, unless a consumer group has delivered entries: the client must get those, and
// sees the error on its next call.
func (m *multiRead) join() []byte {
	w := resp.Writer{Proto: int(m.wait.Proto)}
	streams := 0
	var errReply []byte
	for _, reply := range m.replies {
		switch n, body, isArray := resp.ParseArray(reply); {
		case isArray:
			streams += n
			w.Raw(body)
		case len(reply) > 0 && errReply == nil:
			errReply = reply
		}
	}
	switch {
	case errReply != nil && (streams == 0 || m.wait.row.Has(command.ReadOnly)):
		return errReply
	case streams > 0:
		body := w.B
		w.B = make([]byte, 0, len(body)+maxHeaderSize)
		if w.Proto == 3 {
			w.Map(streams / 2) // ParseArray counts a map's keys and values separately
		} else {
			w.Array(streams)
		}
		w.Raw(body)
		return w.B
	case m.wait.cancelled != nil:
		return m.wait.cancelled.Reply(m.wait.Proto)
	}
	w.NullArray()
	return w.B
}
