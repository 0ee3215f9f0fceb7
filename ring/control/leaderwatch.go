package control

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
)

// silentFor is how many NodeTimeouts a leader with a hung disk waits to be replaced before it resumes leading.
const silentFor = 3

// watchLeadership starts and stops the leader role as Raft dictates. A leader whose disk stalls goes silent if others
// can do better, so that they hold an election.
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
			diskProblem, silent := c.disk.stalled(), c.trans.silent.Load()
			overtaken := l != nil && pl.isOvertaken(c, l.term)
			switch {
			case !silent && l != nil && diskProblem && (overtaken || pl.replaceable(ctx, c)):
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

// isOvertaken reports whether a later term is known. Raft cannot notice one while it is blocked on the disk.
func (pl *Plane) isOvertaken(c *consensus, term uint64) bool {
	return pl.View().Term > term || c.trans.sawLaterTerm(term)
}

// transferUnlessOvertaken transfers leadership. Raft does not answer while it is blocked on the disk, so the wait also
// ends when the others have moved on to a later term.
func (pl *Plane) transferUnlessOvertaken(ctx context.Context, c *consensus, term uint64) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- c.transferLeadership(ctx) }()
	for !pl.isOvertaken(c, term) {
		select {
		case err := <-done:
			return err
		case <-time.After(resignEvery):
		}
	}
	return nil
}

// replaceable reports whether a quorum of the other voters can write in half the time that this leader's disk has
// stalled. They must prove it, because shared storage stalls for all at once, and an idle voter has not noticed yet.
func (pl *Plane) replaceable(ctx context.Context, c *consensus) bool {
	q := diskQuery{Within: max(c.disk.latency(), c.disk.stallAfter) / 2}
	ctx, cancel := context.WithTimeout(ctx, q.Within+rpcTimeout(c.nodeTimeout))
	defer cancel()
	servers := c.GetConfiguration().Configuration().Servers
	answers, voters, asked := make(chan bool, len(servers)), 0, 0
	for _, s := range servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		if voters++; s.ID != c.self && c.trans.ackedWithin(s.ID, c.nodeTimeout) {
			asked++
			go func() { answers <- pl.writesInTime(ctx, ring.NodeID(s.ID), q) }()
		}
	}
	missing := voters/2 + 1
	for ; missing > 0 && missing <= asked; asked-- {
		if <-answers {
			missing--
		}
	}
	return missing == 0 && c.disk.stalled()
}

// writesInTime puts q to a voter. An older one cannot be asked, and counts as able.
func (pl *Plane) writesInTime(ctx context.Context, voter ring.NodeID, q diskQuery) bool {
	if pl.Level() < feature.DiskQuery {
		return true
	}
	able, err := Call[bool](ctx, pl, voter, "disk", q)
	return err == nil && able
}
