package control

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
)

// The Raft log and snapshots contain the cluster's secret hash key, but the library creates world-readable snapshots.

// restrictPermissions removes group and other access from the node's files. It leaves the directory itself alone, which
// may be shared. Errors only cause a warning, because some file systems have no permissions.
func (d *Dir) restrictPermissions(log *slog.Logger) {
	errs := []error{os.MkdirAll(filepath.Join(d.path, snapDir), 0o700)}
	for _, name := range []string{lockFile, nodeFile, clusterFile, peersFile, levelsFile, shardsFile, hostnamesFile, tlsPortsFile, joinersFile, keysFile, predecessorsFile, recoveryMapFile, divergedFile, raftFile, snapDir} {
		errs = append(errs, restrictTree(filepath.Join(d.path, name)))
	}
	if err := errors.Join(errs...); err != nil {
		log.Warn("other users may be able to read the data directory", "err", err)
	}
}

// restrictTree recursively removes group and other access from path, ignoring missing files.
func restrictTree(path string) error {
	return filepath.WalkDir(path, func(path string, e fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = e.Info()
		}
		if err == nil && info.Mode()&0o077 != 0 && (e.IsDir() || info.Mode().IsRegular()) {
			err = os.Chmod(path, info.Mode().Perm()&0o700)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}

// privateSnapshots creates snapshots that other users cannot read.
type privateSnapshots struct {
	raft.SnapshotStore
	dir *Dir
}

// Create restricts the new snapshot's files before any data is written to them.
func (s privateSnapshots) Create(version raft.SnapshotVersion, index, term uint64, of raft.Configuration, at uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(version, index, term, of, at, trans)
	if err == nil {
		_ = restrictTree(filepath.Join(s.dir.path, snapDir)) // restrictPermissions has already warned of failures
	}
	return sink, err
}
