package control

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sort"

	"github.com/hashicorp/raft"
)

// Data directories are backed up one after another, so the newest backup may contain map changes that the others lack.
// If the others elect a leader after a restore, Raft truncates those entries from the newest log, but cannot undo them
// in that node's map or snapshot. The diverged node therefore discards its log and snapshots, restarts, and resyncs.
// The same applies to a node that keeps running while most others are restored.
//
// Raft treats entries with equal index and term as identical, but a restored cluster reuses terms with other leaders.
// To detect this, a node that starts or has lost its lease sends the leader the first entry of its last term.

// ErrRestartRequired means that the data directory was restored from a backup, and had an outdated incarnation or a
// diverged log. The directory has been repaired; after a restart the node is a normal member.
var ErrRestartRequired = errors.New("the data directory was restored from a backup: the node must restart")

// divergedFile exists while the Raft log and snapshots are waiting to be discarded.
const divergedFile = "foreign"

// divergedMarker is the content of divergedFile.
type divergedMarker struct {
	Cluster string `json:"cluster,omitempty"` // if set, discard only once the node is in this cluster
}

// markDiverged records that this node applied changes that the cluster never committed, and fails the node. It must run
// before Raft truncates those entries, because no evidence remains afterwards.
func (pl *Plane) markDiverged() error {
	if err := pl.dir.write(divergedFile, divergedMarker{}); err != nil {
		return err
	}
	pl.log.Warn("this node's Raft log has diverged from the cluster's, as after a restore from backup: restarting")
	pl.fail(ErrRestartRequired)
	return nil
}

// dropDivergedLog deletes the log and snapshots if divergedFile says so. Raft's term and vote are kept.
func (d *Dir) dropDivergedLog(s raft.LogStore) error {
	var note divergedMarker
	if found, err := d.read(divergedFile, &note); err != nil || !found {
		return err
	}
	if note.Cluster != "" && note.Cluster != d.ClusterID() {
		return d.drop(divergedFile) // the node never entered that cluster
	}
	first, err := s.FirstIndex()
	last, err2 := s.LastIndex()
	if err = errors.Join(err, err2); err == nil && last > 0 {
		err = s.DeleteRange(first, last)
	}
	if err == nil {
		err = os.RemoveAll(filepath.Join(d.path, snapDir))
	}
	if err == nil {
		err = d.drop(divergedFile)
	}
	if err != nil {
		return fmt.Errorf("discarding the restored Raft log: %w", err)
	}
	return nil
}

// termStart identifies the first entry of a term that is still in the log.
type termStart struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
	At    int64  `json:"at"` // append time in Unix ns, which distinguishes leaders of the same term
}

// lastTermStart returns the start of the log's last term, or nil if the log is empty or unreadable.
func lastTermStart(s raft.LogStore) *termStart {
	first, err := s.FirstIndex()
	last, err2 := s.LastIndex()
	if err != nil || err2 != nil || last == 0 {
		return nil
	}
	term := entryAt(s, last).Term // terms never decrease within a log
	found := entryAt(s, first+uint64(sort.Search(int(last-first), func(k int) bool { return entryAt(s, first+uint64(k)).Term == term })))
	if term == 0 || found.Term != term {
		return nil
	}
	return &found
}

// entryAt identifies the entry at index. The term is 0 if there is no such entry.
func entryAt(s raft.LogStore, index uint64) termStart {
	var l raft.Log
	if s.GetLog(index, &l) != nil {
		return termStart{}
	}
	return termStart{Term: l.Term, Index: l.Index, At: l.AppendedAt.UnixNano()}
}

// divergesFrom reports whether log s has an entry with b's index and term that a different leader appended.
func (ts *termStart) divergesFrom(s raft.LogStore) bool {
	if ts == nil {
		return false
	}
	ours := entryAt(s, ts.Index)
	return ours.Term == ts.Term && ours.At != ts.At
}
