package controller

import "time"

// simDiskNoticed is how long a node takes to report that its disk hangs.
const simDiskNoticed = 2 * time.Second

// simRaftDisks models the disks under Raft's logs. Heartbeats, and thus leases, need no write. Votes and commits do.
type simRaftDisks struct {
	fsync time.Duration // of every disk that does not hang
	stuck bool          // a proposal cannot commit, so no lease is granted for the map that it would replace
}

// writes reports whether n can append to its log, and record a vote.
func (x *simNode) writes() bool { return x.hungAt == 0 }

// diskOf returns n's Report.Disk.
func (s *sim) diskOf(n *simNode) string {
	if n.writes() || s.Now-n.hungAt < simDiskNoticed {
		return ""
	}
	return "hangs"
}

// commits reports whether the leader can commit an entry now.
func (s *sim) commits() bool {
	return s.leader.writes() && s.quorum(func(o *simNode) bool { return s.dials(s.leader, o) && o.writes() })
}

// awaitCommit stalls the controller for the writes of the leader and a follower.
func (s *sim) awaitCommit() { s.slow = max(s.slow, int(2*s.fsync/simStep)) }

// electionTime returns how long a quorum takes to elect a leader.
func (s *sim) electionTime() time.Duration { return s.NodeTimeout/2 + 4*s.fsync }

// hang stops or resumes the writes to n's disk, including those of its journal.
func (s *sim) hang(n *simNode, hangs bool) {
	switch {
	case !hangs:
		n.hungAt, n.failedAt = 0, 0
	case n.writes() && n.runs:
		if n.hungAt = s.Now; n.exists && n.offer == nil {
			n.failedAt = s.Now
		}
	}
}
