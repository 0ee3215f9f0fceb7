package control

import (
	"time"

	"github.com/hashicorp/raft"
)

// Raft followers learn of a commit only with the next entry or after CommitTimeout, and client requests may be waiting
// for the new map. So the leader immediately sends an empty AppendEntries with the new commit index. A barrier entry
// would work too, but would cost every node a disk write.

const (
	// A follower that has not stored the entry yet is retried notifyTries times, with a backoff from notifyRetry. That
	// allows over a second for a busy disk; after that, Raft delivers the commit index.
	tellTries = 16
	tellRetry = time.Millisecond
)

// broadcastCommit sends the commit index to all followers if it has advanced.
func (l *leadership) spread(beside func(func())) {
	index := l.cons.CommitIndex()
	if index == l.told {
		return
	}
	l.told = index
	for id := range l.servers() {
		if id != l.n.Self() {
			beside(func() { l.cons.tell(raft.ServerID(id)) })
		}
	}
}

func (c *consensus) tell(id raft.ServerID) {
	if !c.trans.beginTelling(id) {
		return // the notification in flight will pick up the new index
	}
	defer c.trans.endTelling(id)
	told, pause := uint64(0), tellRetry
	for range tellTries {
		index := c.CommitIndex()
		if index == told {
			return
		}
		var last raft.Log
		if c.disk.GetLog(index, &last) != nil {
			return // the entry is old enough to have been compacted
		}
		done, ok := c.trans.tell(id, &last)
		switch {
		case !ok:
			return
		case done:
			told, pause = index, tellRetry
		default:
			time.Sleep(pause)
			pause += pause / 2
		}
	}
}

// sendCommit tells a follower that the log is committed up to last. done is false if the follower lacks that entry, and
// ok is false if retrying is pointless. The message is safe however late it arrives: it carries this node's last term
// as leader, and the follower applies Raft's usual log matching check.
func (t *ackTransport) tell(id raft.ServerID, last *raft.Log) (done, ok bool) {
	t.mu.Lock()
	args := raft.AppendEntriesRequest{
		RPCHeader: t.mu.header, Term: t.mu.term,
		PrevLogEntry: last.Index, PrevLogTerm: last.Term, LeaderCommitIndex: last.Index,
	}
	heard := !t.mu.muted && t.mu.leads && t.mu.silent[id] == nil && t.mu.term != 0
	t.mu.Unlock()
	if !heard || t.silent.Load() {
		return false, false
	}
	var resp raft.AppendEntriesResponse
	err := t.NetworkTransport.AppendEntries(id, raft.ServerAddress(id), &args, &resp)
	return resp.Success, err == nil && resp.Term <= args.Term
}

// beginNotify claims the right to notify a follower. It returns false if a notification is already in flight.
func (t *ackTransport) beginTelling(id raft.ServerID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.telling[id] {
		return false
	}
	t.mu.telling[id] = true
	return true
}

func (t *ackTransport) endTelling(id raft.ServerID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.mu.telling, id)
}
