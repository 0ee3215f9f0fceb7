package session

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/resp"
)

// resolve looks up a request that has just been read, and undoes rename-command: the request that it returns has the
// command's original name, which every later step goes by. So a request without a row must never be parked or queued.
func (s *Session) resolve(args [][]byte, raw []byte) (*command.Row, [][]byte, []byte) {
	table := s.mgr.shared.Table
	if !s.isRenamed(args) {
		return table.Lookup(args), args, raw
	}
	row, original := table.Resolve(args)
	if row == nil {
		return nil, args, raw
	}
	raw = resp.AppendCommand(nil, original)
	if args = request.Parse(raw); args == nil { // the arguments must alias raw, unless it is too large to forward
		args = original
	}
	return row, args, raw
}

// isRenamed reports whether a request, of which args may be only the beginning, may have a name that rename-command has
// given or taken. The node's own tasks use the original names.
func (s *Session) isRenamed(args [][]byte) bool {
	table := s.mgr.shared.Table
	return table.HasRenames() && !s.inProcess() && len(args) > 0 && table.LookupUnrenamed(args) == nil
}
