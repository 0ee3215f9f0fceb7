package control

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sort"

	"github.com/hashicorp/raft"
)

// A backup of a cluster copies one directory after the other, so the newest copy may have changes of the map that the
// other copies lack. If those others elect a leader among them, these changes have never happened. Raft then removes them
// from the newest log, but not from the map that was made of them, and not from its snapshot. That node would go by a map
// of its own. So it drops its log and its snapshots, starts anew, and is sent everything. The same happens to a node that
// lives while most of the others are replaced by older copies of themselves.
//
// Raft takes two entries for the same one if their index and their term are equal. But a cluster that comes back from a
// backup repeats terms that the newest log already has, with other leaders. So a node that starts, or that has had no
// lease for a while, tells the leader which entry began its last term.

// ErrStartAnew says why this process can't go on: its directory comes from a backup, and knows less than the cluster about
// its own starts, or more about the map. The directory has been mended. If the node is started again, it is a normal
// member.
var ErrStartAnew = errors.New("the data directory comes from a backup: the node must start anew")

// foreignFile is there while Raft's log and snapshots are to be dropped.
const foreignFile = "foreign"

// foreignNote is the content of that file.
type foreignNote struct {
	Cluster string `json:"cluster,omitempty"` // only this cluster, which the node is about to enter, has no use for them; "": no cluster has
}

// foreign notes that the map has changes which the cluster has never made. It must be called before Raft removes them from
// the log, because afterwards nothing shows it.
func (n *Plane) foreign() error {
	if err := n.dir.write(foreignFile, foreignNote{}); err != nil {
		return err
	}
	n.log.Warn("this node knows of changes that the cluster has not made, as after the return of a backup: it starts anew")
	n.fail(ErrStartAnew)
	return nil
}

// dropForeign removes a log that has to go, and its snapshots. Raft's term and its vote stay.
func (d *Dir) dropForeign(s raft.LogStore) error {
	var note foreignNote
	if found, err := d.read(foreignFile, &note); err != nil || !found {
		return err
	}
	if note.Cluster != "" && note.Cluster != d.ClusterID() {
		return d.drop(foreignFile) // the node has not got there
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
		err = d.drop(foreignFile)
	}
	if err != nil {
		return fmt.Errorf("control: dropping the log of a backup: %w", err)
	}
	return nil
}

// beginning is the entry that began a term, or a later entry of that term if the log does not go back so far.
type beginning struct {
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
	At    int64  `json:"at"` // when its leader appended it, in nanoseconds: no other leader has the same
}

// lastBeginning is that of the last term in a log; nil where there is none, or where it cannot be read, which Raft finds out as well.
func lastBeginning(s raft.LogStore) *beginning {
	first, err := s.FirstIndex()
	last, err2 := s.LastIndex()
	if err != nil || err2 != nil || last == 0 {
		return nil
	}
	term := entryAt(s, last).Term // terms never go back in a log
	found := entryAt(s, first+uint64(sort.Search(int(last-first), func(k int) bool { return entryAt(s, first+uint64(k)).Term == term })))
	if term == 0 || found.Term != term {
		return nil
	}
	return &found
}

// entryAt is the entry with that index; of no term where the log has none.
func entryAt(s raft.LogStore, index uint64) beginning {
	var l raft.Log
	if s.GetLog(index, &l) != nil {
		return beginning{}
	}
	return beginning{Term: l.Term, Index: l.Index, At: l.AppendedAt.UnixNano()}
}

// isForeign reports whether log s has the same term, but begun by another leader. Then b comes from a log that is not the
// cluster's.
func (b *beginning) isForeign(s raft.LogStore) bool {
	if b == nil {
		return false
	}
	ours := entryAt(s, b.Index)
	return ours.Term == b.Term && ours.At != b.At
}
