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

// topicAim asks a node whether it has the client of an id. If so, that client becomes a target of REDIRECT.
const topicAim = "redirect"

// newTracking makes the node's part in CLIENT TRACKING.
func (s *Server) newTracking() *tracking.Tracker {
	rpc.HandleTopic(s.opt.Survey, topicAim, func(_ context.Context, from ring.NodeID, id uint64) (bool, error) {
		return slices.Contains(slices.Collect(perLoop(s, func(l *loop) bool { return l.sessions.Aim(id, from) })), true), nil
	})
	return tracking.New(s.opt.Self.ID, s.news, func() int { return s.settings.Load().TrackedKeys })
}

// Tracking implements command.TrackingNode.
func (n *node) Tracking() *tracking.Tracker { return n.tracking }

// Aim waits for so long until the wish of the target has come, and looks so often.
const aimPatience, aimStep = 2 * time.Second, 200 * time.Microsecond

// Aim implements command.TrackingNode.
func (n *node) Aim(id uint64) bool {
	if !n.srv().findTarget(id) {
		return false
	}
	for until := time.Now().Add(aimPatience); n.news.Possible() && !n.tracking.Reaches(id) && time.Now().Before(until) && n.ctx.Err() == nil; {
		time.Sleep(aimStep)
	}
	return true // if its wish has not come, the client will be told that the redirection is broken
}

// findTarget asks the node that has most likely made an id. It asks all only if that one does not have the client, because a node that hangs would make it wait.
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
