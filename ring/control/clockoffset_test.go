package control

import (
	"testing"
	"time"
)

func TestClockOffset(t *testing.T) {
	const ms = time.Millisecond
	var c clockOffset
	for _, step := range []struct {
		name                   string
		term                   uint64
		ahead, out, back, want time.Duration // the true offset, and the delays of request and reply
		times                  int
	}{
		{name: "a slow request", term: 1, out: time.Minute, back: ms},
		{name: "a slow reply", term: 1, out: ms, back: time.Minute},
		{name: "ahead", term: 1, ahead: 2000 * ms, out: ms, back: ms, want: 1990 * ms},
		{name: "one slow renewal hides nothing", term: 1, ahead: 2000 * ms, out: time.Minute, back: ms, want: 1990 * ms},
		{name: "corrected", term: 1, out: 300 * ms, back: 300 * ms},
		{name: "behind", term: 1, ahead: -2000 * ms, out: 300 * ms, back: 300 * ms, want: -1700 * ms},
		{name: "corrected while all renewals are slow", term: 1, out: time.Minute, back: time.Minute, times: offsetKeptFor},
		{name: "ahead again", term: 1, ahead: time.Hour, want: time.Hour},
		{name: "set back during a renewal", term: 1, back: -time.Minute, want: time.Hour},
		{name: "another leader", term: 2, out: 2 * time.Hour, back: 2 * time.Hour},
	} {
		for range step.times + 1 {
			leader := time.Unix(1e9, 0)
			own := leader.Add(step.ahead)
			c.record(own.Add(-step.out).UnixMicro(), own.Add(step.back).UnixMicro(), &leaseReply{Term: step.term, Wall: leader.UnixMicro()})
		}
		if got := c.reported(); got != step.want {
			t.Errorf("%s: got %v, want %v", step.name, got, step.want)
		}
	}
	if c.record(1e15, 1e15, &leaseReply{Term: 2}); c.reported() != 0 {
		t.Errorf("an older leader: got %v", c.reported())
	}
}

func TestViewShowsClockOffsets(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		leader := newTestNode(t).mustStart()
		wrong := newTestNode(t, leader.addr())
		wrong.tune = func(c *Config) { c.clockShift = -time.Hour }
		ready(t, leader, wrong.mustStart())
		wait(t, "the offset in the view", func() bool {
			nodes := wrong.node.View().Nodes
			return nodes[wrong.node.Self()].ClockOffset.Round(time.Second) == -time.Hour && nodes[leader.node.Self()].ClockOffset == 0
		})
	})
}
