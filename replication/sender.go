package replication

import (
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

// Source is the keyspace of a primary.
type Source interface {
	// Lock and Unlock take and release a slot's latch. The other methods are called under it.
	Lock(slot uint16)
	Unlock(slot uint16)
	// BeginScan is called when a slot's full sync starts or restarts. It returns the approximate key count of database
	// 0.
	BeginScan(slot uint16) int
	// Scan appends about budget bytes of the slot's keys in all databases, as effects or images, starting at cursor
	// (initially 0). The latch is released between calls. As with SCAN, keys that exist throughout must be visited.
	Scan(slot uint16, cursor uint64, dst []byte, budget int) (out []byte, next uint64, done bool)
}

// SenderOptions configure a Sender.
type SenderOptions struct {
	Self, Peer  ring.NodeID
	Incarnation uint64
	Buffer      int           // limit of unacknowledged bytes, beyond which the stream is reset
	NodeTimeout time.Duration // the replica times out after three quarters of it
	Source      Source
	Stride      int // slots this far apart share a shard; syncing them in a row is faster
	Positions   *Positions
	Dedup       *DedupTable // if set, full syncs include the slot's dedup records

	// Transactions, if set, reports whether the replica supports transaction frames. It must not take a lock.
	Transactions func() bool
	// HasBacklog, if set, reports whether a slot has unapplied effects that its position counts. Its full sync then
	// waits for [Sender.ResumeSync]. It must not take a lock.
	HasBacklog func(slot uint16) bool
	// Mutable, if set, reports whether long bytes may change after Append, and so must be copied.
	Mutable func(p []byte) bool
	// RepliesNeedDisk, if set, reports whether Acked must equal Durable. It must not take a lock.
	RepliesNeedDisk func() bool
	// LazyInSync, if set, reports whether an unresponsive replica may stay in sync until it misses something. It must
	// not take a lock.
	LazyInSync func() bool
	// OnMiss, if set, is called when an unresponsive replica misses its first write, whose reply waits for a Report. It
	// must not block.
	OnMiss func()

	// MayKeep, if set, reports whether the node has memory for a backlog of that size, for which no reply waits. It
	// must take no lock.
	MayKeep func(bytes int) bool
	// Urgent, if set, reports whether full syncs matter more than the latency of clients. It must take no lock.
	Urgent func() bool
}

// Sender is the primary's end of the replication stream to one replica. It outlives connections.
//
// The lock order is slot latch, then the Sender's mutex. Append and Restart are called under the latch, whereas Sync
// takes latches itself.
type Sender struct {
	opt           SenderOptions
	slots         pages[senderSlot]
	written       atomic.Uint64 // result of Written
	otherEnd      atomic.Uint64 // end offset of the last frame that written ignores
	ackedOffset   atomic.Uint64 // result of Acked, readable without the mutex
	durableOffset atomic.Uint64 // and that of Durable
	unverified    atomic.Int64  // slots whose replies wait for a replica not known to match
	verified      atomic.Uint64 // how often a slot has stopped being unverified
	needsSync     atomic.Bool   // Sync has work to do
	unresponsive  atomic.Bool
	backpressure  atomic.Uint32
	full          atomic.Uint64
	resumed       atomic.Uint64
	backlog       atomic.Int64 // result of Backlog

	scratch []byte // reused output buffer of Sync

	mu struct {
		sync.Mutex
		epoch     uint64
		peerEpoch uint64 // map epoch that the replica last reported on this connection, or 0
		buf       buffer
		sent      uint64 // offset up to which Take has returned the stream
		durable   uint64 // offset up to which the replica's journal, if any, has what needs the disk
		control   []byte // the Hello frame, and those that start or replay the stream

		checkpoint *checkpoint // nil if only the process that has read the stream can go on
		backlogEnd uint64      // the end of the stream when the replica last connected

		conn        connState
		broken      error // why the connection must be closed
		conns       uint64
		stream      uint64
		incarnation uint64 // the incarnation in the replica's Welcome frame
		expected    uint64 // the replica's incarnation according to the map
		since       time.Duration

		now, lastContact, pinged time.Duration
		ticked                   bool
		used                     bool // something other than pings was sent since the last Tick
		usedAt                   time.Duration
		idle                     bool // unused for idleAfter, so pings are rare
		silent, refused          bool
		down                     bool          // the cluster considers the replica down
		awaited                  uint64        // map epoch that the replica should reach; see lacksMap
		awaitedAt                time.Duration // when awaited was set
		overflowed               bool          // the buffer overflowed, and nothing was acknowledged since
		healthy                  bool          // the replica is connected and responsive, and has its backlog
		confirmed                bool          // what the leader was told last, or is about to be

		giant    int // size of one unacknowledged huge effect, which is exempt from Buffer
		giantEnd uint64

		counts [tallies]int
		// Report's sets are maintained incrementally, because scanning all slots is too slow.
		synced, diverged ring.SlotSet // slots in sync by the map, and those of them that need a full sync
		unmatched        ring.SlotSet // in sync by the map, but unverified
		caughtUp         ring.SlotSet // caught up, but not yet in sync by the map
		claimed          ring.SlotSet // slots reported as synced, on which the leader may still act

		lastTxn     txn.ID // transaction of the last Txn frame sent
		marks       markQueue
		preSent     preSendQueue
		report      uint64        // number of the last report
		reportDirty bool          // something has changed that NeedsReport must evaluate
		reportedAt  time.Duration // when NeedsReport last returned true
		syncing     int           // the slot being scanned, or -1
		ready       []uint16      // cached candidates for a full sync
		pace        pacing
		holdOff     time.Duration // no full sync begins before this time; see syncRetry
		retries     retries
		timeouts    timeoutHistory
		deferred    deferredSyncs
		hint        int // all slots below this one are attached

		scannedBytes, syncedBytes int64 // of the running scan, and of this stream's completed ones

		sample, sampleEnd, lag time.Duration
		sampleAt               uint64
	}
}

type connState uint8

const (
	connClosed connState = iota
	connHello            // Hello is queued or sent, and Welcome has not arrived
	connStream
)

// senderSlot is the Sender's state of one slot. The Sender's mutex guards the fields that are not atomic.
type senderSlot struct {
	last      atomic.Uint64 // end offset of the slot's last effect
	tallyBits atomic.Uint32 // bit set of tallyWaits, tallyLive and so on

	state       slotState
	inSyncCount uint8  // in-sync replicas by the map
	inSync      bool   // by the map, the replica is in sync
	tracking    bool   // the replica is healthy and current, so replies wait for it even if the map does not say so
	sentTerm    uint64 // the last field that every write reads; see Sender.Prefetch
	barrier     uint64
	settled     bool   // the replica has acknowledged barrier, the end of the writes that did not wait for it
	claim       uint64 // last report that claimed the slot as synced; 0 if the leader can no longer act on one
	term        uint64 // the slot's epoch in the cluster map
	since       uint64 // end offset of the last Attach or SyncBegin frame
	liveAt      uint64 // the slot becomes slotLive when this offset is acknowledged
	cursor      uint64 // scan cursor of the full sync
}

type slotState uint8

const (
	slotNone      slotState = iota // not replicated by this stream
	slotDetached                   // the slot's position must be sent, in an Attach frame
	slotAttaching                  // Attach is in flight; live once acknowledged
	slotLive                       // the replica matches, except for effects in flight
	slotDiverged                   // needs a full sync; no effects are sent
	slotSyncing                    // a full sync is sending the slot's keys
	slotEnding                     // SyncEnd is in flight; live once acknowledged
)

// attached reports whether effects of the slot are sent.
func (s slotState) attached() bool {
	return s == slotAttaching || s == slotLive || s == slotSyncing || s == slotEnding
}

// compared reports whether the slot matches the replica's, unless that reports otherwise.
func (s slotState) compared() bool { return s == slotAttaching || s == slotLive }

// Tallies are the categories in which the Sender counts slots.
const (
	tallyWaits        = iota // replies wait for the replica
	tallyUnverified          // replies wait, but the replica is not known to match
	tallyAwaitsAttach        // replies wait, and no position was sent in this term
	tallyAssigned            // the peer is a replica
	tallyDetached
	tallyAttached
	tallyReady // a full sync may begin
	tallySyncing
	tallyEnding
	tallyLive
	tallyDiverged
	tallies
)

// An effect larger than Buffer/giantDivisor may exceed the buffer limit.
const giantDivisor = 4

// NewSender returns a Sender without a connection or a map.
func NewSender(opt SenderOptions) *Sender {
	s := &Sender{opt: opt}
	s.mu.stream, s.mu.checkpoint = newStreamID(), new(checkpoint)
	s.mu.syncing, s.mu.pace = -1, newPacing()
	s.publish()
	return s
}

func newStreamID() uint64 { return max(1, rand.Uint64()) }

// Waits reports whether the slot's replies must wait for this replica. Call it after the command has read its values
// and appended its effects. It takes no lock.
func (s *Sender) Waits(slot uint16) bool { return s.has(slot, tallyWaits) }

// Live reports whether the replica's slot matches this node's, except for unacknowledged effects. It takes no lock.
func (s *Sender) Live(slot uint16) bool { return s.has(slot, tallyLive) }

// Syncing reports whether the slot is in a full sync, which restricts effects (see the package comment). A false result
// stays valid while the caller holds the slot's latch. It takes no lock.
func (s *Sender) Syncing(slot uint16) bool { return s.has(slot, tallySyncing) }

func (s *Sender) has(slot uint16, tally int) bool {
	c := s.slots.at(slot)
	return c != nil && c.tallyBits.Load()>>tally&1 == 1
}

// Syncs returns the number of full syncs started, and of connections that resumed the stream. It takes no lock.
func (s *Sender) Syncs() (full, resumed uint64) { return s.full.Load(), s.resumed.Load() }

// Last returns the end offset of the slot's last effect. It takes no lock.
func (s *Sender) Last(slot uint16) uint64 {
	if c := s.slots.at(slot); c != nil {
		return c.last.Load()
	}
	return 0
}

// End returns the stream's end offset, which never decreases. It takes no lock.
func (s *Sender) End() uint64 { return max(s.written.Load(), s.otherEnd.Load()) }

// Acked returns the offset up to which the stream was acknowledged or discarded by a reset, or MaxUint64 if no slot
// waits for the replica. A reply may be sent if Acked has reached its slot's Last, and Unverified is false afterwards.
// It is held back while replies wait for the replica's disk. It takes no lock.
func (s *Sender) Acked() uint64 { return s.ackedOffset.Load() }

// Unverified reports whether a slot waits for the replica without being live there, so that acknowledgements prove
// nothing about it. Once the slot is live, the replica has all its earlier effects. It takes no lock.
func (s *Sender) Unverified(slot uint16) bool { return s.has(slot, tallyUnverified) }

// AwaitsAttach reports whether a slot waits for the replica, but has not been attached in this term. An effect now
// would make an identical replica look diverged. Once false, it stays false for the term. It takes no lock.
func (s *Sender) AwaitsAttach(slot uint16) bool { return s.has(slot, tallyAwaitsAttach) }

// AnyUnverified reports whether any slot is Unverified. It takes no lock.
func (s *Sender) AnyUnverified() bool { return s.unverified.Load() > 0 }

// VerifiedCount returns how often a slot has stopped being Unverified. It takes no lock.
func (s *Sender) VerifiedCount() uint64 { return s.verified.Load() }

// Append sends a slot's encoded effects or dedup record, if the slot is attached. Call it under the slot's latch, after
// Positions.Next. Effects of 1 MB or more are borrowed and must never change, unless SenderOptions.Mutable says so.
func (s *Sender) Append(slot uint16, effects []byte) { s.AppendWith(slot, effects, nil) }

// AppendWith is like Append, with the end of the last effect passed separately as rest (see TagEffect).
func (s *Sender) AppendWith(slot uint16, effects, rest []byte) {
	c := s.slots.at(slot)
	if c == nil || len(effects) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.state.attached() {
		at := s.opt.Positions.Get(slot)
		if len(effects)+len(rest) > MaxGroup || at.Partial() { // cannot be replicated, so force a full sync
			effects, rest = appendResyncMarker(nil, slot), nil
		}
		size := len(effects) + len(rest)
		if len(rest) > 0 {
			effects, rest = s.referToPreSent(effects, rest)
		}
		if s.mayAppend(rest) && s.admit(len(effects)+len(rest)) {
			// A dedup record does not advance the position, whose term may therefore be outdated.
			if at.Term != c.sentTerm && !at.Partial() && frameType(effects[4]) == frameEffect {
				s.sendTerm(slot, c, at.Term)
			}
			if len(rest) == 0 && size < zeroCopyMin {
				s.mu.buf.append(effects)
			} else {
				s.appendZeroCopy(effects, rest)
				s.mu.buf.markGroup(size)
			}
			c.last.Store(s.markWritten())
			return
		}
		s.overflow()
	}
}

// put copies frames to the stream on which no reply depends.
func (s *Sender) put(p []byte) {
	s.mu.buf.append(p)
	s.markEnd()
}

// markEnd advances End, but not Written.
func (s *Sender) markEnd() {
	s.mu.used = true
	s.otherEnd.Store(s.mu.buf.end)
}

// appendZeroCopy appends parts, and borrows those that are long and immutable. markEnd or markWritten must follow.
func (s *Sender) appendZeroCopy(parts ...[]byte) {
	for _, p := range parts {
		if len(p) < zeroCopyMin || s.opt.Mutable != nil && s.opt.Mutable(p) {
			s.mu.buf.append(p)
		} else {
			s.mu.buf.appendZeroCopy(p)
		}
	}
}

func (s *Sender) control(t frameType, slot uint16, numbers ...uint64) {
	var f [maxControl]byte
	s.put(appendFrame(f[:0], t, 0, slot, numbers...))
}

func (s *Sender) sendTerm(slot uint16, c *senderSlot, term uint64) {
	c.sentTerm = term
	s.control(frameTerm, slot, term)
}

// admit reports whether n more bytes fit into the buffer. One huge effect is exempt from the limit.
func (s *Sender) admit(n int) bool {
	exempt := s.mu.giant
	if n > s.opt.Buffer/giantDivisor {
		exempt = max(exempt, n)
	}
	if s.mu.buf.len()+n > s.opt.Buffer+exempt {
		return false
	}
	if exempt > s.mu.giant || n > s.opt.Buffer/giantDivisor {
		s.mu.giant, s.mu.giantEnd = exempt, s.mu.buf.end+uint64(n)
	}
	return true
}

func (s *Sender) acked() uint64 { return s.mu.buf.base }

// publish updates the results of Acked, Durable and NeedsSync.
func (s *Sender) publish() {
	acked, durable := s.acked(), s.mu.durable
	switch {
	case s.mu.counts[tallyWaits] == 0:
		acked, durable = math.MaxUint64, math.MaxUint64
	case acked != durable && s.opt.RepliesNeedDisk != nil && s.opt.RepliesNeedDisk():
		acked = durable
	default:
		acked = min(acked, durable+uint64(s.opt.Buffer/replyLagDivisor))
	}
	s.ackedOffset.Store(acked)
	s.durableOffset.Store(durable)
	s.updateNeedsSync()
}
