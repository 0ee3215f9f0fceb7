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
type reading struct {
	s       *spread
	keys    []int    // positions among the arguments
	replies [][]byte // per key; nil = pending, empty = no entries
	left    int      // keys without a reply
	found   bool     // some stream returned entries or an error
	busy    bool     // requests are being sent or cancelled

	withdrawn bool // all requests have been cancelled, and only their replies are awaited
}

func newReading(s *spread, keys []int) *reading {
	return &reading{s: s, keys: append([]int(nil), keys...), replies: make([][]byte, len(keys)), left: len(keys)}
}

func (x *reading) tags() int { return len(x.keys) }

func (x *reading) begin() {
	x.busy = true
	for i, at := range x.keys {
		x.s.send(command.AppendOneStream(nil, x.s.args, at), uint32(i), command.RequestID{}) //nolint:gosec // fewer than arguments
	}
	x.busy = false
	x.next()
}

func (x *reading) complete(tag uint32, reply []byte) {
	if x.replies[tag] != nil {
		return
	}
	x.left--
	n, _, isArray := resp.ParseArray(reply)
	if isArray && n <= 0 {
		x.replies[tag] = []byte{}
	} else {
		x.replies[tag] = bytes.Clone(reply)
		x.found = true
	}
	x.next()
}

// next cancels the other requests after the first result, and replies once all have finished.
func (x *reading) next() {
	if x.busy || x.s.over {
		return
	}
	if x.found && x.left > 0 && !x.withdrawn {
		x.leave()
		return
	}
	if x.left == 0 {
		x.s.end(x.join())
	}
}

func (x *reading) leave() {
	why := request.Superseded
	if x.s.ending != nil {
		why = request.TimedOut
	}
	x.busy, x.withdrawn = true, true
	for i, reply := range x.replies {
		if reply == nil {
			x.s.l.Cancel(request.ID{To: x.s, Tag: uint32(i)}, why) //nolint:gosec // fewer than arguments
		}
	}
	x.busy = false
	if x.left == 0 {
		x.next()
	}
}

const headerRoom = 16

// join merges the replies. An error wins, unless a consumer group has delivered entries: the client must get those, and
// sees the error on its next call.
func (x *reading) join() []byte {
	w := resp.Writer{Proto: int(x.s.Proto)}
	streams := 0
	var refusal []byte
	for _, reply := range x.replies {
		switch n, body, isArray := resp.ParseArray(reply); {
		case isArray:
			streams += n
			w.Raw(body)
		case len(reply) > 0 && refusal == nil:
			refusal = reply
		}
	}
	switch {
	case refusal != nil && (streams == 0 || x.s.row.Has(command.ReadOnly)):
		return refusal
	case streams > 0:
		body := w.B
		w.B = make([]byte, 0, len(body)+headerRoom)
		if w.Proto == 3 {
			w.Map(streams / 2) // keys and values were counted
		} else {
			w.Array(streams)
		}
		w.Raw(body)
		return w.B
	case x.s.ending != nil:
		return x.s.ending.Reply(x.s.Proto)
	}
	w.NullArray()
	return w.B
}
