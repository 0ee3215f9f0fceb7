package request

import (
	"bytes"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// BatchError returns the reply for a member of a batch that has failed as a whole. row is that of the member's request.
func BatchError(row *command.Row, reply []byte) []byte {
	is := func(text string) bool { return bytes.HasPrefix(reply, []byte("-"+text)) }
	switch unknown := !resp.IsError(reply) || is(ErrLostReply) || is(ErrLostWrite); {
	case !unknown:
		return reply
	case row.Has(command.ReadOnly):
		return ErrorReply(ErrLostRead)
	}
	return ErrorReply(ErrLostWrite) // only the lost reply said which members ran
}
