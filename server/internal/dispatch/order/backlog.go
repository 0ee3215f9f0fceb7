package order

import "slices"

// Backlog is a FIFO of the requests of a client that must wait, so that independent ones can overtake them.
//
// Requests that did not wait are in a separate Pipeline, called direct below. It also gets later requests, so an
// entry's dependency on it is fixed when the entry is added. Those in Sent always precede the first entry, which is
// checked against the paths that they really took.
type Backlog[T any] struct {
	// Sent has the requests that have left the backlog singly. The caller adds them.
	Sent Pipeline

	entries []Entry[T]
	front   int // index of the first entry

	byKind   [kinds]int
	bySlot   map[uint16]int32 // of the indexed entries, which precede the others
	barriers int

	wave Pipeline // the entries since the last predicted stall
}

// Entry is a request in a Backlog. Unlike in a Pipeline, its footprint lists the slots of all its parts.
type Entry[T any] struct {
	Footprint
	Traits
	Request T
	Pos     uint32 // of its reply
	Barrier bool   // no request may overtake it

	stalls  bool
	indexed bool   // it counts in Backlog.bySlot
	after   uint32 // the direct requests before this position must be answered first
}

// Entries returns the waiting requests, oldest first. The slice is valid until the backlog changes.
func (b *Backlog[T]) Entries() []Entry[T] { return b.entries[b.front:] }

// Len returns the number of entries.
func (b *Backlog[T]) Len() int { return len(b.entries) - b.front }

// Cap returns the number of entries for which the backlog has memory.
func (b *Backlog[T]) Cap() int { return cap(b.entries) }

// Delays reports whether a new request must wait for an entry, or for a request in Sent.
//
// The conflict table lets a request follow another on the path to their slot. An entry is not on that path yet, so any
// shared slot is a conflict.
func (b *Backlog[T]) Delays(f Footprint, epoch uint64) bool {
	if b.sentDelays(f, epoch) {
		return true
	}
	if b.Len() == 0 {
		return false
	}
	if b.barriers > 0 || len(f.Slots) == 0 {
		return true
	}
	for set := table[f.Kind].always | table[f.Kind].unlessBehind; set != 0; set &= set - 1 {
		if b.byKind[set.first()] > 0 {
			return true
		}
	}
	b.indexSlots()
	return slices.ContainsFunc(f.Slots, func(slot uint16) bool { return b.bySlot[slot] > 0 })
}

// indexSlots adds the new entries to bySlot. That is done on demand, because in most pipelines nothing may overtake.
func (b *Backlog[T]) indexSlots() {
	if b.bySlot == nil {
		b.bySlot = map[uint16]int32{}
	}
	for i := len(b.entries) - 1; i >= b.front && !b.entries[i].indexed; i-- {
		b.entries[i].indexed = true
		for _, slot := range b.entries[i].Slots {
			b.bySlot[slot]++
		}
	}
}

func (b *Backlog[T]) sentDelays(f Footprint, epoch uint64) bool {
	return !b.Sent.Empty() && b.Sent.Delays(f, epoch)
}

// Add appends the client's newest request, and retains its slots.
func (b *Backlog[T]) Add(e Entry[T], direct *Pipeline) {
	e.after, e.Barrier = direct.conflictsEnd(e.Footprint), e.Barrier || len(e.Slots) == 0
	e.stalls = b.predictStall(&e)
	if b.front > b.Len() {
		b.entries, b.front = slices.Delete(b.entries, 0, b.front), 0
	}
	b.entries = append(b.entries, e)
	if b.byKind[e.Kind]++; e.Barrier {
		b.barriers++
	}
}

// uncount removes an entry from the counts.
func (b *Backlog[T]) uncount(e *Entry[T]) {
	if b.byKind[e.Kind]--; e.Barrier {
		b.barriers--
	}
	if !e.indexed {
		return
	}
	for _, slot := range e.Slots {
		if n := b.bySlot[slot] - 1; n > 0 {
			b.bySlot[slot] = n
		} else {
			delete(b.bySlot, slot)
		}
	}
}

// Ready reports whether the first entry may be routed by the map of that epoch. f is its footprint under that map.
func (b *Backlog[T]) Ready(f Footprint, direct *Pipeline, epoch uint64) bool {
	e := &b.entries[b.front]
	after := e.after
	if epoch != direct.Epoch {
		after = e.Pos
	}
	return direct.AnsweredBefore(after) && !b.sentDelays(f, epoch)
}

// Pop removes the first entry.
func (b *Backlog[T]) Pop() {
	b.uncount(&b.entries[b.front])
	b.entries[b.front] = Entry[T]{}
	b.front++
}
