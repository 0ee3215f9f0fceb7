package control

import (
	"context"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
)

// silentFor is how many NodeTimeouts a leader with a hung disk waits to be replaced before it resumes leading.
const silentFor = 3

// watchLeadership starts and stops the leader role as Raft dictates. A leader with a hung disk goes silent if others
// can lead, so that they hold an election.
func (pl *Plane) watchLeadership(ctx context.Context) {
	c := pl.cons.Load()
	var l *leadership
	var stop func()
	defer func() {
		if stop != nil {
			stop()
		}
	}()
	ticks, ticker := clock.NewTicker(pl.cfg.NodeTimeout / ticksPerTimeout)
	defer func() { ticker.Stop() }()
	ticker.Stop()                   // the disk is checked only while this node leads
	silentSince := time.Duration(0) // Mono time at which this leader stopped sending heartbeats
	// led means that Plane.lead was set before the disk hung, so it must be restored afterwards.
	led := false
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticks:
			diskProblem, silent := c.disk.problem() != "", c.trans.silent.Load()
			// Raft cannot notice a later term while it is blocked on the disk.
			overtaken := l != nil && (pl.View().Term > l.term || c.trans.sawLaterTerm(l.term))
			switch {
			case !silent && l != nil && diskProblem && (overtaken || c.replaceable()):
				c.trans.silent.Store(true)
				silentSince, led = Mono(), pl.lead.CompareAndSwap(l, nil)
				pl.log.Warn("stepping down as leader: the disk is not responding", "term", l.term)
			case silent && (!diskProblem || !overtaken && Mono()-silentSince > silentFor*pl.cfg.NodeTimeout):
				if led {
					pl.lead.CompareAndSwap(nil, l) // if there is a new leader, Raft will report it shortly
				}
				c.trans.silent.Store(false)
			case silent && pl.lead.CompareAndSwap(l, nil):
				led = true // the term's first entry was written, and the disk hangs again
			}
		case leads := <-c.LeaderCh():
			if stop != nil {
				stop()
				l, stop = nil, nil
				ticker.Stop()
			}
			c.trans.silent.Store(false)
			if leads {
				l, stop = pl.beginLeading(ctx, c)
				ticks, ticker = clock.NewTicker(pl.cfg.NodeTimeout / ticksPerTimeout)
			}
		}
	}
}
