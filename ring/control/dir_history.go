package control

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// History says what has run in a data directory.
type History struct {
	HasRun        bool   // the node has had a cluster
	HasPeers      bool   // see [Dir.HasPeers]
	BeganTakeover bool   // see [Dir.BeganTakeover]
	WatchedFiles  string // see [Dir.WatchFiles]; "" if the node has had peers since
}

// HistoryOf reads a data directory without changing or locking it. The directory need not exist.
func HistoryOf(path string) (History, error) {
	d, cs := &Dir{path: path}, new(clusterState)
	if _, err := d.read(clusterFile, cs); err != nil {
		return History{}, err
	}
	d.cluster.Store(cs)
	_, err := d.read(nodeFile, &d.node)
	h := History{HasRun: cs.ID != "", HasPeers: d.HasPeers(), BeganTakeover: d.node.Takeover}
	if _, err := os.Stat(filepath.Join(path, peersFile)); errors.Is(err, fs.ErrNotExist) {
		h.WatchedFiles = d.node.WatchesFiles
	}
	return h, err
}

// WatchFiles records the names of Redis's files that this start of a single node has noted, so that the next one can
// tell which files are new. An older version drops that record, and so does "". It must precede [Start].
func (d *Dir) WatchFiles(names string) error {
	if names != "" && !d.HasPeers() {
		if err := d.drop(peersFile); err != nil { // a node writes it again with its next peer
			return err
		}
	}
	if d.node.WatchesFiles == names {
		return nil
	}
	d.node.WatchesFiles = names
	return d.write(nodeFile, d.node)
}
