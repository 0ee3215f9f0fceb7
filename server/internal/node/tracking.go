package node

import (
	"context"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/observe/serial"
	"github.com/ringcache/ringcache/server/internal/push/tracking"
)

// topicRedirect asks a node to make the client with a given ID a REDIRECT target, if that client is connected there.
const topicAim = "redirect"

func (s *Server) newTracking() *tracking.Tracker {
	rpc.HandleTopic(s.opt.Survey, topicAim, func(_ context.Context, from ring.NodeID, id uint64) (bool, error) {
		return slices.Contains(slices.Collect(perLoop(s, func(l *loop) bool { return l.sessions.SetRedirectTarget(id, from) })), true), nil
	})
	return tracking.New(s.opt.Self.ID, s.news, func() int { return s.settings.Load().TrackedKeys })
}

// Tracking implements command.TrackingNode.
func (n *node) Tracking() *tracking.Tracker { return n.tracking }

// Timeout and polling interval while waiting for a REDIRECT target's subscription to reach this node.
const aimPatience, aimStep = 2 * time.Second, 200 * time.Microsecond

func (n *node) ResolveRedirect(id uint64) bool {
	if !n.srv().findTarget(id) {
		return false
	}
	for until := time.Now().Add(aimPatience); n.news.Possible() && !n.tracking.Reaches(id) && time.Now().Before(until) && n.ctx.Err() == nil; {
		time.Sleep(aimStep)
	}
	return true // if the subscription has not arrived, the client gets tracking-redir-broken
}

// findTarget registers a REDIRECT target, and reports whether it exists. It first asks the node that probably issued
// the ID, because a broadcast would have to wait for any hung node.
func (s *Server) findTarget(id uint64) bool {
	likely, m := s.opt.Survey.Self(), s.opt.Cluster.Map()
	for _, member := range s.opt.Survey.Members() {
		if place := id % serial.Places; place < uint64(len(m.Nodes)) && m.Nodes[place].ID == member.ID {
			likely = member
		}
	}
	if found, _ := rpc.Ask[bool](s.ctx, s.opt.Survey, likely, topicAim, id); found {
		return true
	}
	return slices.ContainsFunc(rpc.AskAll[bool](s.ctx, s.opt.Survey, topicAim, id), func(said rpc.Result[bool]) bool { return said.Value })
}
