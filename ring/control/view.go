package control

import (
	"cmp"
	"time"

	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

func noQuorumFor(v *View) time.Duration {
	if v.NoQuorumSince == 0 {
		return 0
	}
	return max(0, time.Since(time.UnixMilli(v.NoQuorumSince)))
}

func (l *leadership) buildView(s *State) *View {
	replicas := s.Replicas
	v := &View{
		Leader: s.Self, Term: l.term, Epoch: s.Map.Epoch, Replicas: &replicas, ShardPorts: l.plane.dir.AdvertisesShardPorts(),
	}
	before := cmp.Or(l.view.Load(), l.plane.View())
	sameTerm := before.Term == l.term
	v.Nodes, v.Waiting = controller.DescribeNodes(s, before.Nodes, sameTerm, !sameTerm && before.MayMissLoss(s.Map))
	v.Loss, v.SoleVoter = before.Loss, controller.SoleVoter(s)
	v.BadLinks, v.BadLinkCount = controller.DescribeLinks(s, v.Nodes)
	controller.DescribeSentinels(s, v, before)
	l.plane.levels.fillView(v, l.plane.levelLimitIn(s.Map))
	v.PersistencePending, v.PersistenceRollout = controller.PendingPersistence(s)
	v.Stalled = l.stalls.Update(s, v.Nodes, before.Stalled)
	return v
}
