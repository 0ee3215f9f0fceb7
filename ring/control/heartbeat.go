package control

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// By default Raft sends each follower some thirty heartbeats a second at random times, and each one wakes the leader.
// Here the leader triggers the heartbeats for all followers at once, through VerifyLeader, and nodes renew their leases
// when a heartbeat arrives. Older versions follow renewalSchedule instead.
//
// While Raft is blocked on its disk, only its own random heartbeats remain. So a leader whose disk lags returns them to
// their default rate, which keeps its followers and the leases.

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
	// The leader waits NodeTimeout/blockedDivisor for Raft to send heartbeats before it suspects the disk.
	blockedDivisor = 20
)

// nextHeartbeat returns the time until the next heartbeat. Heartbeats are evenly spaced and aligned with renewals.
func (s renewalSchedule) nextHeartbeat(now time.Duration) time.Duration {
	every := controller.RenewInterval(time.Duration(s)) / heartbeatsPerRenewal
	return every - (now-s.slack())%every
}

// verifier triggers heartbeat rounds, with at most one VerifyLeader in flight. It is for one goroutine.
type verifier struct {
	cons    *consensus
	pending chan error // receives the result of the call in flight; nil if there is none
}

// verify calls VerifyLeader to trigger a heartbeat round. Raft does not respond during a write, so verify then returns
// after a brief wait for Raft's own heartbeats. Success does not prove a quorum; see ackTransport.quorumSince.
func (v *verifier) verify(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	c := v.cons
	defer c.followDisk()
	if v.pending == nil {
		done := make(chan error, 1)
		go func() { done <- c.futures.do(ctx, func() raft.Future { return c.VerifyLeader() }) }()
		v.pending = done
	}
	check := time.NewTicker(c.nodeTimeout / blockedDivisor)
	defer check.Stop()
	for {
		select {
		case err := <-v.pending:
			v.pending = nil
			return err
		case <-check.C:
			if c.disk.busy() {
				return nil
			}
		}
	}
}

// followDisk adapts the leader's timeouts to the latency of its disk.
func (c *consensus) followDisk() {
	c.timing.Lock()
	defer c.timing.Unlock()
	c.applyTiming()
}

// setLeading switches Raft's timeouts between those of a leader and those of a follower.
func (c *consensus) setLeading(leads bool) {
	c.timing.Lock()
	defer c.timing.Unlock()
	c.timing.leads, c.timing.reachable, c.timing.round, c.timing.firstTerm = leads, false, 0, 0
	c.applyTiming()
	if !leads {
		c.silenceTimer.heard.Store(false)
		c.silenceTimer.Reset(c.nodeTimeout / recheckDivisor)
	}
}

// setLeaderReachable relaxes a follower's heartbeat timeout while the leader is reachable.
func (c *consensus) setLeaderReachable(reachable bool) {
	c.timing.Lock()
	defer c.timing.Unlock()
	c.timing.reachable = reachable
	if _, leader := c.LeaderWithID(); leader != "" && c.State() == raft.Follower {
		c.timing.round, c.timing.firstTerm = 0, 0
	}
	c.applyTiming()
}

// applyTiming gives Raft the timeouts that follow from c.timing, and reports whether they have changed. The caller must
// hold c.timing.
func (c *consensus) applyTiming() bool {
	heartbeat, election := heartbeatTimeout(c.nodeTimeout), c.timing.round
	switch {
	case c.timing.leads:
		relaxed := max(heartbeat, c.nodeTimeout*leaderTimeoutEighths/8)
		election = max(relaxed, writesPerElection*c.disk.latency()) // bounds a leadership transfer
		if !c.disk.lagging() {
			heartbeat = relaxed
		}
	case c.timing.reachable:
		heartbeat = max(heartbeat, c.nodeTimeout*relaxedTimeoutQuarters/4)
	}
	election = max(election, heartbeat) // Raft rejects a shorter one
	now := c.ReloadableConfig()
	if now.HeartbeatTimeout == heartbeat && now.ElectionTimeout == election {
		return false
	}
	now.HeartbeatTimeout, now.ElectionTimeout = heartbeat, election
	_ = c.ReloadConfig(now) // fails only if heartbeat < LeaderLeaseTimeout
	return true
}

// heartbeatTimeout returns how long a follower waits for a heartbeat before it suspects the leader.
func heartbeatTimeout(nodeTimeout time.Duration) time.Duration {
	return max(nodeTimeout*followerTimeoutEightieths/80, 20*time.Millisecond)
}

func isHeartbeat(args *raft.AppendEntriesRequest) bool {
	return len(args.Entries) == 0 && args.PrevLogEntry == 0 && args.PrevLogTerm == 0 && args.LeaderCommitIndex == 0
}
