package control

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"

	"github.com/ringcache/ringcache/ring"
)

// StoppedDir is the data directory of a stopped node. No node can start on it until Close.
type StoppedDir struct {
	Incarnation uint64 // of the node's last start
	HasPeers    bool   // see [Dir.HasPeers]
	// Map has all entries of the Raft log applied. For a single node, that is the map of its next start.
	Map *ring.Map

	lock *os.File
}

// OpenStoppedDir locks and reads a data directory, and leaves it unchanged. It returns ErrDirInUse while a node runs.
func OpenStoppedDir(path string) (*StoppedDir, error) {
	lock, err := os.OpenFile(filepath.Join(path, lockFile), os.O_RDWR, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("no node has run in %s", path)
	} else if err != nil {
		return nil, err
	}
	s := &StoppedDir{lock: lock}
	if err = lockDir(lock, path); err == nil {
		err = s.read(&Dir{path: path})
	}
	if err != nil {
		_ = lock.Close()
		return nil, err
	}
	return s, nil
}

// Close unlocks the directory.
func (s *StoppedDir) Close() error { return s.lock.Close() }

func (s *StoppedDir) read(d *Dir) error {
	var cluster clusterState
	_, clusterErr := d.read(clusterFile, &cluster)
	_, nodeErr := d.read(nodeFile, &d.node)
	if err := errors.Join(clusterErr, nodeErr, checkStore(d.path)); err != nil {
		return err
	}
	d.cluster.Store(&cluster)
	s.Incarnation, s.HasPeers, s.Map = d.Incarnation(), d.HasPeers(), ring.NewMap()
	if cluster.Phase == phaseNone {
		return nil
	}
	return readRaftState(filepath.Join(d.path, raftFile)+" or "+snapDir, func() error {
		f := fsm{cur: s.Map, publish: func(m *ring.Map) { s.Map = m }, log: slog.New(slog.DiscardHandler)}
		index, err := f.restoreNewest(filepath.Join(d.path, snapDir))
		if err != nil {
			return err
		}
		return f.applyStored(filepath.Join(d.path, raftFile), index+1)
	})
}

// restoreNewest restores the newest readable snapshot, and returns its index, or 0 if there is none.
func (f *fsm) restoreNewest(path string) (index uint64, _ error) {
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) { // Raft would create it, perhaps as another user
		return 0, nil
	}
	store, err := raft.NewFileSnapshotStoreWithLogger(path, snapshotsKept, &raftLog{log: f.log})
	if err != nil {
		return 0, err
	}
	list, err := store.List()
	for _, meta := range list {
		_, content, openErr := store.Open(meta.ID)
		if err = openErr; err == nil {
			return meta.Index, f.Restore(content)
		}
	}
	return 0, err
}

// applyStored applies the entries of a Raft store, from the given index on.
func (f *fsm) applyStored(path string, from uint64) error {
	store, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: &bbolt.Options{ReadOnly: true, Timeout: boltTimeout}})
	if err != nil {
		return err
	}
	defer store.Close()
	last, err := store.LastIndex()
	for index := from; index <= last && err == nil; index++ {
		var entry raft.Log
		if err = store.GetLog(index, &entry); err == nil && entry.Type == raft.LogCommand {
			f.Apply(&entry)
		}
	}
	return err
}
