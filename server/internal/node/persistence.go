package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/persistence"
)

// snapshotRequests records the snapshots that commands have requested, by their numbers.
type snapshotRequests struct {
	sync.Mutex           // leaf lock
	save, rewrite uint64 // the last requests of SAVE or BGSAVE, and of BGREWRITEAOF
	changes       uint64 // to the keyspace, at the later of these
	savedChanges  uint64 // the same, for the last request that has succeeded
}

// settle notes a successful end of the last request. The caller must hold the lock.
func (r *snapshotRequests) settle(s *persistence.Snapshots) {
	if s.Ended >= max(r.save, r.rewrite) && s.LastErr == nil {
		r.savedChanges = r.changes
	}
}

// awaits reports whether a command has requested the snapshot with that number, or one that must follow it.
func (r *snapshotRequests) awaits(number uint64) bool {
	r.Lock()
	defer r.Unlock()
	return number <= max(r.save, r.rewrite)
}

// AppendOnly reports whether the cluster keeps journals. It does not block.
func (n *node) AppendOnly() bool { return n.opt.Persistence != nil && n.opt.PersistenceConfig().On }

// journalOK reports whether a node's journal works, according to the leader's latest view.
func (s *Server) journalOK(id ring.NodeID) bool {
	return s.opt.Cluster.View().Nodes[id].Journal.Complete()
}

// loading reports whether this node restores its slots from disk or Redis's files, or knows that slots wait for that.
func (s *Server) loading() bool {
	if p := s.opt.Persistence; p != nil && p.Restoring() || s.TakingOver() {
		return true
	}
	view := s.opt.Cluster.View()
	return view.Waiting.Slots > 0 && view.NoQuorumSince == 0 && (*node)(s).AppendOnly()
}

// TakingOver reports whether the node is loading Redis's files.
func (s *Server) TakingOver() bool { return s.settings.Load().Loading }

// ownJournal returns this node's journal, which the leader's view shows only later, or not at all.
func (s *Server) ownJournal() control.JournalStatus {
	if s.opt.Persistence == nil {
		return control.JournalStatus{}
	}
	return s.opt.Persistence.Report().JournalStatus
}

// persistenceSettings returns the settings for CLUSTER STATUS. They are unknown until the node has a cluster map.
func (s *Server) persistenceSettings() client.Persistence {
	if s.opt.Persistence == nil || s.opt.Cluster.Map().Epoch == 0 {
		return client.Persistence{}
	}
	c := s.opt.PersistenceConfig()
	p := client.Persistence{AppendOnly: c.On, AppendFsync: c.AppendFsync()}
	if v := s.opt.Cluster.View(); !c.On {
		p.Pending, p.Rollout = v.PersistencePending, v.PersistenceRollout
	}
	return p
}

// journalStatus converts a node's report. A journal that is still off with appendonly is about to start.
func journalStatus(j control.JournalStatus, appendOnly bool) client.JournalStatus {
	if j.State == control.JournalOff && appendOnly {
		j.State = control.JournalStarting
	}
	return client.JournalStatus{State: string(j.State), Percent: j.Percent, Problem: j.Problem, Intact: j.Intact}
}

// Persistence implements clusterview.Local.
func (n *node) Persistence() stats.Persistence { return n.persistence(n.opt.Keyspace.Stats().Changes) }

// persistence describes this node's journal, given the number of changes to the keyspace so far.
func (n *node) persistence(changes uint64) stats.Persistence {
	p := stats.Persistence{Changes: changes, Snapshots: stats.JournalSnapshots{LastMilli: n.started.UnixMilli(), Changes: changes}}
	m := n.opt.Persistence
	if m == nil {
		return p
	}
	j, loaded := m.Status(), m.Loaded()
	p.Enabled, p.Problem = n.AppendOnly(), errorText(j.Problem)
	p.State = n.srv().Journal().State
	p.Bytes, p.Buffered, p.Unsynced, p.Compressed = j.Bytes, int64(j.Buffered), j.Unsynced, j.Compressed
	p.Appended, p.Syncs, p.SyncTime, p.Delays, p.Failures = j.Appended, j.Syncs, j.SyncTime, j.Delays, j.Failures
	if p.Throttled = j.Throttled; p.Enabled { // the disk is measured only then
		p.AsideBytes = j.Aside
	}
	p.Loading = stats.JournalLoading{Active: m.Restoring(), Bytes: loaded.Bytes, Read: loaded.Read, Torn: loaded.Torn, Damage: errorText(loaded.Damage)}
	p.Loading.Active = p.Loading.Active || n.srv().TakingOver()
	if loaded.Done {
		p.Loading.Read = loaded.Bytes
	}

	s, out := m.Snapshots(), &p.Snapshots
	running := s.Begun != s.Ended
	out.Running, out.Scheduled = running || s.Scheduled || p.State == client.JournalStarting, running && s.Scheduled
	out.Completed, out.Failed, out.LastFailed, out.LastTook = s.Completed, s.Ended-s.Completed, s.LastErr != nil, s.LastTook
	if running {
		out.RunningFor = time.Since(s.Began)
	}
	if p.BaseBytes = loaded.Bytes; s.Completed > 0 {
		p.BaseBytes, out.LastMilli = s.BaseBytes, s.LastCompleted.UnixMilli()
	}
	r := &n.snapshots
	r.Lock()
	defer r.Unlock()
	r.settle(&s)
	out.Saving, out.Rewriting = out.Running && s.Ended < r.save, out.Running && s.Ended < r.rewrite
	out.Changes -= min(r.savedChanges, changes)
	return p
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

var errRestoring = errors.New("the node is loading its journal")

// RequestSnapshot implements clusterview.Local.
func (n *node) RequestSnapshot(kind admin.SnapshotKind) (number uint64, err error) {
	m := n.opt.Persistence
	switch {
	case m == nil:
		return 0, persistence.ErrOff
	case m.Restoring():
		return 0, errRestoring
	}
	before, changes := m.Snapshots(), n.opt.Keyspace.Stats().Changes
	if number, err = m.RequestSnapshot(); err != nil {
		return 0, err
	}
	r := &n.snapshots
	r.Lock()
	defer r.Unlock()
	r.settle(&before)
	if r.changes = max(r.changes, changes); kind == admin.SnapshotRewrite {
		r.rewrite = max(r.rewrite, number)
	} else {
		r.save = max(r.save, number)
	}
	return number, nil
}

// AwaitSnapshot implements clusterview.Local.
func (n *node) AwaitSnapshot(ctx context.Context, number uint64) (ended bool, err error) {
	m := n.opt.Persistence
	if m == nil {
		return true, persistence.ErrOff
	}
	if err = m.AwaitSnapshot(ctx, number); err == nil || ctx.Err() == nil {
		return true, err
	}
	err = m.Hang()
	return err != nil, err
}

// Journal returns the state of this node's journal. It does not block.
func (s *Server) Journal() client.JournalStatus {
	return journalStatus(s.ownJournal(), (*node)(s).AppendOnly())
}
