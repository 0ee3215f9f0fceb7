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
	notifyTries = 16
	notifyRetry = time.Millisecond
)

// broadcastCommit sends the commit index to all followers if it has advanced.
func (l *leadership) broadcastCommit(spawn func(func())) {
	index := l.cons.CommitIndex()
	if index == l.notifiedIndex {
		return
	}
	l.notifiedIndex = index
	for id := range l.servers() {
		if id != l.plane.Self() {
			spawn(func() { l.cons.notifyCommit(raft.ServerID(id)) })
		}
	}
}

func (c *consensus) notifyCommit(id raft.ServerID) {
	if !c.trans.beginNotify(id) {
		return // the notification in flight will pick up the new index
	}
	defer c.trans.endNotify(id)
	notified, pause := uint64(0), notifyRetry
	for range notifyTries {
		index := c.CommitIndex()
		if index == notified {
			return
		}
		var last raft.Log
		if c.disk.GetLog(index, &last) != nil {
			return // the entry is old enough to have been compacted
		}
		done, ok := c.trans.sendCommit(id, &last)
		switch {
		case !ok:
			return
		case done:
			notified, pause = index, notifyRetry
		default:
			time.Sleep(pause)
			pause += pause / 2
		}
	}
}

// sendCommit tells a follower that the log is committed up to last. done is false if the follower lacks that entry, and
// ok is false if retrying is pointless. The message is safe however late it arrives: it carries this node's last term
// as leader, and the follower applies Raft's usual log matching check.
func (t *ackTransport) sendCommit(id raft.ServerID, last *raft.Log) (done, ok bool) {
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
func (t *ackTransport) beginNotify(id raft.ServerID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.notifying[id] {
		return false
	}
	t.mu.notifying[id] = true
	return true
}

func (t *ackTransport) endNotify(id raft.ServerID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.mu.notifying, id)
}
