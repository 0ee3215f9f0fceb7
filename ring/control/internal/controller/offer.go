package controller

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/ringcache/ringcache/ring"
)

const (
	// MaxOfferIncarnations limits Offer.Incarnations. A journal with more should drop the oldest.
	MaxOfferIncarnations = 1024
	// maxJournalProblem limits JournalStatus.Problem, in bytes. A longer text is clipped.
	maxJournalProblem = 300
	// maxJournalState limits a JournalState, in bytes. A state of a later version counts as a working journal.
	maxJournalState = 32
)

// Restoring reports whether a node in this state holds the journal of an earlier process, and awaits the leader's
// decision on it.
func (s JournalState) Restoring() bool { return s == JournalLoading || s == JournalLoaded }

// ClipJournalStatus returns s within the limits of a view.
func ClipJournalStatus(s JournalStatus) JournalStatus {
	s.Percent = min(max(s.Percent, 0), 100)
	if len(s.Problem) > maxJournalProblem {
		s.Problem = strings.ToValidUTF8(s.Problem[:maxJournalProblem], "")
	}
	return s
}

func (r *JournalReport) validate() error {
	switch {
	case len(r.State) > maxJournalState:
		return fmt.Errorf("%w: journal state of %d bytes", errReport, len(r.State))
	case r.Offer == nil:
		return nil
	case len(r.Offer.Incarnations) > MaxOfferIncarnations:
		return fmt.Errorf("%w: an offer with %d incarnations", errReport, len(r.Offer.Incarnations))
	}
	slots := offerReader{rest: r.Offer.Slots}
	if slots.at(ring.Slots - 1); slots.malformed || len(slots.rest) > 0 {
		return fmt.Errorf("%w: an offer must describe exactly %d slots", errReport, ring.Slots)
	}
	return nil
}

// offerReader decodes Offer.Slots without allocating.
type offerReader struct {
	rest      []byte
	next      int       // the slot at which rest begins
	last      SlotOffer // slot next-1
	malformed bool      // all further slots read as not whole
}

// at returns a slot's offer. Slots must be read in ascending order; the last one may be read again.
func (r *offerReader) at(slot int) SlotOffer {
	for ; r.next <= slot; r.next++ {
		r.last = SlotOffer{}
		if term := r.uvarint(); term > 0 {
			if seq := r.uvarint(); !r.malformed {
				r.last = SlotOffer{Whole: true, Term: term - 1, Seq: seq}
			}
		}
	}
	return r.last
}

func (r *offerReader) uvarint() uint64 {
	v, n := binary.Uvarint(r.rest)
	if n <= 0 {
		r.rest, r.malformed = nil, true
		return 0
	}
	r.rest = r.rest[n:]
	return v
}
