package control

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/clock"
)

// A Raft follower checks for a silent leader at random, every one to two heartbeat timeouts, and refuses its vote until
// it has noticed. So an election waits for the slowest follower, and simultaneous checks split the vote.
//
// Here the checks are staggered. One voter fewer than a quorum checks as soon as the heartbeat timeout expires. The
// rest follow one by one, so the first of them finds a quorum. Only the timing changes: Raft still runs the election,
// and its random timers remain as a fallback.
//
// The new leader cannot deduct the old leader's silence from its wait for old leases: that would be wrong after a
// restart or a leadership transfer.

const (
	// A silent leader is rechecked every NodeTimeout/recheckDivisor.
	recheckDivisor = 4
	// Voters check NodeTimeout/staggerDivisor apart, which allows for an election and for skew between heartbeats.
	staggerDivisor = 20
	// timeoutNudge is the amount by which checkLeader briefly shortens the heartbeat timeout.
	timeoutNudge = time.Millisecond

	// writesPerElection is the most synced writes that an election takes in a row. The candidate and then the voter
	// each save the term and two parts of the vote, and may have to wait for a probe first.
	writesPerElection = 8
	// maxBackoffs is how often lost elections double the election timeout: to about ten NodeTimeouts.
	maxBackoffs = 5
)

// staggerElections makes Raft check for a silent leader at a different time on each voter, to avoid split votes.
func (pl *Plane) staggerElections(ctx context.Context) {
	c, again := pl.cons.Load(), pl.cfg.NodeTimeout/recheckDivisor
	timer := c.silenceTimer.Alarm
	var taken time.Time // Raft's LastContact when this node last called checkLeader
	if c.isSoleVoter() {
		c.checkLeader() // there is no other leader to wait for
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		c.silenceTimer.heard.Store(false)
		if c.State() == raft.Leader {
			timer.Reset(pl.cfg.NodeTimeout) // setLeading resets the timer if leadership ends sooner
			continue
		}
		last, timeout := c.LastContact(), c.longestSilence()
		silent := time.Since(last)
		if silent < timeout {
			c.setLeaderReachable(true)
			timer.Reset(timeout - silent)
			c.silenceTimer.heard.Store(true)
			continue
		}
		clock.RunDue()
		turn := timeout + time.Duration(c.turn())*pl.cfg.NodeTimeout/staggerDivisor
		switch {
		case c.State() != raft.Follower || last.Equal(taken): // both times are zero before the first leader
			timer.Reset(again)
		case silent < turn:
			timer.Reset(turn - silent)
		default:
			taken = last
			c.setLeaderReachable(false)
			c.checkLeader()
			timer.Reset(again)
		}
	}
}

// longestSilence returns how long the leader may be silent before this node suspects it.
func (c *consensus) longestSilence() time.Duration {
	timeout := heartbeatTimeout(c.nodeTimeout)
	if !c.isVoter() {
		timeout += timeout / 2 // non-voters get fewer heartbeats, and no election waits for them
	}
	return timeout
}

// resetSilenceTimer runs on each heartbeat, so that staggerElections does not wake while the leader is healthy.
func (c *consensus) resetSilenceTimer() {
	if !c.silenceTimer.heard.Load() {
		return
	}
	if left := c.longestSilence() - time.Since(c.LastContact()); left > 0 {
		c.silenceTimer.Reset(left)
	}
}

func (c *consensus) isVoter() bool {
	return slices.ContainsFunc(c.GetConfiguration().Configuration().Servers, func(s raft.Server) bool { return s.ID == c.self && s.Suffrage == raft.Voter })
}

func (c *consensus) isSoleVoter() bool {
	otherVoter := func(s raft.Server) bool { return s.ID != c.self && s.Suffrage == raft.Voter }
	return c.isVoter() && !slices.ContainsFunc(c.GetConfiguration().Configuration().Servers, otherVoter)
}

// turn returns how many stagger steps this voter waits before it checks for a silent leader.
func (c *consensus) turn() int {
	_, leader := c.LeaderWithID()
	voters, others := 0, []raft.ServerID(nil)
	for _, s := range c.GetConfiguration().Configuration().Servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		if voters++; s.ID != leader {
			others = append(others, s.ID)
		}
	}
	slices.SortFunc(others, func(a, b raft.ServerID) int { return strings.Compare(string(a), string(b)) })
	return turnOf(slices.Index(others, c.self), voters)
}

// turnOf returns the stagger steps for the follower of rank place. The voters with 0 or 1 steps make up a quorum.
func turnOf(place, voters int) int { return max(0, place-voters/2+1) }

// checkLeader makes a follower check its heartbeat timeout now, and campaign if it has expired.
func (c *consensus) checkLeader() {
	c.timing.Lock()
	defer c.timing.Unlock()
	if !c.timing.leads {
		c.restartTimer()
	}
}

// timeRound sets a candidate's election timeout for the round that asks for votes in term. Term 0 is a pre-vote, which
// writes nothing, and so is retried soon. A vote gets the time that its writes take on this node's disk. The voters'
// disks may be slower, so the timeout also doubles with each term that has ended without a leader.
func (c *consensus) timeRound(term uint64) {
	c.timing.Lock()
	defer c.timing.Unlock()
	if c.timing.leads {
		return
	}
	c.timing.round = 0
	if term != 0 {
		c.timing.firstTerm = min(cmp.Or(c.timing.firstTerm, term), term)
		backoff := heartbeatTimeout(c.nodeTimeout) << min(term-c.timing.firstTerm, maxBackoffs)
		c.timing.round = max(backoff, writesPerElection*c.disk.latency())
	}
	if c.applyTiming() {
		c.restartTimer()
	}
}

// restartTimer makes a follower check its heartbeat timeout, and a candidate adopt a new election timeout. Raft does
// both whenever the heartbeat timeout is shortened. The caller must hold c.timing.
func (c *consensus) restartTimer() {
	usual := c.ReloadableConfig()
	shorter := usual
	shorter.HeartbeatTimeout -= timeoutNudge
	// Neither call can fail: both timeouts lie between LeaderLeaseTimeout and ElectionTimeout.
	_ = c.ReloadConfig(shorter)
	_ = c.ReloadConfig(usual)
}
