package order

import "slices"

// Which entries of a backlog leave as one batch.
//
// An entry stalls if it would have to wait for the entries before it, were they sent singly. A batch saves the stalls
// of its members. With one slot it costs nothing more. With several it locks them, which only transactions do anyway.

// A stall justifies at least minMembersPerStall members; see BatchLimits.membersPerStall.
const minMembersPerStall = 16

// Traits is what batching needs to know of an entry. The last three are predictions, which affect only speed.
type Traits struct {
	Batchable  bool
	MayPublish bool   // it is a script, and so must not overtake a Publish
	Locks      bool   // it is a distributed transaction
	Path       Kind   // its kind once it is in flight
	Channel    uint16 // the slot of a Publish once it is in flight
}

// predictStall reports whether e, the next entry, stalls.
func (b *Backlog[T]) predictStall(e *Entry[T]) bool {
	w, first := &b.wave, b.Len() == 0
	stalls := !first && (w.Delays(e.Footprint, 0) || e.Locks && w.Delays(Footprint{Txn, e.Slots}, 0))
	if first || stalls || len(w.txns) == maxTxns {
		w.Reset(0, e.Pos)
	}
	w.Add(e.Pos, Footprint{e.Path, e.Slots})
	return stalls
}

// BatchLimits restricts the result of [Backlog.PlanBatch].
type BatchLimits struct {
	Members int
	End     uint32 // all members precede this position
	// MinStalls is how many stalls between different slots justify locks for requests that need none; 0 = never.
	MinStalls int
}

// membersPerStall returns how many members one stall justifies. A full batch with MinStalls always pays.
func (l BatchLimits) membersPerStall() int {
	if l.MinStalls == 0 {
		return minMembersPerStall
	}
	return max(minMembersPerStall, l.Members/l.MinStalls)
}

// PlanBatch returns the length of the longest prefix of the entries that is worth a batch, or 0. A batch has only
// publishes, or none: those after another command are not members, and stay in the backlog for the next batch.
//
// The batch may leave once Sent is empty, and the direct requests before its last member are answered.
func (b *Backlog[T]) PlanBatch(limits BatchLimits) (n int) {
	entries := b.Entries()
	if len(entries) > 0 && entries[0].Kind == Publish {
		return planPublishes(entries, limits)
	}
	t := batchTally{perStall: limits.membersPerStall()}
	var skipped slotFilter
	var anySkipped, stalled bool
	for i := range min(len(entries), 2*limits.Members) {
		e := &entries[i]
		if e.Kind == Publish {
			skipped.add(e.Slots[0])
			anySkipped, stalled = true, stalled || e.stalls
			continue
		}
		followsPublish := anySkipped && !e.mayOvertakePublishes(&skipped)
		if !e.Batchable || followsPublish || !Before(e.Pos, limits.End) {
			break
		}
		t.add(e.Slots, e.Locks, stalled || e.stalls)
		if stalled = false; t.pays(limits) {
			n = i + 1
		}
		if t.members == limits.Members || t.hopeless(limits) {
			break
		}
	}
	return n
}

// mayOvertakePublishes reports whether e may run before earlier publishes, whose channels have those slots.
func (e *Entry[T]) mayOvertakePublishes(channels *slotFilter) bool {
	return e.Kind != Strict && !e.MayPublish && !slices.ContainsFunc(e.Slots, channels.mayHave)
}

// slotFilter is a set of slots that is exact below 16,384.
type slotFilter [256]uint64

func (f *slotFilter) add(slot uint16) { f[uint8(slot/64)] |= 1 << (slot % 64) }

func (f *slotFilter) mayHave(slot uint16) bool { return f[uint8(slot/64)]&(1<<(slot%64)) != 0 }

// planPublishes is PlanBatch for entries that begin with a publish.
func planPublishes[T any](entries []Entry[T], limits BatchLimits) (n int) {
	t := batchTally{perStall: limits.membersPerStall()}
	for i := range min(len(entries), limits.Members) {
		e := &entries[i]
		if e.Kind != Publish || !e.Batchable || !Before(e.Pos, limits.End) {
			break
		}
		if t.add([]uint16{e.Channel}, false, e.Channel != t.slot); t.pays(limits) {
			n = i + 1
		}
		if t.hopeless(limits) {
			break
		}
	}
	return n
}

// batchTally sums up the candidates for a batch.
type batchTally struct {
	perStall int // members that one stall justifies

	members, txns int
	stalls        int
	crossStalls   int    // those that batches of one slot would not save
	slot          uint16 // of the previous member
	spread        bool   // the members have several slots
}

func (t *batchTally) add(slots []uint16, locks, stalls bool) {
	if t.members++; t.members == 1 {
		t.slot, stalls = slots[0], false
	}
	crosses := slices.ContainsFunc(slots, func(slot uint16) bool { return slot != t.slot })
	t.slot, t.spread = slots[0], t.spread || crosses
	if locks {
		t.txns++
	}
	if stalls {
		t.stalls++
	}
	if stalls && crosses {
		t.crossStalls++
	}
}

func (t *batchTally) pays(limits BatchLimits) bool {
	addsFewLocks := !t.spread || t.members <= 2*t.txns
	worthLocks := limits.MinStalls > 0 && t.crossStalls >= limits.MinStalls
	return t.members <= t.stalls*t.perStall && (addsFewLocks || worthLocks)
}

// hopeless ends a search that is unlikely to succeed, because it is repeated for each entry that leaves singly.
func (t *batchTally) hopeless(limits BatchLimits) bool {
	needsLocks := t.spread && t.members > 2*(t.txns+1)
	return t.members >= (t.stalls+1)*t.perStall || needsLocks && limits.MinStalls == 0
}

// PopMembers removes the first n members of a planned batch, and appends them to dst.
func (b *Backlog[T]) PopMembers(dst []Entry[T], n int) []Entry[T] {
	entries, kept := b.Entries(), 0
	skipsPublishes := n > 0 && entries[0].Kind != Publish
	for i := 0; i < n+kept; i++ { //nolint:intrange // kept grows meanwhile
		if e := &entries[i]; e.Kind == Publish && skipsPublishes {
			entries[kept] = *e
			kept++
		} else {
			b.uncount(e)
			dst = append(dst, *e)
		}
	}
	copy(entries[n:], entries[:kept])
	clear(entries[:n])
	b.front += n
	return dst
}
