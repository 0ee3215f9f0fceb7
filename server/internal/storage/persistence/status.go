package persistence

import "github.com/ringcache/ringcache/server/internal/storage/journal"

// Loaded describes the journal of an earlier process, and how far it has been read. It is zero if there was none.
type Loaded struct {
	Bytes, Read int64
	Done        bool  // loading has ended; Read is less than Bytes if it met damage, or was not needed
	Torn        int64 // bytes of an unsynced end that loading has left out
	Damage      error // what loading has found; it is kept after the journal has been replaced
}

// Loaded returns the progress or the result of loading.
func (m *Manager) Loaded() Loaded {
	l := m.loading
	if l == nil {
		return Loaded{}
	}
	s := Loaded{Bytes: l.stored.Bytes, Read: min(l.read.Load(), l.stored.Bytes)}
	select {
	case <-l.done:
		s.Done, s.Torn, s.Damage = true, l.torn, l.problem
	default:
	}
	return s
}

// Hang returns an error while an operation of the disk hangs, and with it any snapshot.
func (m *Manager) Hang() error {
	if s := m.journal.Status(); s.State == journal.Failed && !s.Incomplete {
		return s.Problem
	}
	return nil
}

var fsyncNames = [...]string{journal.EverySecond: "everysec", journal.Always: "always", journal.Never: "no"}

// AppendFsync returns Policy as a value of the setting appendfsync.
func (c Config) AppendFsync() string { return fsyncNames[c.Policy] }
