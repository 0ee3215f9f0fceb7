package replication

import (
	"fmt"
	"slices"
)

// A stream has two acknowledged offsets. The replica has applied everything before the first. Before the second, the
// durable offset, it has also synced whatever needs the disk: transaction entries, the end of a full sync and, with
// appendfsync always, every effect. The offsets are equal for a replica without a journal. With only one offset, plain
// writes would wait for the syncs of transactions.

// Disk is a node's journal. journal.Journal documents the methods.
type Disk interface {
	Want()
	Require() uint64
	Needed() uint64
	Released() uint64
}

// While a replica's disk lags, everything needs the disk, so the distance between the two offsets grows. That slows the
// primary down before the replica's journal overflows: full syncs and backlogs at a distance of SenderOptions.Buffer
// divided by syncLagDivisor, and then replies. The rest of the journal's buffer is for the other primaries.
const syncLagDivisor, replyLagDivisor = 32, 8

// diskLags reports whether the replica's disk is too far behind for bulk data.
func (s *Sender) diskLags() bool { return s.acked() > s.mu.durable+uint64(s.opt.Buffer/syncLagDivisor) }

// infoUnsynced marks an acknowledgement that does not advance the durable offset.
const infoUnsynced = 2

// unsyncedAck is a stream offset that is durable once the journal has released an offset of its own.
type unsyncedAck struct{ offset, needed uint64 }

// maxUnsynced limits Receiver.unsynced. Further acknowledgements are merged into the last.
const maxUnsynced = 64

func (r *Receiver) appendAck(out []byte, offset uint64) []byte {
	needed := uint64(0)
	if r.opt.Disk != nil {
		needed = r.opt.Disk.Needed()
	}
	if needed == 0 || needed <= r.opt.Disk.Released() {
		r.unsynced = r.unsynced[:0]
		return appendFrame(out, frameAck, 0, 0, offset)
	}
	if last := len(r.unsynced) - 1; last >= 0 && (r.unsynced[last].needed == needed || last+1 == maxUnsynced) {
		r.unsynced = r.unsynced[:last]
	}
	r.unsynced = append(r.unsynced, unsyncedAck{offset, needed})
	return appendFrame(out, frameAck, infoUnsynced, 0, offset)
}

// AwaitsDisk reports whether ReportSynced will have something to report.
func (r *Receiver) AwaitsDisk() bool { return len(r.unsynced) > 0 }

// ReportSynced appends a Synced frame if the durable offset has advanced. The goroutine that calls Receive calls it
// when Disk.Released has advanced.
func (r *Receiver) ReportSynced(out []byte) []byte {
	n := 0
	for n < len(r.unsynced) && r.unsynced[n].needed <= r.opt.Disk.Released() {
		n++
	}
	if n > 0 {
		out = appendFrame(out, frameSynced, 0, 0, r.unsynced[n-1].offset)
		r.unsynced = slices.Delete(r.unsynced, 0, n)
	}
	return out
}

// requireSync makes the next acknowledgement durable only once the journal has synced all that it has.
func (r *Receiver) requireSync() {
	if r.opt.Disk != nil {
		r.opt.Disk.Require()
	}
}

func (s *Sender) handleSynced(offset uint64) error {
	if offset > s.acked() {
		return fmt.Errorf("%w: offset %d is synced, and %d acknowledged", ErrOrder, offset, s.acked())
	}
	s.mu.durable = max(s.mu.durable, offset)
	s.processMarks()
	s.publish()
	return nil
}

// Durable is like Acked, for the durable offset. It takes no lock.
func (s *Sender) Durable() uint64 { return s.durableOffset.Load() }

// RequestSync asks the replica to sync its journal, and returns the offset that Durable then reaches. The replica must
// support feature.Journal.
func (s *Sender) RequestSync() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.control(frameSync, 0)
	return s.markWritten()
}
