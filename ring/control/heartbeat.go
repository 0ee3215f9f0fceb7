package control

import (
	"time"

	"github.com/hashicorp/raft"
)

// By default Raft sends each follower some thirty heartbeats a second at random times, and each one wakes the leader.
// Here the leader triggers the heartbeats for all followers at once, through VerifyLeader, and nodes renew their leases
// when a heartbeat arrives. Older versions follow renewalSchedule instead.
//
// While Raft is blocked on its disk, only its own random heartbeats remain, at about half the rate.

const (
	beatsPerLease = 2
	// leaderTimeoutEighths is the leader's heartbeat timeout, in eighths of NodeTimeout. Raft's random heartbeats are a
	// tenth to a fifth of it apart. Raft also retries a silent follower after at most half of it, and blocks map
	// changes for that long when a leadership transfer stalls.
	ownBeats = 11
	// followerTimeoutEightieths is a follower's heartbeat timeout, in eightieths of NodeTimeout. It is a little over
	// two heartbeat intervals, so that one heartbeat may be late.
	followerBeats = 24
	// relaxedTimeoutQuarters is a follower's heartbeat timeout while its leader is reachable, in quarters of
	// NodeTimeout. It can be long, because staggerElections checks sooner than Raft. It is also the retry delay for the
	// target of a leadership transfer that finds no quorum.
	ledBeats = 3
)

// nextHeartbeat returns the time until the next heartbeat. Heartbeats are evenly spaced and aligned with renewals.
func (m meeting) nextBeat(now time.Duration) time.Duration {
	every := leaseEvery(time.Duration(m)) / beatsPerLease
	return every - (now-m.slack())%every
}

// setLeading switches Raft's timeouts between those of a leader and those of a follower.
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

// setLeaderReachable relaxes a follower's heartbeat timeout while the leader is reachable.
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

// setHeartbeatTimeout reconfigures Raft. The caller must hold c.timing.
func (c *consensus) patience(timeout time.Duration) {
	now := c.ReloadableConfig()
	if now.HeartbeatTimeout == timeout {
		return
	}
	now.HeartbeatTimeout, now.ElectionTimeout = timeout, timeout // Raft requires election >= heartbeat
	_ = c.ReloadConfig(now)                                      // fails only if timeout < LeaderLeaseTimeout
}

// heartbeatTimeout returns how long a follower waits for a heartbeat before it suspects the leader.
func heartbeatTimeout(nodeTimeout time.Duration) time.Duration {
	return max(nodeTimeout*followerBeats/80, 20*time.Millisecond)
}

func isHeartbeat(args *raft.AppendEntriesRequest) bool {
	return len(args.Entries) == 0 && args.PrevLogEntry == 0 && args.PrevLogTerm == 0 && args.LeaderCommitIndex == 0
}
