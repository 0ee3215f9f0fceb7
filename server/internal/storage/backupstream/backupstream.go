// Package backupstream is a node's side of `cachectl backup`. A stream has a snapshot of the node's slots, or only of
// its primary slots, between the records of all changes. cachectl polls it by offset, so a request can be repeated,
// also through another node. See docs/reference/backup.md.
package backupstream

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/ring"
)

const (
	// MaxBackups is the number of backups in which a node takes part at a time.
	MaxBackups = 4
	// IdleTimeout is how long a stream lasts without a read.
	IdleTimeout = 30 * time.Second

	// A stream buffers minBufferBytes, or the memory of the node's keys divided by bufferDivisor if that is more.
	minBufferBytes, bufferDivisor = 32 << 20, 32
	// pollTimeout is how long a read waits for a full block. Fewer and longer replies take less CPU time.
	pollTimeout = 20 * time.Millisecond
	// checkInterval is how often a stream without a running snapshot checks whether it has failed.
	checkInterval = 100 * time.Millisecond
)

// Errors of [Manager].
var (
	ErrTooMany  = fmt.Errorf("%d backups are already running", MaxBackups)
	ErrNoStream = errors.New("the node has restarted, or has closed the backup's stream")
)

// Source is the node's data. replicator.Replicator implements it.
type Source interface {
	Record(sink replication.Sink) *replication.Recorder
	Snapshot(ctx context.Context, to *replication.Recorder, slots *ring.SlotSet, pace func(slot uint16, bytes int) error) error
	PrimarySlots() *ring.SlotSet
	// HoldWrites adds or removes a reason for new writes to wait. It must not block.
	HoldWrites(hold bool)
}

// Options configure a [Manager].
type Options struct {
	Source     Source
	MemoryUsed func() int64    // by the node's keys, in bytes
	Context    context.Context // ends when the node closes
	Go         func(func())    // starts a goroutine that the node waits for when it closes
}

// Manager has a node's streams, at most one for each backup. It is safe for concurrent use.
type Manager struct {
	opt Options
	mu  struct {
		sync.Mutex // leaf lock
		streams    map[string]*stream
	}
}

// ID names a stream. A backup that needs another stream of a node uses a higher number.
type ID struct {
	Backup string
	Number int64
}

// Mode has the options of a stream.
type Mode struct {
	PrimariesOnly bool // the snapshot skips the slots of which this node is not the primary at its start
	Yield         bool // a reader that falls behind loses the stream, instead of slowing writes down
}

type stream struct {
	id       ID
	slots    *ring.SlotSet // of the snapshot
	buffer   *buffer
	cancel   context.CancelFunc
	idle     *time.Timer
	snapshot atomic.Int32 // slots copied or skipped; ring.Slots once it has ended
}

// New returns a manager without streams.
func New(opt Options) *Manager {
	m := &Manager{opt: opt}
	m.mu.streams = map[string]*stream{}
	return m
}

// Open starts a stream, and closes an earlier one of its backup. It does nothing if the stream or a later one is open.
func (m *Manager) Open(id ID, mode Mode) error {
	slots, holdWrites := ring.EverySlot(), m.opt.Source.HoldWrites
	if mode.PrimariesOnly {
		slots = m.opt.Source.PrimarySlots()
	}
	if mode.Yield {
		holdWrites = func(bool) {}
	}
	limit := int(max(minBufferBytes, m.opt.MemoryUsed()/bufferDivisor))
	m.mu.Lock()
	defer m.mu.Unlock()
	switch old := m.mu.streams[id.Backup]; {
	case old == nil && len(m.mu.streams) >= MaxBackups:
		return ErrTooMany
	case old == nil:
	case old.id.Number >= id.Number:
		return nil
	default:
		old.stop()
	}
	ctx, cancel := context.WithCancel(m.opt.Context)
	s := &stream{id: id, slots: slots, buffer: newBuffer(limit, holdWrites), cancel: cancel}
	s.idle = time.AfterFunc(IdleTimeout, func() { m.Close(id) })
	m.mu.streams[id.Backup] = s
	m.opt.Go(func() { s.run(ctx, m.opt.Source) })
	return nil
}

// Close ends a stream, if it is open.
func (m *Manager) Close(id ID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if s := m.mu.streams[id.Backup]; s != nil && s.id == id {
		delete(m.mu.streams, id.Backup)
		s.stop()
	}
}

func (s *stream) stop() {
	s.idle.Stop()
	s.cancel()
}

func (m *Manager) find(backup string) *stream {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.streams[backup]
}

// Read acknowledges a stream's bytes before offset, and returns some of those that follow, which must not be modified.
// It may wait briefly. copied is the number of slots that the snapshot has. After an error the stream is of no use.
func (m *Manager) Read(id ID, offset int64) (pieces [][]byte, copied int, err error) {
	s := m.find(id.Backup)
	if s == nil || s.id != id {
		return nil, 0, ErrNoStream
	}
	s.idle.Reset(IdleTimeout)
	select {
	case <-s.buffer.filled: // the read below sees that block
	default:
	}
	pieces, size, err := s.buffer.read(offset)
	if err == nil && size < blockBytes {
		select {
		case <-s.buffer.filled:
		case <-time.After(pollTimeout):
		}
		pieces, _, err = s.buffer.read(offset)
	}
	return pieces, int(s.snapshot.Load()), err
}

// Mark returns the number and the current end of a backup's stream. ok is false unless the stream has a whole snapshot
// of those slots, and every change since. Mark does not wait, so an event loop may call it, also under latches.
func (m *Manager) Mark(backup string, slots *ring.SlotSet) (number, offset int64, ok bool) {
	s := m.find(backup)
	if s == nil || s.snapshot.Load() < ring.Slots {
		return 0, 0, false
	}
	for slot := range slots.All() {
		if !s.slots.Has(slot) {
			return 0, 0, false
		}
	}
	offset, _, err := s.buffer.state()
	return s.id.Number, offset, err == nil
}

// run records until the stream is closed or has failed.
func (s *stream) run(ctx context.Context, source Source) {
	recorder := source.Record(s.buffer)
	defer recorder.Stop()
	p := pacer{stream: s, ctx: ctx, since: time.Now()}
	err := source.Snapshot(ctx, recorder, s.slots, p.pace)
	if err == nil {
		s.snapshot.Store(ring.Slots)
	}
	for err == nil {
		err = s.rest(ctx, checkInterval)
	}
	if ctx.Err() != nil {
		err = ErrNoStream
	}
	s.buffer.Fail(err)
}

// rest sleeps, and then returns why the stream has ended, or nil.
func (s *stream) rest(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
	}
	_, _, err := s.buffer.state()
	return err
}
