package request

import (
	"bytes"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// BatchError returns the reply for a member of a batch that has failed as a whole. row is that of the member's request.
func BatchError(row *command.Row, reply []byte) []byte {
	is := func(text string) bool { return bytes.HasPrefix(reply, []byte("-"+text)) }
	lost := is(ErrLostReply) || is(ErrLostWrite) || is(ErrReplyTooLarge)
	switch {
	case is("BUSY ") && row.IsTransaction():
		return append([]byte("-"+command.ExecAborted), reply[1:]...)
	case resp.IsError(reply) && !lost:
		return reply
	case row.Has(command.ReadOnly):
		return ErrorReply(ErrLostRead)
	}
	return ErrorReply(ErrLostWrite) // only the lost reply said which members ran
}

// WithoutLastReply replaces the last reply of a batch by an error, so that the others fit into a deduplication record.
func WithoutLastReply(reply []byte) []byte {
	n, rest, _ := resp.ParseArray(reply)
	for range n - 1 {
		_, rest = resp.CutReply(rest)
	}
	return slices.Concat(reply[:len(reply)-len(rest)], ErrorReply(ErrLostReply))
}
