package replicator

import (
	"cmp"
	"crypto/rand"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// A scan sends a large collection in chunks, over several steps, to a staging key: see [command.ChunkEncoder]. The
// receiver still applies clients' effects to the real key. What they build there is meaningless, so each step deletes
// it. A copy belongs to the collection and not to its key, and so continues after a RENAME or MOVE.
// Here, a value of a [command.ChunkedType], such as a Bloom filter, counts as a collection.

// Sizes in bytes.
const (
	// largeFrom is the size from which a collection is sent in chunks.
	largeFrom = 4 << 20
	// largeChunk is the approximate limit of a chunk.
	largeChunk = 64 << 10
	// pendingCost is what a pending entry counts towards largeFrom. Beyond that, they are sent in chunks too.
	pendingCost = 256

	// A copy starts over if its unsent patches exceed minPatchBytes and the collection's size divided by patchDivisor.
	// The limit then doubles, so that bursts of writes cannot starve the copy.
	minPatchBytes, patchDivisor = 16 << 20, 16

	// A copy must outrun the writes, or it would never reach the end of a queue. So each byte written to its slot earns
	// it creditFactor bytes beyond the budgets of its steps. A write to another key counts up to largeChunk.
	creditFactor, creditPerArg = 2, 8
	// A step spends creditStep, or the credit divided by creditDivisor if that is more.
	creditStep, creditDivisor = 512 << 10, 8
	// maxLargeStep limits the patches and chunks of a step.
	maxLargeStep = 8 << 20
)

// largeKeys is the state of the large collections in the scan of one slot.
type largeKeys struct {
	queue   []touchedKey             // reached by the scan, but not complete on the receiver
	copied  map[*store.Identity]bool // complete on the receiver, where effects keep them current
	running *largeCopy               // or nil
	staging []byte                   // see stagingKey

	credit    int // see creditFactor
	overflows int // see minPatchBytes
}

// largeCopy is a collection that is partly sent.
type largeCopy struct {
	*command.ChunkEncoder
	db        int
	out       []byte      // the output of the current step
	abandoned atomic.Bool // may be set without the slot's latch
}

func (l *largeKeys) abandon() {
	if l.running != nil {
		l.running.abandoned.Store(true)
	}
}

func (l *largeKeys) markCopied(it store.Item) {
	if l.copied == nil {
		l.copied = map[*store.Identity]bool{}
	}
	l.copied[it.Identity()] = true
}

// dequeue removes a key from the queue, and reports whether it was there.
func (l *largeKeys) dequeue(at touchedKey) bool {
	i := slices.Index(l.queue, at)
	if i >= 0 {
		l.queue = slices.Delete(l.queue, i, i+1)
	}
	return i >= 0
}

// earn adds the credit for an effect on a key.
func (l *largeKeys) earn(at touchedKey, args [][]byte) {
	if len(l.queue) == 0 {
		return
	}
	n := 0
	for _, arg := range args {
		n += len(arg) + creditPerArg
	}
	if n > largeChunk && !slices.Contains(l.queue, at) {
		n = largeChunk
	}
	l.credit += creditFactor * n
}

// streamChunksLevel is the protocol level from which Redis streams can be sent in chunks.
const streamChunksLevel = 2

func (s *source) isLarge(it store.Item) bool {
	if it.Size() <= cmp.Or(s.largeFrom, largeFrom) {
		return false
	}
	if it.Type().IsOpaque() {
		return s.encoder.Table.ChunkedTypeOf(it) != nil
	}
	return command.IsChunkable(it, s.stream == nil || supportsLevel(s.cluster, streamChunksLevel))
}

// stagingKey returns a key of the slot that nobody else uses. That includes the other scans, since a replica may take a
// snapshot of the staging key of its full sync.
func (s *source) stagingKey() []byte {
	if s.large.staging == nil {
		tag := []byte("0")
		for n := int64(1); ring.SlotOf(tag) != s.slot; n++ {
			tag = strconv.AppendInt(tag[:0], n, 10)
		}
		s.large.staging = []byte("ringcache-staging:{" + string(tag) + "}" + rand.Text()[:16])
	}
	return s.large.staging
}

func (s *source) appendEffect(dst []byte, db int, args ...[]byte) []byte {
	return replication.AppendEffect(dst, s.slot, db, args, writeid.ID{}, nil)
}

// queueLarge queues a collection, unless the receiver has it.
func (s *source) queueLarge(dst []byte, db int, it store.Item) []byte {
	key := it.Key()
	if s.large.copied[it.Identity()] {
		// The collection may have been renamed to a key with a gap, which only a DEL fills.
		s.noteAccess(db, it)
		staging := append(slices.Clip(s.stagingKey()), '+')
		dst = s.appendEffect(s.appendEffect(dst, db, renameName, key, staging), db, delName, key)
		return s.appendEffect(s.appendEffect(dst, db, renameName, staging, key), db, delName, staging)
	}
	if at := (touchedKey{db, string(key)}); !slices.Contains(s.large.queue, at) {
		s.large.queue = append(s.large.queue, at)
	}
	return s.appendEffect(dst, db, delName, key)
}

// resumeLarge moves the key of the running copy to the front of the queue, or aborts the copy if it has none.
func (s *source) resumeLarge(dst []byte) []byte {
	l, c := &s.large, s.large.running
	if c == nil {
		return dst
	}
	i := slices.IndexFunc(l.queue, func(at touchedKey) bool {
		it := s.lookup(at)
		return c.Continues(it) && s.isLarge(it)
	})
	if i >= 0 && !c.abandoned.Load() {
		l.queue[0], l.queue[i] = l.queue[i], l.queue[0]
		return s.moveStaging(dst, l.queue[0].db)
	}
	if c.out, l.running = dst, nil; c.Abort() {
		l.overflows++
	}
	return c.out
}

// moveStaging makes the staging key of the running copy follow its collection to a database.
func (s *source) moveStaging(dst []byte, to int) []byte {
	c, begin := s.large.running, len(dst)
	if c.db == to {
		return dst
	}
	command.MoveEffects(s.stagingKey(), c.db, to, func(db int, args ...[]byte) { dst = s.appendEffect(dst, db, args...) })
	if c.db = to; s.stream != nil { // the replica's own snapshot must take no step between the effects
		replication.Chain(dst[begin:])
	}
	return dst
}

func (s *source) startLarge(db int, it store.Item) *largeCopy {
	c, slot := &largeCopy{db: db}, s.slot
	c.ChunkEncoder = s.encoder.Table.NewChunkEncoder(it, command.ChunkOptions{
		CursorOptions: store.CursorOptions{
			MaxBytes: max(minPatchBytes, it.Size()/patchDivisor) << s.large.overflows,
			Wanted:   func() bool { return !c.abandoned.Load() && (s.stream == nil || s.stream.sender.Syncing(slot)) },
		},
		Staging:    s.stagingKey(),
		MaxPending: cmp.Or(s.largeFrom, largeFrom) / pendingCost,
		Emit:       func(args [][]byte) { c.out = s.appendEffect(c.out, c.db, args...) },
	})
	return c
}

// sendLarge takes a step in the first queued collection: its patches, and chunks for the budget and some credit.
func (s *source) sendLarge(dst []byte, budget int) []byte {
	l := &s.large
	at := l.queue[0]
	it := s.lookup(at)
	if l.running == nil {
		if !it.Exists() || !s.isLarge(it) {
			if l.dequeue(at); it.Exists() {
				dst = s.append(dst, at.db, it)
			}
			return dst
		}
		l.running = s.startLarge(at.db, it)
	}
	c, limit := l.running, len(dst)+maxLargeStep
	for c.out = dst; len(c.out) < limit && c.Patch(); {
	}
	patches, sent, done := len(c.out)-len(dst), 0, false
	credit := min(l.credit, max(creditStep, l.credit/creditDivisor))
	for !done && sent < budget+credit && len(c.out) < limit {
		chunk := min(largeChunk, budget+credit-sent)
		done, sent = c.Next(it, chunk), sent+chunk
	}
	spent := max(0, sent-budget)
	l.credit -= spent
	s.unmetered.Add(int64(patches + spent))
	if done {
		l.dequeue(at)
		l.markCopied(it)
		s.noteAccess(at.db, it)
		l.running, l.credit = nil, 0
	}
	dst, c.out = c.out, nil
	return dst
}

// rolledBack notifies a slot's full syncs and snapshots that effects were rolled back, which their receivers never get.
// The caller must hold the slot's latch.
func (rep *Replicator) rolledBack(slot uint16) {
	if o := rep.out.Load(); o != nil {
		for _, f := range o.streamsOf(slot) {
			if f.sender.Syncing(slot) {
				f.source.rolledBack()
			}
		}
	}
	for _, s := range rep.snapshots.all() {
		if s.copies(slot) {
			s.source.rolledBack()
		}
	}
}

func (s *source) rolledBack() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.undone = true
}
