package control

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// By default Raft sends each follower some thirty heartbeats a second at random times, and each one wakes the leader.
// Here the leader triggers the heartbeats for all followers at once, through VerifyLeader, and nodes renew their leases
// when a heartbeat arrives. Older versions follow renewalSchedule instead.
//
// While Raft is blocked on its disk, only its own random heartbeats remain, at about half the rate.

const (
	heartbeatsPerRenewal = 2
	// leaderTimeoutEighths is the leader's heartbeat timeout, in eighths of NodeTimeout. Raft's random heartbeats are a
	// tenth to a fifth of it apart. Raft also retries a silent follower after at most half of it, and blocks map
	// changes for that long when a leadership transfer stalls.
	leaderTimeoutEighths = 11
	// followerTimeoutEightieths is a follower's heartbeat timeout, in eightieths of NodeTimeout. It is a little over
	// two heartbeat intervals, so that one heartbeat may be late.
	followerTimeoutEightieths = 24
	// relaxedTimeoutQuarters is a follower's heartbeat timeout while its leader is reachable, in quarters of
	// NodeTimeout. It can be long, because staggerElections checks sooner than Raft. It is also the retry delay for the
	// target of a leadership transfer that finds no quorum.
	relaxedTimeoutQuarters = 3
)

// nextHeartbeat returns the time until the next heartbeat. Heartbeats are evenly spaced and aligned with renewals.
func (s renewalSchedule) nextHeartbeat(now time.Duration) time.Duration {
	every := controller.RenewInterval(time.Duration(s)) / heartbeatsPerRenewal
	return every - (now-s.slack())%every
}

// setLeading switches Raft's timeouts between those of a leader and those of a follower.
func (c *consensus) setLeading(leads bool) {
	c.timing.Lock()
	defer c.timing.Unlock()
	c.timing.leads = leads
	if leads {
		c.setHeartbeatTimeout(max(heartbeatTimeout(c.nodeTimeout), c.nodeTimeout*leaderTimeoutEighths/8))
		return
	}
	c.setHeartbeatTimeout(heartbeatTimeout(c.nodeTimeout))
	c.silenceTimer.heard.Store(false)
	c.silenceTimer.Reset(c.nodeTimeout / recheckDivisor)
}

// setLeaderReachable relaxes a follower's heartbeat timeout while the leader is reachable.
func (c *consensus) setLeaderReachable(leader bool) {
	c.timing.Lock()
	defer c.timing.Unlock()
	switch {
	case c.timing.leads:
	case leader:
		c.setHeartbeatTimeout(max(heartbeatTimeout(c.nodeTimeout), c.nodeTimeout*relaxedTimeoutQuarters/4))
	default:
		c.setHeartbeatTimeout(heartbeatTimeout(c.nodeTimeout))
	}
}

// setHeartbeatTimeout reconfigures Raft. The caller must hold c.timing.
func (c *consensus) setHeartbeatTimeout(timeout time.Duration) {
	now := c.ReloadableConfig()
	if now.HeartbeatTimeout == timeout {
		return
	}
	now.HeartbeatTimeout, now.ElectionTimeout = timeout, timeout // Raft rejects a shorter ElectionTimeout
	_ = c.ReloadConfig(now)                                      // fails only if timeout < LeaderLeaseTimeout
}

// heartbeatTimeout returns how long a follower waits for a heartbeat before it suspects the leader.
func heartbeatTimeout(nodeTimeout time.Duration) time.Duration {
	return max(nodeTimeout*followerTimeoutEightieths/80, 20*time.Millisecond)
}

func isHeartbeat(args *raft.AppendEntriesRequest) bool {
	return len(args.Entries) == 0 && args.PrevLogEntry == 0 && args.PrevLogTerm == 0 && args.LeaderCommitIndex == 0
}
