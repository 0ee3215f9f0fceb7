package session

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/order"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Batches.
//
// Entries that would wait for each other leave the backlog as one request; see command/batch.go, and for publishes
// router/publish.go. They stay in the backlog until its reply says which of them ran, and no other entry is dispatched
// meanwhile.

// Slot locks cost CPU time, the more so the more clients compete for them. So commands that need no locks share a
// batch across slots only if that saves enough stalls.
const (
	distantRoundTrip = 400 * time.Microsecond
	minStallsDistant = 4  // if the primary is that distant; a batch takes as long as about three stalls
	minStallsNear    = 16 // otherwise, unless so many backlogs exist that they keep the node busy during a stall

	busyPerBacklog = 15 * time.Microsecond // the CPU time of a request that is forwarded singly
	fewBacklogs    = 2                     // so many never keep a node busy
)

// batchState is the progress of a backlog's next batch.
type batchState struct {
	members int // size of the batch in flight; 0 = none

	// A planned batch waits for the requests before its last member. That position is fixed, or a busy connection
	// would postpone the batch until it is full.
	planned bool
	last    uint32

	refusedEpoch uint64 // under this cluster map, a batch was refused because its slots lack replicas
}

// batchBackoff sends requests singly after a batch was cut, and exponentially more of them while cuts come early.
type batchBackoff struct {
	singly, penalty uint8
}

// minUsefulPrefix is how many members must run before a cut for the batch to have saved time.
const minUsefulPrefix = 4

func (bb *batchBackoff) record(ran, members int) {
	switch {
	case ran == members:
		bb.penalty /= 2
	case ran >= minUsefulPrefix:
		bb.singly, bb.penalty = 1, bb.penalty/2 // the next member may be unable to run in any batch
	default:
		bb.penalty = bb.penalty<<1 | 1
		bb.singly = bb.penalty
	}
}

// traitsOf predicts how a postponed request would be routed by itself; compare Session.route.
func (mgr *Manager) traitsOf(row *command.Row, args [][]byte, f order.Footprint) order.Traits {
	t := order.Traits{Path: f.Kind, MayPublish: row.RunsScript()}
	if f.Kind == order.Publish {
		t.Batchable, t.Channel = mgr.router.MayBatchPublishes(), mgr.channelPath(f.Slots[0])
		return t
	}
	if !mgr.shared.Table.CanJoinBatch(row, args) {
		return t
	}
	t.Batchable = true
	crossNode := mgr.spansNodes(f.Slots)
	t.Locks = crossNode || len(f.Slots) > 1 && mgr.exec.NeedsTransaction(row, args, f.Slots)
	multiCall := row.RunsScript() || row.IsTransaction()
	awaitsAcks := row.Has(command.Write) && mgr.awaitsDurability()
	switch {
	case t.Locks && multiCall && f.Kind != order.Undeclared:
		t.Path = order.Txn
	case t.Locks:
		t.Path = order.Undeclared
	case mgr.view.Local(f.Slots[0]) && !awaitsAcks:
		t.Path = order.Local
	case mayBeOffloaded(row, args):
		t.Path = order.Undeclared
	}
	return t
}

func (mgr *Manager) spansNodes(slots []uint16) bool {
	of := &mgr.view.Map.Slots
	return slices.ContainsFunc(slots, func(slot uint16) bool { return of[slot].Primary != of[slots[0]].Primary })
}

// mayLeadBatch reports whether the session's newest request should join the backlog if it is a distributed transaction,
// even if it need not wait. More input follows, and a short pipeline then takes one commit instead of two.
func (s *Session) mayLeadBatch(r *request.Request) bool {
	if s.rd.Buffered() == 0 || r.Row.OneKey() || r.Row.Split != command.NoSplit {
		return false
	}
	return s.mayPostpone(r.Row, r.Args, len(r.Raw))
}

// leadsBatch completes mayLeadBatch, once the router has found that the request with that tag is a transaction.
func (s *Session) leadsBatch(tag uint32, slots []uint16) bool {
	if s.flags&flagMayLeadBatch == 0 || tag+1 != s.out.tail {
		return false
	}
	return slices.ContainsFunc(slots, func(slot uint16) bool { return slot != slots[0] })
}

// tryBatch sends the first entries as a batch, or waits until it can. If ok is false, the first entry must go singly.
func (b *backlog) tryBatch() (d delay, ok bool) {
	s := b.s
	probes := b.mustProbe()
	if b.batch.members > 0 || probes && !b.Sent.Empty() {
		return delay{why: wait.Order}, true
	}
	if probes || !b.mayBatch() {
		b.batch.planned = false
		return delay{}, false
	}
	limits := order.BatchLimits{Members: command.MaxBatchMembers, End: s.out.tail, MinStalls: b.minStalls()}
	if !b.batch.planned {
		n := b.PlanBatch(limits)
		if n == 0 {
			return delay{}, false
		}
		b.batch.planned, b.batch.last = true, b.Entries()[n-1].Pos
	}
	if !b.Sent.Empty() || !s.out.inFlight.AnsweredBefore(b.batch.last) {
		return delay{why: wait.Order}, true
	}
	b.batch.planned, limits.End = false, s.out.inFlight.Oldest()
	entries := b.Entries()[:b.PlanBatch(limits)]
	if len(entries) > 0 && entries[0].Kind == order.Publish {
		return delay{}, b.sendPublishes(entries)
	}
	return delay{}, b.sendBatch(entries)
}

// mayBatch reports whether the entries need none of the checks of backlog.tryFirst.
func (b *backlog) mayBatch() bool {
	s, first := b.s, &b.Entries()[0]
	switch {
	case b.Len() < 2, !first.Batchable, s.backoff.singly > 0:
		return false
	case s.mgr.pause != command.NoPause:
		return false
	case first.Request.admitted != s.caller.User: // the oldest entry has the oldest rights
		return false
	}
	return s.mgr.router.MayBatch()
}

// roundTrip returns the distance of the entries' primaries, or 0. The link to the first remote one stands for all.
func (b *backlog) roundTrip() time.Duration {
	mgr := b.s.mgr
	for i := range min(b.Len(), minStallsNear) {
		if e := &b.Entries()[i]; e.Batchable && !mgr.view.Local(e.Slots[0]) {
			if k, _ := mgr.router.LinkTo(e.Slots[0]); k != nil {
				return k.RoundTrip()
			}
			break
		}
	}
	return 0
}

// minStalls returns order.BatchLimits.MinStalls.
func (b *backlog) minStalls() int {
	mgr, roundTrip := b.s.mgr, b.roundTrip()
	switch {
	case roundTrip >= distantRoundTrip:
		return minStallsDistant
	case b.batch.refusedEpoch == mgr.view.Map.Epoch && b.Entries()[0].Kind != order.Publish:
		return 0
	case roundTrip == 0 && mgr.awaitsDurability(): // the entries stall for replicas or a disk, whose latency is unknown
		return minStallsDistant
	case int(mgr.shared.backlogs.Load()) > max(fewBacklogs, int(roundTrip/busyPerBacklog)):
		return 0
	}
	return minStallsNear
}

// sendBatch dispatches as many of the entries as fit into a batch, and reports whether it has.
func (b *backlog) sendBatch(entries []backlogEntry) bool {
	s, mgr, builder := b.s, b.s.mgr, &b.s.mgr.batchBuilder
	defer builder.Reset()
	entries = b.addMembers(builder, entries)
	members := builder.Len()
	if members < 2 {
		return false
	}
	// Only a distant primary's stalls justify locks that a crash could leave behind.
	addsLocks := slices.ContainsFunc(entries, func(e backlogEntry) bool { return e.Batchable && !e.Locks && e.Kind != order.Publish })
	if addsLocks && !mgr.router.SurvivesCrash(builder.Slots()) && b.roundTrip() < distantRoundTrip {
		b.batch.refusedEpoch = mgr.view.Map.Epoch
		s.backoff.record(0, members)
		return false
	}
	r := request.Request{Caller: s.caller, Sink: batchSink{s}, Tag: entries[0].Pos, OwnsRaw: true}
	builder.Epoch = mgr.view.Map.Epoch
	r.Raw = builder.Append(nil, b.coordinator(entries, builder.Slots()))
	r.Row, r.Args = mgr.req.Command(r.Raw)
	for i := range entries {
		s.noteWrites(&entries[i])
	}
	b.batch.members = members
	b.takeShare(entries)
	if v, _ := mgr.router.Dispatch(&r); v != request.Finished {
		b.batch.members, s.backoff.singly = 0, 1
		return false
	}
	mgr.counters.Count[stats.SentBatches]++
	return true
}

// sendPublishes is sendBatch for publishes.
func (b *backlog) sendPublishes(entries []backlogEntry) bool {
	s, size := b.s, 0
	members, slots := make([][]byte, 0, len(entries)), make([]uint16, 0, len(entries))
	for i := range entries {
		e := &entries[i]
		if size += len(e.Request.raw); size > command.MaxBatchBytes {
			break
		}
		members, slots = append(members, e.Request.raw), append(slots, e.Slots[0])
	}
	if len(members) < 2 {
		return false
	}
	b.batch.members = len(members)
	s.mgr.counters.Count[stats.SentBatches]++
	s.mgr.router.PublishBatch(&request.Request{Caller: s.caller, Sink: batchSink{s}, Tag: entries[0].Pos}, members, slots)
	return true
}

// addMembers adds entries to a batch, except publishes, and returns the prefix that it has covered.
func (b *backlog) addMembers(builder *command.BatchBuilder, entries []backlogEntry) []backlogEntry {
	late, crowded := b.late(), b.s.mgr.shared.backlogs.Load() > maxBacklogsMixingMoves
	for i := range entries {
		e := &entries[i]
		if e.Kind == order.Publish {
			continue
		}
		if crowded && i > 0 && mixesMoves(&entries[i-1], e, b.s.mgr.spansNodes) {
			return entries[:i]
		}
		if late && e.Request.consumes || !builder.Add(e.Request.raw, e.Slots) {
			return entries[:i]
		}
	}
	return entries
}

// coordinator returns the slot that coordinates a batch. A cross-node script keeps its first key's primary, where its
// reads of that key cost no round trip.
func (b *backlog) coordinator(entries []backlogEntry, slots []uint16) uint16 {
	mgr := b.s.mgr
	for i := range entries {
		if e := &entries[i]; e.Request.row.RunsScript() && mgr.spansNodes(e.Slots) {
			return e.Slots[0]
		}
	}
	return slots[mgr.router.ChooseCoordinator(b.s.id, slots)]
}

// batchSink receives the reply to a session's batch. The tag is the position of the first member.
type batchSink struct{ s *Session }

func (k batchSink) Gone() bool { return k.s.closed }

func (k batchSink) Requester(tag uint32) request.ID { return k.s.Requester(tag) }

// Complete answers the members that ran. An error applies to all, since any of them may have run.
func (k batchSink) Complete(_ uint32, reply []byte) {
	s, mgr, b := k.s, k.s.mgr, k.s.backlog
	if s.closed {
		return
	}
	answered := b.batch.members
	replies, ok := command.SplitBatchReply(mgr.batchReplies[:0], reply, answered)
	s.backoff.record(len(replies), answered)
	if ok {
		answered = len(replies)
		mgr.counters.Count[stats.Batched] += int64(answered)
	}
	if b.batch.members = 0; answered > 0 {
		b.waiting.Deadline = 0
	}
	b.schedule()
	members := b.PopMembers(mgr.batchMembers[:0], answered)
	for i := range members {
		e := &members[i]
		b.bytes -= len(e.Request.raw)
		switch {
		case s.c.WasReset():
			s.Complete(e.Pos, nil)
		case ok:
			s.Complete(e.Pos, replies[i])
		default:
			s.Complete(e.Pos, request.BatchError(e.Request.row, reply))
		}
	}
	clear(members)
	clear(replies)
	mgr.batchMembers, mgr.batchReplies = members, replies
}

// noteWrites records what a member of a batch may write. WAITAOF must also learn of a failover before the reply.
func (s *Session) noteWrites(e *backlogEntry) {
	switch {
	case !e.Request.row.Has(command.Write):
	case e.Kind == order.Undeclared:
		s.WroteAny()
	default:
		for _, slot := range e.Slots {
			s.noteWrite(slot)
		}
	}
}
