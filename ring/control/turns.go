package control

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/clock"
)

// With Raft, each follower checks at random times, one to two heartbeat timeouts apart, whether it has heard from the
// leader. Until it has found that it has not, it refuses its vote. So an election waits for the follower that checks last.
// And sometimes two followers check at the same time, each votes for itself, and they wait as long again.
//
// Here voters take turns. All but one of a quorum check as soon as the heartbeat timeout is over. The others follow one by
// one, and the first of these finds a quorum that votes for it. Only the times are ours. What a node does after it has
// checked, and which node may lead, is up to Raft, and its random times remain for the case that this leads to nothing.
//
// Rejected: a shorter wait for the leases of the old leader, because its voters have not heard from it for a while. That is true, but not after a restart, or when a
// leader hands over.

const (
	// quietAfter is the part of NodeTimeout between two looks at a leader that is silent.
	quietAfter = 4
	// turnEvery is the part of NodeTimeout between two turns: longer than an election takes, and than the time between two heartbeats, of which one node may
	// have had one more than another.
	turnEvery = 20
	// lookStep is what a heartbeat timeout is shorter by for a moment, see look.
	lookStep = time.Millisecond
)

// takeTurns makes this node's Raft check for its leader when it is the node's turn.
func (n *Plane) takeTurns(ctx context.Context) {
	c, again := n.cons.Load(), n.cfg.NodeTimeout/quietAfter
	timer := c.quiet.Alarm
	var taken time.Time // the leader's last sign of life after which a turn was taken
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		c.quiet.heard.Store(false)
		if c.State() == raft.Leader {
			timer.Reset(n.cfg.NodeTimeout) // or sooner, when it leads no more: see consensus.lead
			continue
		}
		last, timeout := c.LastContact(), c.longestSilence()
		silent := time.Since(last)
		if silent < timeout {
			c.hears(true)
			timer.Reset(timeout - silent)
			c.quiet.heard.Store(true)
			continue
		}
		clock.Along()
		turn := timeout + time.Duration(c.turn())*n.cfg.NodeTimeout/turnEvery
		switch {
		case c.State() != raft.Follower || last.Equal(taken): // at first both are zero: nobody has led yet
			timer.Reset(again)
		case silent < turn:
			timer.Reset(turn - silent)
		default:
			taken = last
			c.hears(false)
			c.look()
			timer.Reset(again)
		}
	}
}

// longestSilence is for how long the leader may be silent before this node looks into it.
func (c *consensus) longestSilence() time.Duration {
	timeout := heartbeatTimeout(c.nodeTimeout)
	if !c.votes() {
		timeout += timeout / 2 // it gets fewer heartbeats, and nobody waits for its vote
	}
	return timeout
}

// putOffTurn is called when a heartbeat has come. So takeTurns does not wake the process only to find that the leader is heard.
func (c *consensus) putOffTurn() {
	if !c.quiet.heard.Load() {
		return
	}
	if left := c.longestSilence() - time.Since(c.LastContact()); left > 0 {
		c.quiet.Reset(left)
	}
}

// votes reports whether this node has a vote.
func (c *consensus) votes() bool {
	return slices.ContainsFunc(c.GetConfiguration().Configuration().Servers, func(s raft.Server) bool { return s.ID == c.self && s.Suffrage == raft.Voter })
}

// turn says when this voter checks for a silent leader: 0 is with the first ones, and n is n steps later.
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

// turnOf is the turn of the voter at that place among those that do not lead. Together with itself and those that check
// first, the next one has a quorum.
func turnOf(place, voters int) int { return max(0, place-voters/2+1) }

// look makes a follower's Raft check now whether it has heard from the leader within the heartbeat timeout, and call an
// election if not. Raft does so whenever that timeout is made shorter.
func (c *consensus) look() {
	c.pace.Lock()
	defer c.pace.Unlock()
	if c.pace.leads {
		return
	}
	usual := c.ReloadableConfig()
	shorter := usual
	shorter.HeartbeatTimeout -= lookStep
	// Neither is refused: both are no shorter than the leader's lease, and no longer than the election timeout.
	_ = c.ReloadConfig(shorter)
	_ = c.ReloadConfig(usual)
}
