package replication

import "time"

// retries applies exponential backoff to the full syncs of slots that the replica has refused, since it may be unable
// to store them. The first retry is immediate, because most refusals are due to a map change.
type retries struct {
	bySlot map[uint16]*retry // recently refused slots
}

type retry struct {
	refused    int           // consecutive refusals
	until      time.Duration // earliest start of the next sync
	backingOff bool          // the slot is still backing off
}

// The delay doubles from minRetryDelay to maxRetryDelay. It resets after more than maxRetryDelay without a refusal.
const (
	minRetryDelay = 200 * time.Millisecond
	maxRetryDelay = 30 * time.Second
)

func (r *retries) recordRefusal(slot uint16, now time.Duration) {
	if r.bySlot == nil {
		r.bySlot = map[uint16]*retry{}
	}
	t := r.bySlot[slot]
	if t == nil {
		t = &retry{until: now}
		r.bySlot[slot] = t
	} else {
		t.until = now + min(minRetryDelay<<min(t.refused-1, 20), maxRetryDelay)
	}
	t.refused++
	t.backingOff = t.until > now
}

func (r *retries) backingOff(slot uint16) bool {
	if len(r.bySlot) == 0 {
		return false
	}
	t := r.bySlot[slot]
	return t != nil && t.backingOff
}

// forget resets the backoff when a slot changes its term or leaves the stream, which may explain the refusals.
func (r *retries) forget(slot uint16) { delete(r.bySlot, slot) }

// tick returns the slots whose delay has ended, and drops old entries.
func (r *retries) tick(now time.Duration) (due []uint16) {
	for slot, t := range r.bySlot {
		switch {
		case t.backingOff && now >= t.until:
			t.backingOff = false
			due = append(due, slot)
		case !t.backingOff && now-t.until > maxRetryDelay+min(minRetryDelay<<min(t.refused, 20), maxRetryDelay):
			delete(r.bySlot, slot)
		}
	}
	return due
}

// retryRefused makes the slots whose delay has ended eligible for a full sync.
func (s *Sender) retryRefused() {
	for _, slot := range s.mu.retries.tick(s.mu.now) {
		if c := s.slots.at(slot); c != nil {
			s.changed(slot, c)
		}
	}
}
