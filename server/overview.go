package server

import (
	"slices"
	"sync"
	"time"

	"github.com/ringcache/ringcache/server/command"
	"github.com/ringcache/ringcache/server/overview"
)

// startOverview makes what answers CLIENT, SLOWLOG and LATENCY for all nodes. When the leader has first heard of this node, it asks the others whether clients are paused.
func (s *Server) startOverview() {
	s.overview = overview.New(overview.Options{Context: s.ctx, Survey: s.opt.Survey, Local: (*node)(s), Slow: s.slow, Logger: s.log})
	heard := make(chan struct{})
	s.firstHeard = sync.OnceFunc(func() { close(heard) })
	s.wg.Go(func() {
		select {
		case <-heard:
			s.overview.CatchUp()
		case <-s.ctx.Done():
		}
	})
}

// Scope implements command.Node.
func (n *node) Scope(alone bool) command.Scope { return n.overview.Scope(alone) }

// Usage implements overview.Local.
func (n *node) Usage() *command.Usage {
	g := n.usage.Commands
	return command.UsageOf(n.opt.Table, g.Totals(), g.Times(), g.Errors.Counts())
}

// FollowPause implements overview.Local.
func (n *node) FollowPause() {
	n.srv().onLoops(func(l *loop) { l.sessions.SetPause(n.overview.Paused()) })
}

// awaitStep is how often AwaitRequests looks.
const awaitStep = time.Millisecond

// AwaitRequests implements overview.Local.
func (n *node) AwaitRequests(most time.Duration) {
	s, deadline := n.srv(), time.Now().Add(most)
	underWay := make(map[*loop]*func() bool, len(s.loops)) // each loop uses only its own
	for _, l := range s.loops {
		underWay[l] = new(func() bool)
	}
	look := func(l *loop) bool {
		still := underWay[l]
		if *still == nil {
			*still = l.sessions.UnderWay()
		}
		return (*still)()
	}
	for time.Now().Before(deadline) && slices.Contains(slices.Collect(perLoop(s, look)), true) {
		time.Sleep(awaitStep)
	}
}
