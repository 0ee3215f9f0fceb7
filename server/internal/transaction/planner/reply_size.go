package planner

import (
	"bytes"
	"math"

	"github.com/ringcache/ringcache/server/internal/command"
)

const (
	maxHeader  = 16      // bytes of the longest header of an array
	shortReply = 1 << 20 // bytes up to which a reply is not worth a look at the node's memory
)

var noMemory = []byte(command.NoMemoryReply)

// largestReply returns the size in bytes up to which a reply fits in addition to that many other bytes.
func (w *work) largestReply(otherBytes int) int {
	if otherBytes <= shortReply || w.planner.LargestReply == nil {
		return math.MaxInt
	}
	return w.planner.LargestReply(otherBytes)
}

// fitReplies replaces the replies of the reads that the reply to EXEC cannot take with errors, and returns the size of
// all. It aborts the work if values might be lost: if the replies of the writes alone do not fit, or a write follows a
// read that does not.
func (w *work) fitReplies() (size int) {
	parts, writes := 0, 0
	for i := range w.calls {
		c := &w.calls[i]
		if parts += len(c.stage.reply); !c.Row.Has(command.ReadOnly) {
			writes += len(c.stage.reply)
		}
	}
	free := w.largestReply(parts) - writes
	if free < 0 {
		w.refuse(noMemory)
		return 0
	}
	refused := false
	for i := range w.calls {
		c := &w.calls[i]
		switch reply := &c.stage.reply; {
		case refused && c.Row.Has(command.Write):
			w.refuse(noMemory)
			return 0
		case !c.Row.Has(command.ReadOnly):
		case w.planner.Table.IsLongReply(size):
			*reply = tooLong
		case len(*reply) > max(free, len(noMemory)):
			*reply = noMemory
		default:
			free -= len(*reply)
		}
		size += len(c.stage.reply)
		refused = refused || bytes.Equal(c.stage.reply, noMemory)
	}
	return size
}
