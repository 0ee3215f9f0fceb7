package boot

import (
	"context"
	"errors"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

// surveyCall needs no protocol level: a node that does not know it says so, and is left out.
const surveyCall = "survey"

// surveyed is the control plane as package rpc uses it.
type surveyed struct{ ctl *control.Plane }

// newSurvey lets this node ask all others about themselves. They can ask it after answerSurvey.
func newSurvey(ctl *control.Plane, self *ring.Node) *rpc.Registry {
	return rpc.NewRegistry(rpc.Member{ID: self.ID, Addr: self.Addr}, surveyed{ctl})
}

// answerSurvey answers the questions of other nodes.
func answerSurvey(ctl *control.Plane, n *rpc.Registry) {
	control.HandleCall(ctl, surveyCall, func(ctx context.Context, from bus.Peer, q *rpc.TopicRequest) (*rpc.TopicReply, error) {
		return n.Answer(ctx, ring.NodeID(from.NodeID), q)
	})
}

// Members implements rpc.Cluster.
func (s surveyed) Members() []rpc.Member {
	m, view := s.ctl.Map(), s.ctl.View()
	members := make([]rpc.Member, len(m.Nodes))
	for i := range m.Nodes {
		n := &m.Nodes[i]
		members[i] = rpc.Member{ID: n.ID, Addr: n.Addr, Down: view.StateOf(n.ID, s.ctl.Self()) == control.StateDown}
	}
	return members
}

// Ask implements rpc.Cluster.
func (s surveyed) Ask(ctx context.Context, to ring.NodeID, q *rpc.TopicRequest) (*rpc.TopicReply, error) {
	reply, err := control.Call[*rpc.TopicReply](ctx, s.ctl, to, surveyCall, q)
	if errors.Is(err, rpc.ErrUnknownCall) {
		err = rpc.ErrOlder
	}
	return reply, err
}
