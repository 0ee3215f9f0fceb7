package replicator

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
)

func (rep *Replicator) underPressure(p journal.Pressure) bool {
	return rep.opt.Journal != nil && rep.opt.Journal.Pressure()&p != 0
}

func (rep *Replicator) holdsWrites() bool {
	return rep.holds.Load() > 0 || rep.underPressure(journal.HoldWrites)
}

// ignoresStreams reports whether the journal cannot take the effects of other nodes.
func (rep *Replicator) ignoresStreams() bool {
	return rep.JournalFailed() || rep.underPressure(journal.IgnoreStreams)
}

func (rep *Replicator) lacksMemory() bool { return rep.host.Memory != nil && rep.host.Memory.Short() }

// mayKeep reports whether there is memory for the backlogs of all absent replicas together, of which one is about to
// have that size.
func (rep *Replicator) mayKeep(size int) bool {
	bytes := 0
	rep.each(func(f *outStream) { bytes += f.sender.Backlog() })
	return rep.host.Memory == nil || rep.host.Memory.MayKeep(max(bytes, size))
}

// backpressure returns what this node asks of its primaries.
func (rep *Replicator) backpressure() replication.Backpressure {
	holdsSyncs := rep.underPressure(journal.HoldSyncs) || rep.lacksMemory()
	switch holds := rep.holdsWrites(); {
	case !holds && !holdsSyncs, !supportsLevel(rep.host.Cluster, feature.JournalBackpressure):
		return replication.NoBackpressure
	case holds:
		return replication.PauseWrites
	}
	return replication.PauseSyncs
}

// pacedReadInterval is the time between the reads of a stream that waits for eviction.
const pacedReadInterval = 5 * time.Millisecond

// mustSlowDown reports whether the stream must pause until the next tick. A replica cannot refuse a write, and must
// keep reading, or its primary would time out. But it can read slowly while eviction catches up. long says that a large
// value is arriving.
func (in *inStream) mustSlowDown(long bool) bool {
	host := &in.l.rep.host
	if long && host.EvictFor != nil {
		host.EvictFor(host.Keyspace.StagedBytes())
	}
	if host.Memory == nil || !host.Memory.Lags() {
		return false
	}
	in.l.ev.TickBy(in.l.ev.Mono() + pacedReadInterval)
	return true
}

// addend is one stream's part of a sum of bytes over all streams.
type addend int

// set updates the sum. Ordinary traffic never changes that.
func (a *addend) set(sum *atomic.Int64, bytes int) {
	const unit = 256 << 10
	if n := addend(bytes / unit * unit); n != *a {
		sum.Add(int64(n - *a))
		*a = n
	}
}

// countArriving follows a read. A frame counts whole from its first bytes, so that eviction has time, and no large
// write takes its memory.
func (in *inStream) countArriving(long bool) {
	in.readAt = in.l.ev.Mono()
	in.incomplete.set(&in.l.rep.incomplete, max(len(in.unread), in.r.BytesNeeded(in.unread)))
	if long || in.preSent > 0 {
		in.preSent.set(&in.l.rep.preSentNeeds, in.r.PreSentNeeds())
	}
}

// stallTime is the silence after which only the received part of a frame counts.
const stallTime = time.Second

// uncountIfStalled lets the keys have the memory that a stalled primary does not use.
func (in *inStream) uncountIfStalled(now time.Duration) {
	if now-in.readAt >= stallTime {
		in.incomplete.set(&in.l.rep.incomplete, len(in.unread))
	}
}

// IncompleteBytes returns the size of the long writes that are arriving outside the keyspace.
func (rep *Replicator) IncompleteBytes() int64 { return rep.incomplete.Load() }

// ArrivingBytes returns the memory that other nodes' writes need until they are applied. An incomplete write may be
// copied into a prepare record, and that into keys.
func (rep *Replicator) ArrivingBytes() int64 {
	return 3*rep.incomplete.Load() + rep.preSentNeeds.Load() + 2*rep.positions.InDoubtBytes()
}

// resumePaced allows a paused stream its next read, unless it waits for a cluster map.
func (in *inStream) resumePaced() {
	if !in.r.Waiting() && !in.c.Closed() {
		in.c.Resume()
	}
}

func (in *inStream) reportBackpressure() {
	b := in.l.rep.backpressure()
	if b == in.r.Backpressure() || in.c.Closed() || in.deaf {
		return
	}
	in.c.Reserve(responseReserve)
	in.c.Out = in.r.ReportBackpressure(in.c.Out, b)
	in.c.Dirty()
}

// noteBackpressure keeps Replicator.pausedStreams current, and wakes the writes that have waited for the replica.
func (s *outStream) noteBackpressure() {
	paused := s.sender.Backpressure() == replication.PauseWrites
	if paused == s.paused {
		return
	}
	if s.paused = paused; paused {
		s.rep.pausedStreams.Add(1)
		return
	}
	s.rep.pausedStreams.Add(-1)
	s.rep.JournalChanged()
}

// MayThrottle reports whether a node without a journal needs to call MustThrottle, because a backup is running.
func (rep *Replicator) MayThrottle() bool {
	return rep.positions.Recording() || rep.pausedStreams.Load() > 0
}

// MustThrottle reports whether a new write to slots must wait for the journal or a backup of this node, or of another
// node that has these slots. guarded are the measures that the caller's write guard enforces.
func (l *Loop) MustThrottle(slots []uint16, guarded journal.Pressure) bool {
	waitsHere := l.rep.holds.Load() > 0
	if j := l.rep.opt.Journal; j != nil && j.State() != journal.Off {
		holding := journal.HoldWrites | journal.RefuseGrowth&^guarded // the guard of the next batch refuses the write
		waitsHere = waitsHere || j.Pressure()&holding != 0 || j.Full()
	}
	if !waitsHere && (l.rep.pausedStreams.Load() == 0 || !slices.ContainsFunc(slots, l.slotPaused)) {
		return false
	}
	l.throttled = true
	return true
}

// slotPaused also checks the primary, which is another node for some slots of a transaction.
func (l *Loop) slotPaused(slot uint16) bool {
	paused := func(i ring.Index) bool {
		return i != ring.None && l.Replicas[i] != nil && l.Replicas[i].Backpressure() == replication.PauseWrites
	}
	e := &l.m.Slots[slot]
	return paused(e.Primary) || slices.ContainsFunc(e.Copies(), paused)
}

// MustThrottle is like [Loop.MustThrottle] for slots of this node, but schedules no retry. It needs no latch.
func (l *Log) MustThrottle(slots []uint16) bool {
	rep, j := l.rep, l.rep.opt.Journal
	journaling := j != nil && j.State() != journal.Off
	waitsForJournal := journaling && (rep.underPressure(journal.HoldWrites) || j.Full())
	if rep.holds.Load() > 0 || waitsForJournal {
		return true
	}
	paused := func(f *outStream) bool { return f.sender.Backpressure() == replication.PauseWrites }
	return rep.pausedStreams.Load() > 0 && slices.ContainsFunc(slots, func(slot uint16) bool {
		o, ok := rep.isPrimary(slot)
		return ok && slices.ContainsFunc(o.streamsOf(slot), paused)
	})
}

// RetryThrottled reports, once, that the writes for which MustThrottle was true are worth a retry.
func (l *Loop) RetryThrottled() (retry bool) {
	retry, l.retryThrottled = l.retryThrottled, false
	return retry
}

// HoldWrites adds or removes a reason for new writes to wait, here and on this node's primaries. It does not block.
func (rep *Replicator) HoldWrites(hold bool) {
	if hold {
		rep.holds.Add(1)
	} else {
		rep.holds.Add(-1)
	}
	rep.JournalChanged()
}

// DedupBytes returns the memory of the deduplication records. It takes no lock.
func (rep *Replicator) DedupBytes() int64 { return rep.dedup.Bytes() }

// EvictQuietDedup is [replication.DedupTable.EvictQuiet].
func (rep *Replicator) EvictQuietDedup() { rep.dedup.EvictQuiet() }

// BufferedBytes returns the size of the effects that wait for a replica, for the disk, or to be applied.
func (rep *Replicator) BufferedBytes() int64 {
	n := rep.backlogs.bytes.Load()
	rep.each(func(f *outStream) { n += int64(f.sender.Buffered()) })
	if j := rep.opt.Journal; j != nil {
		n += int64(j.Buffered())
	}
	return n
}
