package replicator

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/ring"
)

// Record starts to pass every change of this node's slots to sink. See [Replicator.Snapshot] for the existing data.
func (rep *Replicator) Record(sink replication.Sink) *replication.Recorder {
	return rep.positions.AddRecorder(sink)
}

const (
	// snapshotStep is about how many bytes a snapshot copies before it releases the slot's latch.
	snapshotStep = 16 << 10
	// snapshotRetry is how often a snapshot checks a slot that has uncommitted or unapplied changes.
	snapshotRetry = time.Millisecond
	// stepsBetweenTxns is how many steps a blocked snapshot may take in each snapshotRetry, at the moments when a
	// transaction releases its slot. Under back-to-back transactions, polling alone might never find the slot free.
	stepsBetweenTxns = 16
)

// snapshot is a running [Replicator.Snapshot].
type snapshot struct {
	rep      *Replicator
	recorder *replication.Recorder
	source   *source
	slot     atomic.Int32 // being copied, or -1; changes under the latch of that slot

	// The latch of slot guards the other fields.
	begun, done bool
	cursor      uint64
	credit      int // see stepsBetweenTxns
	bytes       int // not reported to pace yet
	scratch     []byte
}

type snapshotList struct {
	sync.Mutex // for changes
	list       atomic.Pointer[[]*snapshot]
}

func (sl *snapshotList) all() []*snapshot {
	if list := sl.list.Load(); list != nil {
		return *list
	}
	return nil
}

// toggle adds s, or removes it if it is there.
func (sl *snapshotList) toggle(s *snapshot) {
	sl.Lock()
	defer sl.Unlock()
	list := slices.DeleteFunc(slices.Clone(sl.all()), func(other *snapshot) bool { return other == s })
	if len(list) == len(sl.all()) {
		list = append(list, s)
	}
	sl.list.Store(&list)
}

// SnapshotFrom is a Snapshot of all slots from first on. It completes an interrupted one that has recorded the others.
func (rep *Replicator) SnapshotFrom(ctx context.Context, to *replication.Recorder, first uint16, pace func(slot uint16, bytes int) error) error {
	var slots ring.SlotSet
	for slot := first; slot < ring.Slots; slot++ {
		slots.Add(slot)
	}
	return rep.Snapshot(ctx, to, &slots, pace)
}

// Snapshot records the slots, whether this node is their primary or a replica, while they go on changing. After each
// step it calls pace, without a latch, with the current slot and the bytes recorded since the last call. pace may wait,
// and ends the snapshot by returning an error.
func (rep *Replicator) Snapshot(ctx context.Context, to *replication.Recorder, slots *ring.SlotSet, pace func(slot uint16, bytes int) error) error {
	s := &snapshot{rep: rep, recorder: to, source: rep.newSource()}
	s.slot.Store(-1)
	rep.snapshots.toggle(s)
	defer rep.snapshots.toggle(s)
	defer s.source.close()
	to.BeginSnapshot()
	var yield clock.Yielder
	stalled := false // a slot has taken no step for a node timeout, so others may be in the same transaction
	for slot := range slots.All() {
		for done, waited := false, time.Duration(0); !done; {
			var bytes int
			var blocked bool
			if bytes, done, blocked = s.advance(slot); !blocked || bytes > 0 {
				waited = 0
			}
			if blocked {
				// An outcome may wait for a node that is down, or for the journal that this snapshot repairs.
				stalled = stalled || waited >= rep.opt.NodeTimeout || rep.JournalFailed()
				if stalled && rep.host.Suspend != nil && rep.positions.Busy(slot) {
					rep.host.Suspend(slot)
				}
				time.Sleep(snapshotRetry)
				waited += snapshotRetry
			}
			yield.After(bytes)
			if err := pace(slot, bytes); err != nil {
				return err
			}
			if err := ctx.Err(); err != nil {
				return err
			}
		}
	}
	to.EndSnapshot()
	return nil
}

// advance takes a step in a slot, unless it is blocked.
func (s *snapshot) advance(slot uint16) (bytes int, done, blocked bool) {
	s.source.Lock(slot)
	defer s.source.Unlock(slot)
	if !s.copies(slot) {
		s.begun, s.done = false, false
		s.slot.Store(int32(slot))
	}
	if s.credit = 0; !s.step(slot) {
		s.credit, blocked = stepsBetweenTxns, true
	}
	if bytes, s.bytes = s.bytes, 0; s.done {
		s.slot.Store(-1)
	}
	return bytes, s.done, blocked
}

func (s *snapshot) copies(slot uint16) bool { return s.slot.Load() == int32(slot) }

// step copies the next keys of the slot. It returns false if the keys do not match the records so far.
func (s *snapshot) step(slot uint16) bool {
	switch rep := s.rep; {
	case s.done:
		return true
	case !rep.positions.MatchesRecords(slot) || rep.backlogs.has(slot):
		return false
	case !s.begun:
		s.begun, s.cursor = true, 0
		s.bytes += s.recorder.BeginSlot(slot, s.source.BeginScan(slot), &rep.dedup)
	}
	if s.scratch, s.cursor, s.done = s.source.Scan(slot, s.cursor, s.scratch[:0], snapshotStep); len(s.scratch) > 0 {
		s.recorder.SlotKeys(slot, s.scratch)
	}
	if s.bytes += len(s.scratch); cap(s.scratch) > maxKeptBytes {
		s.scratch = nil
	}
	if s.done {
		s.recorder.EndSlot(slot)
	}
	return true
}

// resumeSnapshots lets the snapshots that wait for a slot take a step. The caller must hold the slot's latch.
func (rep *Replicator) resumeSnapshots(slot uint16) {
	for _, s := range rep.snapshots.all() {
		if s.copies(slot) && s.credit > 0 {
			s.credit--
			s.step(slot)
		}
	}
}

// touchSnapshots tells the snapshots of a slot that an effect has changed its keys. The caller must hold the latch.
func (rep *Replicator) touchSnapshots(slot uint16, db int, args [][]byte) {
	for _, s := range rep.snapshots.all() {
		if s.copies(slot) && s.begun && !s.done {
			row := rep.host.Table.Lookup(args)
			s.begun = !restartsScan(row, args) && s.source.record(slot, db, row, args)
		}
	}
}

// willRecord announces an effect of this node as primary, which is recorded when its command or transaction ends.
func (rep *Replicator) willRecord(slot uint16, db int, args [][]byte) {
	if !replication.FitsFrame(args) {
		rep.positions.FailRecorders(replication.ErrTooLong)
	}
	rep.touchSnapshots(slot, db, args)
}
