package control

import (
	"time"

	"github.com/hashicorp/raft"
)

// By itself, Raft sends heartbeats to each follower at random times, some thirty a second. A leader of many nodes wakes up
// for each of them and for each answer. Here the leader has Raft send them to all followers at the same moments. Nodes ask for
// their leases when a heartbeat comes (askAlong). Those of older versions ask at meetings, which need a heartbeat of their own.
//
// Raft sends them when it is asked whether it leads. While it waits for its disk it answers nobody. Then its random times
// remain, which are about twice as far apart as these moments.

const (
	// beatsPerLease is how many heartbeats there are from one meeting to the next.
	beatsPerLease = 2
	// ownBeats eighths of NodeTimeout are the heartbeat timeout of a leader's Raft, which draws its random times from a tenth of it up to a fifth. Two other
	// things of a leader depend on it: the pause after which a silent follower is tried again, half of it at most, and how long changes of the map wait for
	// a node that was asked to lead and does not.
	ownBeats = 11
	// followerBeats eightieths of NodeTimeout are the heartbeat timeout of a follower: two heartbeats and a bit, so that one of them may be late.
	followerBeats = 24
	// ledBeats quarters of NodeTimeout are the heartbeat timeout of a follower that hears its leader. Raft looks for its leader at random times, one to two of these
	// apart, and takeTurns looks sooner. A node that is asked to lead and finds no quorum tries again after as long.
	ledBeats = 3
)

// nextBeat is how long it is from now until the next heartbeat: they follow the meetings, and are the same time apart.
func (m meeting) nextBeat(now time.Duration) time.Duration {
	every := leaseEvery(time.Duration(m)) / beatsPerLease
	return every - (now-m.slack())%every
}

// lead sets the pace of Raft's own heartbeats: whether this node leads.
func (c *consensus) lead(leads bool) {
	c.pace.Lock()
	defer c.pace.Unlock()
	c.pace.leads = leads
	if leads {
		c.patience(max(heartbeatTimeout(c.nodeTimeout), c.nodeTimeout*ownBeats/8))
		return
	}
	c.patience(heartbeatTimeout(c.nodeTimeout))
	c.quiet.heard.Store(false)
	c.quiet.Reset(c.nodeTimeout / quietAfter)
}

// hears says whether this node, which does not lead, hears its leader.
func (c *consensus) hears(leader bool) {
	c.pace.Lock()
	defer c.pace.Unlock()
	switch {
	case c.pace.leads:
	case leader:
		c.patience(max(heartbeatTimeout(c.nodeTimeout), c.nodeTimeout*ledBeats/4))
	default:
		c.patience(heartbeatTimeout(c.nodeTimeout))
	}
}

// patience sets Raft's heartbeat timeout. The caller holds pace.
func (c *consensus) patience(timeout time.Duration) {
	now := c.ReloadableConfig()
	if now.HeartbeatTimeout == timeout {
		return
	}
	now.HeartbeatTimeout, now.ElectionTimeout = timeout, timeout // Raft wants the second no shorter
	_ = c.ReloadConfig(now)                                      // it is refused only if the leader's lease were longer
}

// heartbeatTimeout is after which time without a heartbeat a follower doubts the leader.
func heartbeatTimeout(nodeTimeout time.Duration) time.Duration {
	return max(nodeTimeout*followerBeats/80, 20*time.Millisecond)
}

// isHeartbeat reports whether a message of Raft is nothing but a heartbeat.
func isHeartbeat(args *raft.AppendEntriesRequest) bool {
	return len(args.Entries) == 0 && args.PrevLogEntry == 0 && args.PrevLogTerm == 0 && args.LeaderCommitIndex == 0
}
