// Package persistence runs a node's journal. It loads the journal after a restart, offers the result to the leader,
// turns the journal on and off, compacts it, and repairs it after a disk failure. See docs/internals/persistence.md.
package persistence

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Config holds the settings that can change at run time.
type Config struct {
	On             bool // appendonly
	Policy         journal.Policy
	RewritePercent int   // auto-aof-rewrite-percentage; 0 means no automatic compaction
	RewriteMinSize int64 // auto-aof-rewrite-min-size, in bytes
	MaxMemory      int64 // bytes, or 0
	KeepPlain      bool  // preserve-downgrade names a release that cannot read a compressed journal
}

// Options configure a [Manager].
type Options struct {
	FS          journal.FS
	Self        ring.NodeID
	Cluster     string      // the ID of the cluster that the node is in, or was removed from; "" for a new node
	FormerSelf  ring.NodeID // the ID that the node had until its removal, or ""
	Incarnation uint64
	NodeTimeout time.Duration
	MaxBuffered int // see journal.Options
	Logger      *slog.Logger
}

// Host holds the manager's dependencies on the rest of the node.
type Host struct {
	Replicator *replicator.Replicator // its journal must be the manager's
	Keyspace   *store.Keyspace
	Config     func() Config // is not called before the map has this process
	Kick       func()        // triggers a report to the leader; must not block

	Context context.Context // ends when the node closes
	Go      func(func())    // starts a goroutine that the node waits for when it closes
}

// hangTimeouts is how many node timeouts a disk operation may take before the node's slots fail over. A disk that is
// merely busy often takes one.
const hangTimeouts = 3

// Manager runs a node's journal. It is safe for concurrent use, except for Admit.
type Manager struct {
	opt     Options
	journal *journal.Journal
	host    atomic.Pointer[Host]
	wake    chan struct{} // wakes the supervisor; capacity 1
	state   atomic.Uint32 // the journal.State that onChange has seen last

	supervisor atomic.Pointer[supervisor] // nil until Admit

	admitted  atomic.Bool
	bypassed  atomic.Bool  // the map lists this process's journal as bypassed
	wasOn     atomic.Bool  // this process has turned the journal on
	fullSince atomic.Int64 // monotonic: since when the journal is full, or 0
	loading   *loading     // nil if there is nothing to load; immutable

	mu struct {
		sync.Mutex // leaf lock
		snapshots  Snapshots
		requested  bool          // a snapshot is to begin
		changed    chan struct{} // closed when a snapshot ends
	}
}

// Open opens the journal, which stays off until Admit. It refuses one of a later release.
func Open(opt Options) (*Manager, error) {
	m := &Manager{opt: opt, wake: make(chan struct{}, 1)}
	m.mu.changed = make(chan struct{})
	var err error
	m.journal, err = journal.Open(journal.Options{
		FS: opt.FS, Node: string(opt.Self), Incarnation: opt.Incarnation, MaxBuffered: opt.MaxBuffered,
		HangAfter: hangTimeouts * opt.NodeTimeout, OnChange: m.onChange, NewMember: opt.Cluster == "", FormerNode: string(opt.FormerSelf),
		OnQuota: m.Check,
		OnSetAside: func(path string, why journal.Reason) {
			opt.Logger.Warn("a journal is set aside, because it may have keys that the cluster lacks; cachectl export reads them", "path", path, "reason", why)
		},
	})
	if err != nil {
		return nil, err
	}
	if stored := m.journal.Stored(); stored != nil {
		m.loading = &loading{stored: stored, done: make(chan struct{})}
	}
	return m, nil
}

// Journal returns the journal, for replicator.Options.
func (m *Manager) Journal() *journal.Journal { return m.journal }

// Attach sets the host. It must precede Admit.
func (m *Manager) Attach(h Host) { m.host.Store(&h) }

// on reports whether the node is to keep a journal now.
func (m *Manager) on() bool { return m.admitted.Load() && m.host.Load().Config().On }

// Complete syncs the journal, or waits for a snapshot if it lacks keys, because it is new or has failed. A graceful
// shutdown calls it while the host still runs. Writes may follow, so only Close reports whether any are missing.
func (m *Manager) Complete(ctx context.Context) {
	if !m.on() || m.journal.Sync(ctx) || ctx.Err() != nil || m.Hang() != nil {
		return
	}
	m.opt.Logger.Info("completing the journal before exiting")
	if s := m.Snapshots(); s.Begun != s.Ended && m.AwaitSnapshot(ctx, s.Begun) == nil {
		return
	}
	if number, err := m.RequestSnapshot(); err == nil {
		_ = m.AwaitSnapshot(ctx, number) // the supervisor logs a failure
	}
}

// Close syncs and closes the journal, after the host has stopped. It gives up on a disk that hangs. An error means
// that the journal is on, and may lack writes.
func (m *Manager) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), max(closeTimeout, hangTimeouts*m.opt.NodeTimeout))
	defer cancel()
	err := m.journal.Close(ctx)
	if m.journal.State() == journal.Starting && m.hasServed() {
		err = errors.New("its first snapshot is incomplete")
	}
	if err == nil || m.journal.State() == journal.Off {
		return nil
	}
	m.opt.Logger.Error("the journal lacks the last writes", "err", err)
	return fmt.Errorf("the journal lacks the last writes, so keys may be lost: %w", err)
}

const closeTimeout = 10 * time.Second

func (m *Manager) onChange() {
	h := m.host.Load()
	h.Replicator.JournalChanged()
	if state := uint32(m.journal.State()); m.state.Swap(state) != state {
		h.Kick()
		m.Check()
	}
}

// Check makes the manager act on a change of its Config.
func (m *Manager) Check() {
	select {
	case m.wake <- struct{}{}:
	default: // a wake-up is already pending
	}
}

// Restoring reports whether the node has a journal from an earlier process, and the cluster has yet to decide on it.
func (m *Manager) Restoring() bool { return m.loading != nil && !m.admitted.Load() }

// Report returns the journal's part of a report to the leader.
func (m *Manager) Report() (r control.JournalReport) {
	if m.Restoring() {
		return m.loading.report()
	}
	r.WasOn, r.SetAside = m.wasOn.Load(), m.bypassed.Load() && !m.journal.Preserving()
	switch status := m.Status(); status.State {
	case journal.Off:
	case journal.Starting:
		r.State = control.JournalStarting
	case journal.OK:
		r.State = control.JournalOK
	case journal.Failed:
		r.State, r.Problem, r.FailedFor = control.JournalFailed, status.Problem.Error(), status.FailedFor
		r.Full = m.fullSince.Load() != 0
		r.Intact = r.Full && m.journal.State() == journal.OK
	}
	return r
}
