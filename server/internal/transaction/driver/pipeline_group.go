package driver

import (
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/resp"
)

// runPipelineGroup runs a pipelined group's commands until their replies get long. Blocked clients are served only
// after the group commit, so it also stops before a command that could consume what an earlier one added for them.
func (s *txnStore) runPipelineGroup(m *pendingRequest, members []byte) (outcome command.Outcome) {
	c := &s.groupCtx
	var rd resp.Reader
	defer rd.Release()
	rd.Feed(members)
	start, ran, fed := len(c.Out.B), 0, false
	for ; len(c.Out.B)-start <= maxGroupReplies && outcome == command.Done; ran++ {
		cmd, ok, _ := rd.Next() // a parse error ends the group
		if !ok {
			break
		}
		row := c.Table.LookupInternal(cmd.Args)
		if !c.Table.CanJoinPipelineGroup(row, cmd.Args) || !s.keysWithin(row, cmd.Args, m.slots) {
			break
		}
		feeds, uses := c.TouchesBlockedKeys(row, cmd.Args, m.r.DB)
		if fed && uses {
			break
		}
		fed = fed || feeds
		outcome = s.runCall(m, row, cmd.Args)
	}
	c.Out.InsertArray(start, ran)
	return outcome
}

// withoutLast replaces the last reply of a pipelined group by an error, so that the others fit into the dedup record.
func withoutLast(reply []byte) []byte {
	n, rest, _ := resp.ParseArray(reply)
	for range n - 1 {
		_, rest = resp.CutReply(rest)
	}
	return slices.Concat(reply[:len(reply)-len(rest)], request.ErrorReply(request.ErrLostReply))
}
