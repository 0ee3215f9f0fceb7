package control

import (
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/ring"
)

// maxSnapshot is the size limit of a snapshot in bytes. The largest map with a full catalogue is under 6 MB.
const maxSnapshot = 16 << 20

// fsm is Raft's state machine: the Map, changed by batches of ring.Change. Raft calls it from one goroutine.
type fsm struct {
	cur        *ring.Map
	publish    func(*ring.Map)
	onDiverged func() error // called if a snapshot is older than the applied map
	log        *slog.Logger
	applied    atomic.Pointer[ring.Map] // cur, for other goroutines; nil while it is empty
}

type applyResult struct {
	m   *ring.Map
	err error // the changes were rejected, identically on every node
}

func (f *fsm) Apply(l *raft.Log) any {
	changes, err := ring.DecodeChanges(l.Data)
	if err == nil {
		var next *ring.Map
		if next, err = f.cur.Apply(changes...); err == nil {
			f.cur = next
			f.applied.Store(next)
			f.publish(next)
			return applyResult{m: next}
		}
	}
	f.log.Debug("a cluster map change was rejected", "index", l.Index, "err", err)
	return applyResult{m: f.cur, err: err}
}

func (f *fsm) Snapshot() (raft.FSMSnapshot, error) { return mapSnapshot{f.cur}, nil }

func (f *fsm) Restore(r io.ReadCloser) error {
	defer r.Close()
	b, err := io.ReadAll(io.LimitReader(r, maxSnapshot+1))
	if err != nil {
		return fmt.Errorf("reading a Raft snapshot: %w", err)
	}
	if len(b) > maxSnapshot {
		return fmt.Errorf("the Raft snapshot exceeds %d bytes", maxSnapshot)
	}
	m, err := ring.UnmarshalMap(b)
	if err != nil {
		return fmt.Errorf("reading a Raft snapshot: %w", err)
	}
	if m.Epoch < f.cur.Epoch {
		return f.onDiverged()
	}
	f.cur = m
	f.applied.Store(m)
	f.publish(m)
	return nil
}

// mapSnapshot needs no copy of the map, because maps are immutable.
type mapSnapshot struct{ m *ring.Map }

func (s mapSnapshot) Persist(sink raft.SnapshotSink) error {
	b, err := s.m.MarshalBinary()
	if err == nil {
		_, err = sink.Write(b)
	}
	if err != nil {
		_ = sink.Cancel()
		return fmt.Errorf("writing a Raft snapshot: %w", err)
	}
	return sink.Close()
}

func (s mapSnapshot) Release() {}
