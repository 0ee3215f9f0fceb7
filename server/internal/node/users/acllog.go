package users

import (
	"context"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command/acl"
)

const (
	topicLog      = "acl-log"
	topicLogReset = "acl-log-reset"

	// minLogEntries is the fewest entries to ask of a node, so that ACL LOG 1 counts the equal denials on all nodes.
	minLogEntries = 16
)

func (s *Service) handleLogQueries() {
	log := s.cluster.Server.ACLLog()
	rpc.HandleTopic(s.cluster.RPC, topicLog, func(_ context.Context, _ ring.NodeID, n int) ([]acl.Entry, error) {
		return fitReply(log.Entries(n)), nil
	})
	rpc.HandleTopic(s.cluster.RPC, topicLogReset, func(context.Context, ring.NodeID, struct{}) (struct{}, error) {
		log.Reset()
		return struct{}{}, nil
	})
}

// fitReply drops the oldest entries that might not fit into one reply.
func fitReply(entries []acl.Entry) []acl.Entry {
	const fixedBytes, escapedBytes = 256, len(`\u0000`)
	size := 0
	for i := range entries {
		e := &entries[i]
		if size += fixedBytes + escapedBytes*(len(e.Object)+len(e.User)+len(e.Client)); size > rpc.MaxReplySize {
			return entries[:i]
		}
	}
	return entries
}

// Log implements ACL LOG: it returns up to n entries of the nodes that reply, newest first.
func (s *Service) Log(ctx context.Context, n int) []acl.Entry {
	var logs [][]acl.Entry
	limit := s.opt.Settings.Load().ACLLogMaxLen
	for _, res := range rpc.AskAll[[]acl.Entry](ctx, s.cluster.RPC, topicLog, max(n, minLogEntries)) {
		logs, limit = append(logs, res.Value), max(limit, len(res.Value)) // a lower limit applies from the next denial
	}
	return acl.Merge(min(n, limit), logs...)
}

// ResetLog implements ACL LOG RESET, on the nodes that reply.
func (s *Service) ResetLog(ctx context.Context) {
	rpc.AskAll[struct{}](ctx, s.cluster.RPC, topicLogReset, struct{}{})
}
