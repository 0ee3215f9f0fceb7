package driver

import (
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/resp"
)

// runConvoy runs members of a convoy, until their replies are long: see server/internal/command/convoy.go. Those who wait for a key are served only after the batch. So it also stops
// before a member that could take away what an earlier one has added for them.
func (k *keys) runConvoy(m *begun, members []byte) (outcome command.Outcome) {
	c := &k.inBatch
	var rd resp.Reader
	defer rd.Release()
	rd.Feed(members)
	start, ran, fed := len(c.Out.B), 0, false
	for ; len(c.Out.B)-start <= batchReplies && outcome == command.Done; ran++ {
		cmd, ok, _ := rd.Next() // after an error, nothing more is run
		if !ok {
			break
		}
		row := c.Table.LookupInner(cmd.Args)
		if !c.Table.IsMember(row, cmd.Args) || !k.keysWithin(row, cmd.Args, m.slots) {
			break
		}
		feeds, uses := c.MeetsWaiters(row, cmd.Args, m.r.DB)
		if fed && uses {
			break
		}
		fed = fed || feeds
		outcome = k.runCall(m, row, cmd.Args)
	}
	c.Out.InsertArray(start, ran)
	return outcome
}

// withoutLast is the reply to a convoy with an error in the place of its last member's. That one has made it too long to be kept, and the other members must not suffer for it.
func withoutLast(reply []byte) []byte {
	n, rest, _ := resp.ParseArray(reply)
	for range n - 1 {
		size, _, _ := resp.ReplyLen(rest)
		rest = rest[size:]
	}
	w := resp.Writer{B: slices.Clone(reply[:len(reply)-len(rest)])}
	w.Error(request.ErrLostReply)
	return w.B
}
