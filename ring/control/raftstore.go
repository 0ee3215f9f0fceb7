package control

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

func openStore(dir string) (*raftboltdb.BoltStore, error) {
	opt := *bbolt.DefaultOptions
	opt.NoFreelistSync = true // rebuild the freelist at startup instead of writing it with every commit
	opt.Timeout = boltTimeout
	store, err := raftboltdb.New(raftboltdb.Options{Path: filepath.Join(dir, raftFile), BoltOptions: &opt})
	if err != nil {
		return nil, fmt.Errorf("opening %s: %w", filepath.Join(dir, raftFile), err)
	}
	return store, nil
}

// hasRaftState reports whether dir has any Raft state, and whether that includes the log and votes. Snapshots alone are
// not enough, because a server that has forgotten its vote could vote twice.
func hasRaftState(dir string) (found, complete bool, err error) {
	if err := checkStore(dir); err != nil {
		return false, false, err
	}
	store, err := openStore(dir)
	if err != nil {
		return false, false, err
	}
	defer store.Close()
	if complete, err = raft.HasExistingState(store, store, raft.NewInmemSnapshotStore()); complete || err != nil {
		return complete, complete, err
	}
	snaps, err := raft.NewFileSnapshotStoreWithLogger(filepath.Join(dir, snapDir), snapshotsKept, nil)
	if err != nil {
		return false, false, fmt.Errorf("opening the Raft snapshots: %w", err)
	}
	found, err = raft.HasExistingState(store, store, snaps)
	return found, false, err
}

// readRaftState calls read, which reads what is stored at path. Raft and bbolt panic at much of the damage that they
// find. Such a panic, and any error that is not the operating system's, becomes an ErrDirState.
func readRaftState(path string, read func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: %s: %v", ErrDirState, path, r)
		}
	}()
	if err = read(); err == nil {
		return nil
	}
	if _, system := errors.AsType[syscall.Errno](err); system || errors.Is(err, bolterrors.ErrTimeout) {
		return fmt.Errorf("reading %s: %w", path, err)
	}
	return fmt.Errorf("%w: %s: %w", ErrDirState, path, err)
}

// checkStore verifies the Raft store in dir, if there is one, and leaves it unchanged.
func checkStore(dir string) error {
	path := filepath.Join(dir, raftFile)
	if info, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0 {
		return nil
	}
	return readRaftState(path, func() error {
		opt := &bbolt.Options{ReadOnly: true, Timeout: boltTimeout}
		if empty, err := checkPages(path, opt); empty || err != nil {
			return err
		}
		store, err := raftboltdb.New(raftboltdb.Options{Path: path, BoltOptions: opt})
		if err != nil {
			return err
		}
		defer store.Close()
		return checkEntries(store)
	})
}

// checkEntries reads what Raft would later read on its own goroutines. It stops at a gap, which a snapshot may cover.
func checkEntries(store raftStore) error {
	for _, key := range [][]byte{termKey, []byte("LastVoteTerm")} {
		if _, err := store.GetUint64(key); err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound) {
			return err
		}
	}
	_, firstErr := store.FirstIndex()
	last, err := store.LastIndex()
	if err := errors.Join(firstErr, err); err != nil {
		return err
	}
	for index := last; index > 0; index-- {
		var entry raft.Log
		switch err := store.GetLog(index, &entry); {
		case errors.Is(err, raft.ErrLogNotFound):
			return nil
		case err != nil, entry.Index != index, entry.Type > raft.LogConfiguration:
			return fmt.Errorf("entry %d is malformed", index)
		}
	}
	return nil
}
