package boot

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/tlsconf"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

func TestRotationStages(t *testing.T) {
	const done, old, next = tlsconf.Settled, tlsconf.PresentsOld, tlsconf.PresentsNew
	type stages [4]tlsconf.Stage // at first, and after surveys that are tryOtherCertAfter apart
	a, b := []string{"a"}, []string{"b"}
	for name, c := range map[string]struct {
		survey survey
		want   stages
	}{
		"all have switched":             {survey{}, stages{old, done, done, done}},
		"one has not reloaded":          {survey{needOldCert: a, unreachable: b}, stages{next, old, old, old}},
		"all have reloaded":             {survey{needOldCA: a}, stages{old, next, next, next}},
		"one may have restarted":        {survey{unreachable: a}, stages{old, old, next, next}},
		"one returns with old files":    {survey{unreachable: a, rejected: true}, stages{next, next, old, old}},
		"one returns after the end":     {survey{unreachable: a, rejected: true, needNewCert: b}, stages{next, next, next, next}},
		"no certificate suits them all": {survey{needOldCert: a, needNewCert: b}, stages{old, old, old, old}},
	} {
		var r caRotation
		got, now := stages{c.want[0]}, time.Now()
		for i := 1; i < len(got); i++ {
			got[i], now = r.next(got[i-1], &c.survey, now), now.Add(tryOtherCertAfter)
		}
		if got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
	s := survey{needOldCert: []string{"d", "c", "b", "a"}}
	if got := s.waitingFor(); got != "a, b, c and 1 more to trust the new CA" {
		t.Error(got)
	}
}

func TestRotationIgnoresDeadMembers(t *testing.T) {
	now := time.Now()
	view := &control.View{Nodes: map[ring.NodeID]control.NodeView{
		"up": {State: control.StateUp}, "down": {State: control.StateDown, Outage: control.Outage{Since: now.UnixMilli()}},
	}}
	later := now.Add(ignoreDownAfter)
	if longDown(view, "up", later) || longDown(view, "down", now) || !longDown(view, "down", later) {
		t.Error("exactly the members that have long been down must be ignored")
	}
	if view.NoQuorumSince = 1; longDown(view, "down", later) {
		t.Error("a node without a quorum ignores a member")
	}
}
