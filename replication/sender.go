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
	// Lock and Unlock hold a slot.
	Lock(slot uint16)
	Unlock(slot uint16)
	// Keys is called, under the lock, when the walk of a slot is about to begin, or to begin anew: the copy is emptied, and effects come to it from then on. It
	// answers about how many keys the slot has in the first database.
	Keys(slot uint16) int
	// Walk visits keys of the slot in all databases, from a cursor on (0 = the first), until it has appended about budget bytes, or all.
	// Each is appended to dst as effects (AppendEffect) that make it anew, or as its image (AppendImage). next is the cursor to go on from. It is called under the lock,
	// which is given back between calls: keys that are there throughout are visited, whatever others come and go.
	Walk(slot uint16, cursor uint64, dst []byte, budget int) (out []byte, next uint64, done bool)
}

// SenderOptions configure a Sender.
type SenderOptions struct {
	Self, Peer  ring.NodeID
	Incarnation uint64        // of this node
	Buffer      int           // bytes that may be without acknowledgement; more, and the replica is too far behind
	NodeTimeout time.Duration // a replica that is silent for three quarters of it is behind
	Source      Source
	Stride      int // slots so far from each other lie in the same memory: a replica is filled faster if it gets them one after the other
	Positions   *Positions
	Requests    *Requests // may be nil; else a replica that is synced learns which proxied writes of the slot were done

	// Transactions reports whether the replica knows the frames of transactions over several nodes. It takes no lock. nil: it does not.
	Transactions func() bool
	// Behind reports whether the keys of a slot lack effects that its position counts. Its full sync waits until [Sender.Free]. It takes no lock. nil: they never do.
	Behind func(slot uint16) bool
	// Changes reports whether somebody may change bytes after Append, though they are many. nil = nobody ever does.
	Changes func(p []byte) bool
}

// Sender is a primary's end of the stream to one replica. The stream carries all slots of which the one node is primary
// and the other a replica. It outlives connections.
//
// Locks: Append and Restart are called under the slot's lock, and take the Sender's. Sync takes slots' locks itself. One
// goroutine at a time calls it, and holds no lock. No other lock is taken under the Sender's lock. Methods marked as
// atomic take no lock.
type Sender struct {
	opt       SenderOptions
	slots     pages[carried]
	end       atomic.Uint64
	confirmed atomic.Uint64 // see Acked
	dark      atomic.Int64  // see Dark: how many slots are
	lit       atomic.Uint64 // see Lit
	work      atomic.Bool   // see NeedsSync
	full      atomic.Uint64
	resumed   atomic.Uint64

	scratch []byte // Sync's own

	mu struct {
		sync.Mutex
		epoch   uint64
		theirs  uint64 // epoch of the replica's map, as it last said on this connection; 0 = it has not
		buf     buffer // what has not been acknowledged
		sent    uint64 // offset up to which Take has given the stream away
		control []byte // what goes out before the stream: a hello, a start

		conn        connState
		broken      error // why the connection must be closed
		conns       uint64
		stream      uint64
		incarnation uint64 // the replica's, as it last said
		expected    uint64 // the replica's, by the map
		since       time.Duration

		now, heard, pinged time.Duration
		ticked             bool
		used               bool          // something but pings has been sent since the last Tick
		usedAt             time.Duration // when the stream was last of use
		resting            bool          // see restAfter
		silent, refused    bool
		down               bool          // the cluster holds the replica for down
		awaited            uint64        // epoch that the replica is to have: see lacksMap
		awaitedAt          time.Duration // since when
		overflowed         bool          // and no acknowledgement since
		healthy            bool          // the replica answers on a stream that stands

		giant    int // bytes of a very long effect that has not been acknowledged; they do not count against Buffer
		giantEnd uint64

		counts [tallies]int
		// What reports are made of; walking all slots at each took longer than all else about them.
		synced, unequal ring.SlotSet // the map has the copy in sync; and the replica says that it is not
		whole           ring.SlotSet // the copy is complete, and the map does not say so
		claimed         ring.SlotSet // carried.claim is not 0

		named    txn.ID // the transaction that the stream has named last
		marks    markQueue
		parcels  parcels
		report   uint64        // number of the last report
		news     bool          // see News
		newsAt   time.Duration // when it last answered yes
		syncing  int           // the slot that is being walked, or -1
		ready    []uint16      // slots to sync, as of the last look
		pace     pacing
		holdOff  time.Duration // no sync begins before: see syncRetry
		retries  retries
		silences silences
		taken    taken
		hint     int // slots below it are attached

		sample, sampleEnd, lag time.Duration
		sampleAt               uint64
	}
}

type connState uint8

const (
	connClosed connState = iota
	connHello            // waits for the welcome
	connStream
)

// carried is what the Sender knows about one slot. Fields that are not atomic are guarded by the Sender's lock.
type carried struct {
	last atomic.Uint64 // offset behind its last effect
	tags atomic.Uint32 // the tallies that it counts in

	state   slotState
	copies  uint8 // in-sync replicas by the map
	inSync  bool  // by the map, the replica is in sync
	own     bool  // the slot is live at a healthy replica: the primary waits for it, whatever the map says
	barrier uint64
	settled bool   // the replica has all up to barrier: what was replied before the primary waited
	claim   uint64 // number of the last report that claimed the replica synced; 0 = none of which a decision may come yet
	term    uint64 // by the map
	told    uint64 // the last term that the replica was told of
	since   uint64 // offset behind the last Attach or SyncBegin
	mark    uint64 // offset at which the slot becomes live
	cursor  uint64 // of the walk
}

type slotState uint8

const (
	slotNone      slotState = iota // not carried
	slotDetached                   // to be attached
	slotAttaching                  // Attach is under way; live once acknowledged
	slotLive                       // the copy equals this one, but for what is under way
	slotUnequal                    // nothing is sent; it wants a sync
	slotSyncing                    // walked
	slotEnding                     // SyncEnd is under way; live once acknowledged
)

// attached reports whether effects of the slot are sent.
func (s slotState) attached() bool {
	return s == slotAttaching || s == slotLive || s == slotSyncing || s == slotEnding
}

// tally is a set of slots that is counted.
const (
	tallyWaits    = iota // the primary waits for the replica
	tallyDark            // ... though the slot is not live there
	tallyUntold          // ... and has not been attached in this term
	tallyDetached        // to be attached
	tallyReady           // a sync may begin
	tallySyncing
	tallyLive
	tallyUnequal
	tallies
)

// giantPart is the part of Buffer from which an effect counts as very long.
const giantPart = 4

// NewSender is a Sender without a connection or a map.
func NewSender(opt SenderOptions) *Sender {
	s := &Sender{opt: opt}
	s.mu.stream = newStream()
	s.mu.syncing, s.mu.pace = -1, newPacing()
	s.confirmed.Store(math.MaxUint64)
	return s
}

// newStream names a stream.
func newStream() uint64 { return max(1, rand.Uint64()) }

// Waits reports whether replies about the slot wait for this replica. Ask it after the effects of the command were
// appended, or after its value was read. Atomic.
func (s *Sender) Waits(slot uint16) bool { return s.has(slot, tallyWaits) }

// Live reports whether the replica's copy of the slot equals this node's, except for effects that it has not acknowledged.
// Atomic.
func (s *Sender) Live(slot uint16) bool { return s.has(slot, tallyLive) }

// Syncing reports whether the slot is being sent to this replica, which then has only some of the keys. If the caller
// holds the slot's lock, the answer "false" holds until the lock is given back; "true" may become false. Meanwhile each
// effect of the slot must be about one key, must not leave a key that is gone here, and must not exchange databases: see
// the package comment, and Restart. Atomic.
func (s *Sender) Syncing(slot uint16) bool { return s.has(slot, tallySyncing) }

func (s *Sender) has(slot uint16, tally int) bool {
	c := s.slots.at(slot)
	return c != nil && c.tags.Load()>>tally&1 == 1
}

// Syncs is how many slots have been sent whole, or begun to be, and how often a new connection continued the stream of the
// one before it. Atomic.
func (s *Sender) Syncs() (full, resumed uint64) { return s.full.Load(), s.resumed.Load() }

// Last is the offset after the slot's last effect. A reply waits until Acked has come to it. Atomic.
func (s *Sender) Last(slot uint16) uint64 {
	if c := s.slots.at(slot); c != nil {
		return c.last.Load()
	}
	return 0
}

// End is the offset after all that was appended. It never goes back. Atomic.
func (s *Sender) End() uint64 { return s.end.Load() }

// Acked is the offset up to which the replica has acknowledged the stream, or up to which the stream was given up by a
// reset. It is MaxUint64 if the primary waits for the replica in no slot. A reply may leave when Acked has reached Last of
// its slot, and the slot is not Dark after that. Atomic.
func (s *Sender) Acked() uint64 { return s.confirmed.Load() }

// Dark reports whether the primary waits for the replica in a slot although it does not know that the copy is equal there.
// Then acknowledgements say nothing about the slot. When the slot stops being dark, the replica has everything that was
// done in it before. Atomic.
func (s *Sender) Dark(slot uint16) bool { return s.has(slot, tallyDark) }

// Untold reports whether the primary waits for the replica in a slot, but has not told it in this term where its own copy
// is. When it does, equal copies are recognised as equal, unless an effect comes before. Once false, it stays false for
// the rest of the term, whatever happens to the stream. Atomic.
func (s *Sender) Untold(slot uint16) bool { return s.has(slot, tallyUntold) }

// AnyDark reports whether there is a slot that is Dark. Atomic.
func (s *Sender) AnyDark() bool { return s.dark.Load() > 0 }

// Lit counts how often slots have stopped being Dark. Atomic.
func (s *Sender) Lit() uint64 { return s.lit.Load() }

// Append sends effects of one slot (AppendEffect, Chain), or a record (AppendRecord), if the slot is attached. Under the
// slot's lock, after Positions.Next. Effects of 1 MB or more are not copied: nobody may change these bytes after the call, unless
// Changes says so.
func (s *Sender) Append(slot uint16, effects []byte) { s.AppendWith(slot, effects, nil) }

// AppendWith is Append for effects of which the last one ends in rest (NameEffect).
func (s *Sender) AppendWith(slot uint16, effects, rest []byte) {
	c := s.slots.at(slot)
	if c == nil || len(effects) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.state.attached() {
		at := s.opt.Positions.Get(slot)
		if len(effects)+len(rest) > MaxRun || at.Partial() { // or the effect is of no term: see Positions.Stray
			effects, rest = appendLost(nil, slot), nil
		}
		size := len(effects) + len(rest)
		effects, rest = s.name(effects, rest)
		if s.room(len(effects) + len(rest)) {
			// A record moves nothing, so the copy's term may be an older one yet.
			if at.Term != c.told && !at.Partial() && frameType(effects[4]) == frameEffect {
				s.tell(slot, c, at.Term)
			}
			s.give(effects)
			s.give(rest)
			s.mu.buf.note(size)
			c.last.Store(s.mu.buf.end)
			return
		}
		s.overflow()
	}
}

// put appends to the stream.
func (s *Sender) put(p []byte) {
	s.mu.used = true
	s.mu.buf.append(p)
	s.end.Store(s.mu.buf.end)
}

// give is put for bytes that are nobody else's if there are many of them.
func (s *Sender) give(p []byte) {
	if len(p) < lendFrom || s.opt.Changes != nil && s.opt.Changes(p) {
		s.put(p)
		return
	}
	s.mu.used = true
	s.mu.buf.lend(p)
	s.end.Store(s.mu.buf.end)
}

func (s *Sender) control(t frameType, slot uint16, numbers ...uint64) {
	var f [maxControl]byte
	s.put(appendFrame(f[:0], t, 0, slot, numbers...))
}

// tell sends the slot's new term.
func (s *Sender) tell(slot uint16, c *carried, term uint64) {
	c.told = term
	s.control(frameTerm, slot, term)
}

// room reports whether n bytes more may wait for an acknowledgement. One effect that is longer than Buffer is let through.
func (s *Sender) room(n int) bool {
	beside := s.mu.giant
	if n > s.opt.Buffer/giantPart {
		beside = max(beside, n)
	}
	if s.mu.buf.len()+n > s.opt.Buffer+beside {
		return false
	}
	if beside > s.mu.giant || n > s.opt.Buffer/giantPart {
		s.mu.giant, s.mu.giantEnd = beside, s.mu.buf.end+uint64(n)
	}
	return true
}

// acked is the offset up to which the replica has applied the stream.
func (s *Sender) acked() uint64 { return s.mu.buf.base }

// release lets replies leave, as far as the slots allow.
func (s *Sender) release() {
	if s.mu.counts[tallyWaits] == 0 {
		s.confirmed.Store(math.MaxUint64)
	} else {
		s.confirmed.Store(s.acked())
	}
	s.look()
}

// reset begins a new stream, because the replica has lost its place in the old one, or will lose it. The offset goes on.
func (s *Sender) reset() {
	s.mu.buf.reset()
	s.mu.stream, s.mu.sent = newStream(), s.mu.buf.end
	s.mu.giant, s.mu.giantEnd = 0, 0
	s.mu.marks.reset()
	s.mu.named = txn.ID{}
	s.loseParcels()
	s.mu.syncing, s.mu.hint = -1, 0
	for slot, c := range s.slots.all() {
		if c.state != slotNone {
			c.state = slotDetached
			s.changed(slot, c)
		}
	}
	s.release()
}

// overflow gives the stream up, because the replica takes too long.
func (s *Sender) overflow() {
	s.mu.overflowed = true
	if s.mu.conn != connClosed {
		s.mu.broken = ErrOverflow
	}
	s.setHealthy()
	s.reset()
}
