package replay

import (
	"path/filepath"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
)

// ErrRunning is wrapped by the error of OpenNode while a process uses the directory.
var ErrRunning = control.ErrDirInUse

// StoppedNode describes a data directory, on which no node can start until Close.
type StoppedNode struct {
	Incarnation uint64   // identifies the node's last start
	HasPeers    bool     // it may have had other members
	HasJournal  bool     // the unfinished first snapshot of a journal does not count
	Libraries   []string // the sources of its function libraries

	dir *control.StoppedDir
}

// OpenNode locks and reads a data directory, and leaves it unchanged.
func OpenNode(path string) (*StoppedNode, error) {
	dir, err := control.OpenStoppedDir(path)
	if err != nil {
		return nil, err
	}
	n := &StoppedNode{Incarnation: dir.Incarnation, HasPeers: dir.HasPeers || len(dir.Map.Nodes) > 1, dir: dir}
	n.Libraries = registry.LibrarySources(dir.Map.Catalog[ring.KindFunction])
	if n.HasJournal, err = journal.Exists(journal.Dir(filepath.Join(path, journal.DirName))); err != nil {
		n.Close()
		return nil, err
	}
	return n, nil
}

// Close unlocks the directory.
func (n *StoppedNode) Close() { _ = n.dir.Close() }
