package server

import (
	"context"
	"errors"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/survey"
)

// surveyCall needs no protocol level: a node that does not know it says so, and is left out.
const surveyCall = "survey"

// surveyed is the control plane as package survey uses it.
type surveyed struct{ ctl *control.Plane }

// newSurvey lets this node ask all others about themselves. They can ask it after answerSurvey.
func newSurvey(ctl *control.Plane, self *ring.Node) *survey.Node {
	return survey.New(survey.Member{ID: self.ID, Addr: self.Addr}, surveyed{ctl})
}

// answerSurvey answers the questions of other nodes.
func answerSurvey(ctl *control.Plane, n *survey.Node) {
	control.HandleCall(ctl, surveyCall, func(ctx context.Context, from bus.Peer, q *survey.Question) (*survey.Reply, error) {
		return n.Answer(ctx, ring.NodeID(from.NodeID), q)
	})
}

// Members implements survey.Cluster.
func (s surveyed) Members() []survey.Member {
	m, view := s.ctl.Map(), s.ctl.View()
	members := make([]survey.Member, len(m.Nodes))
	for i := range m.Nodes {
		n := &m.Nodes[i]
		members[i] = survey.Member{ID: n.ID, Addr: n.Addr, Down: view.StateOf(n.ID, s.ctl.Self()) == control.StateDown}
	}
	return members
}

// Ask implements survey.Cluster.
func (s surveyed) Ask(ctx context.Context, to ring.NodeID, q *survey.Question) (*survey.Reply, error) {
	reply, err := control.Call[*survey.Reply](ctx, s.ctl, to, surveyCall, q)
	if errors.Is(err, control.ErrUnknownCall) {
		err = survey.ErrOlder
	}
	return reply, err
}
