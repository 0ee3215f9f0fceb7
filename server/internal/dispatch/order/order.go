// Package order decides which requests of one client may be in flight together. It is pure.
//
// Requests for one slot normally take one path, which is FIFO, so a session sends them without waiting. A request must
// wait only if it could overtake an earlier one that it has to follow. [Conflict] decides that from their footprints.
// A [Pipeline] has the requests in flight, and a [Backlog] those that wait.
package order

import "slices"

// Kind says which path a request takes, and what it must follow.
type Kind uint8

// The kinds. The zero value is the most restrictive.
const (
	Alone      Kind = iota // overlaps with nothing: cluster-wide and slow commands, WAIT, MONITOR, UNSUBSCRIBE
	Local                  // has run on the client's node by the time the next command is read
	Read                   // goes directly to the primaries of its slots
	Write                  // like Read, but may change keys
	Push                   // a Write that may announce earlier writes to another client
	ZAdd                   // a Push that may overtake another ZAdd, which spares bulk loads a round trip per key
	XAdd                   // like ZAdd, for streams
	Txn                    // a distributed transaction, which reaches its slots through a coordinator
	Undeclared             // may use keys that it does not name: a script, or SORT with a pattern
	Publish                // goes to the primary of its channel's slot
	Subscribe              // goes to all nodes
	Fetch                  // a read that may get its values on a worker, after later commands have arrived
	Watch                  // a Read whose reply later commands need
	Strict                 // replaces Read, Write, Push, ZAdd, XAdd and Fetch with strict-order: it overtakes nothing
	kinds
)

// Footprint is what ordering needs to know of a request.
type Footprint struct {
	Kind Kind
	// Slots is empty if the request may use any slot, or if its parts take effect separately.
	Slots []uint16
}

// kindSet has one bit for each Kind.
type kindSet uint16

func (s kindSet) has(k Kind) bool { return s&(1<<k) != 0 }

const (
	all     kindSet = 1<<kinds - 1
	writes  kindSet = 1<<Write | 1<<Push | 1<<ZAdd | 1<<XAdd
	barrier kindSet = 1<<Alone | 1<<Undeclared | 1<<Subscribe | 1<<Fetch | 1<<Watch | 1<<Strict
)

// table lists, for each kind of request, the kinds of earlier requests that it waits for.
var table = [kinds]struct {
	always       kindSet
	ifShared     kindSet // if the two may share a slot
	unlessBehind kindSet // unless it queues behind the earlier one anyway, on the path to that one's first slot
}{
	Alone:      {always: all},
	Local:      {always: barrier},
	Read:       {always: barrier, ifShared: 1 << Txn},
	Write:      {always: barrier, ifShared: 1 << Txn},
	Push:       {always: barrier | 1<<Txn, unlessBehind: writes},
	ZAdd:       {always: barrier | 1<<Txn, unlessBehind: writes &^ (1 << ZAdd)},
	XAdd:       {always: barrier | 1<<Txn, unlessBehind: writes &^ (1 << XAdd)},
	Txn:        {always: all &^ (1<<Local | 1<<Txn), ifShared: 1 << Txn},
	Undeclared: {always: all &^ (1 << Local)},
	Publish:    {always: all &^ (1 << Publish), unlessBehind: 1 << Publish},
	Subscribe:  {always: all &^ (1 << Subscribe)},
	Fetch:      {always: all &^ (1<<Local | 1<<Fetch)},
	Watch:      {always: barrier &^ (1 << Watch), ifShared: 1 << Txn},
	Strict:     {always: all &^ (1<<Local | 1<<Strict), unlessBehind: 1 << Strict},
}

// Conflict reports whether later must wait until earlier, a request of the same client, is answered.
func Conflict(earlier, later Footprint) bool {
	switch rule := &table[later.Kind]; {
	case rule.ifShared.has(earlier.Kind):
		return mayShare(earlier.Slots, later.Slots)
	case rule.unlessBehind.has(earlier.Kind):
		return len(earlier.Slots) == 0 || !later.queuesOn(earlier.Slots[0])
	default:
		return rule.always.has(earlier.Kind)
	}
}

// queuesOn reports whether a request runs after those that are on the path to slot. A Strict one must have no other
// slot, because a command such as BLPOP visits its keys separately.
func (f Footprint) queuesOn(slot uint16) bool {
	if f.Kind == Strict && slices.ContainsFunc(f.Slots, func(other uint16) bool { return other != slot }) {
		return false
	}
	return slices.Contains(f.Slots, slot)
}

// maxCompared limits the slots of a footprint that are compared pairwise. A larger one overlaps with everything.
const maxCompared = 64

func mayShare(a, b []uint16) bool {
	return min(len(a), len(b)) == 0 || max(len(a), len(b)) > maxCompared ||
		slices.ContainsFunc(a, func(slot uint16) bool { return slices.Contains(b, slot) })
}
