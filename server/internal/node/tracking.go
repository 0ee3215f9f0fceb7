package node

import (
	"context"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/observe/serial"
	"github.com/ringcache/ringcache/server/internal/push/tracking"
	"github.com/ringcache/ringcache/server/internal/storage/overhead"
)

// topicRedirect asks a node to make the client with a given ID a REDIRECT target, if that client is connected there.
const topicRedirect = "redirect"

func (s *Server) newTracking() *tracking.Tracker {
	rpc.HandleTopic(s.opt.RPC, topicRedirect, func(_ context.Context, from ring.NodeID, id uint64) (bool, error) {
		return slices.Contains(slices.Collect(perLoop(s, func(l *loop) bool { return l.sessions.SetRedirectTarget(id, from) })), true), nil
	})
	limit := func() int { return s.settings.Load().TrackedKeys }
	return tracking.New(s.opt.Self.ID, s.broker, limit, s.opt.Keyspace.Overhead().Account(overhead.Tracking))
}

// Tracking implements command.TrackingNode.
func (n *node) Tracking() *tracking.Tracker { return n.tracking }

// Timeout and polling interval while waiting for a REDIRECT target's subscription to reach this node.
const redirectTimeout, redirectPollInterval = 2 * time.Second, 200 * time.Microsecond

func (n *node) ResolveRedirect(id uint64) bool {
	if !n.srv().findTarget(id) {
		return false
	}
	for until := time.Now().Add(redirectTimeout); n.broker.Supported() && !n.tracking.KnowsTarget(id) && time.Now().Before(until) && n.ctx.Err() == nil; {
		time.Sleep(redirectPollInterval)
	}
	return true // if the subscription has not arrived, the client gets tracking-redir-broken
}

// findTarget registers a REDIRECT target, and reports whether it exists. It first asks the node that probably issued
// the ID, because a broadcast would have to wait for any hung node.
func (s *Server) findTarget(id uint64) bool {
	likely, m := s.opt.RPC.Self(), s.opt.Cluster.Map()
	for _, member := range s.opt.RPC.Members() {
		if index := id % serial.MaxNodes; index < uint64(len(m.Nodes)) && m.Nodes[index].ID == member.ID {
			likely = member
		}
	}
	if found, _ := rpc.Ask[bool](s.ctx, s.opt.RPC, likely, topicRedirect, id); found {
		return true
	}
	return slices.ContainsFunc(rpc.AskAll[bool](s.ctx, s.opt.RPC, topicRedirect, id), func(r rpc.Result[bool]) bool { return r.Value })
}
