package txn

import (
	"slices"

	"github.com/ringcache/ringcache/internal/writeid"
)

// Group is a [Work] that runs several requests as one transaction, with the same results as if they ran in sequence.
// They share the locks, the prepare records, and one message per participant and round. A group with steps on other
// nodes needs Options.OneRound.
//
// A request is one work, or a batch of works of which any prefix may commit. These works are the group's members. A
// member is evicted if it requests a rollback, returns [Later], has run before, or gets long results. The others then
// commit without it. A request that has neither run nor been evicted may join another group.
type Group struct {
	primary  func(slot uint16) int
	stop     func() bool // see StopWhen; may be nil
	batches  bool        // see EnableBatches
	slots    []uint16    // of the members that may still run; the first one never changes
	requests []groupRequest
	members  []member
	limit    int        // members from this index on do not start
	reruns   int        // rollbacks that members have caused
	crashed  writeid.ID // the request that has made a participant call StateMachine.Fail

	groupAttempt

	inline struct { // avoids allocations for a group of one
		slots    [4]uint16
		requests [1]groupRequest
		members  [1]member
		parts    [1]part
	}
}

// groupRequest is what one call of Add or AddBatch has added.
type groupRequest struct {
	id         writeid.ID
	slot       uint16                        // where a retry looks for the reply
	join       func(replies [][]byte) []byte // nil unless the request is a batch
	first, end int                           // its works in Group.members; a cut lowers end
	evicted    bool
	empty      bool // the batch's first work was evicted, so it is answered with an empty prefix
	ran        bool
	reply      []byte
}

func (r *groupRequest) isBatch() bool { return r.join != nil }

// member is a work of a request, or else the lookup that precedes the works.
//
// A participant looks for a request's recorded reply in the slots of each of its steps. A batch or script may have no
// step in the slot that holds the record, so it begins with a lookup: an empty step in that slot.
type member struct {
	work      Work // nil for a lookup
	request   int  // index in Group.requests
	script    bool // the work may use undeclared slots
	dropped   bool // the member has left the group
	restarted bool // the work has returned Restart

	memberAttempt
}

// Follower is a [Work] that can predict the writes of the previous member of a [Group].
type Follower interface {
	// Follow is called after Begin, when previous has just issued its first steps. If it returns true, the work starts
	// at once, and its steps run behind those of previous in each round.
	Follow(previous Work) bool
}

// Sharer is a [Work] that runs differently as a member of a [Group], which calls BeginShared instead of Begin.
type Sharer interface{ BeginShared() }

// MaxGroupSlots is the number of slots that a [Group] should not exceed. Beyond it, a retry locks them more slowly.
const MaxGroupSlots = 2048

// NewGroup returns an empty group. primary identifies the primary of a slot.
func NewGroup(primary func(slot uint16) int) *Group {
	g := &Group{primary: primary}
	g.slots, g.requests, g.members = g.inline.slots[:0], g.inline.requests[:0], g.inline.members[:0]
	g.parts = g.inline.parts[:0]
	return g
}

// Grow allocates memory for that many more requests, with that many works in all.
func (g *Group) Grow(requests, works int) {
	g.requests, g.slots = slices.Grow(g.requests, requests), slices.Grow(g.slots, 2*works)
	if works > requests {
		works += requests // the lookups of batches
	}
	g.members = slices.Grow(g.members, works)
}

// EnableBatches says that all nodes report the status of each member's step. Otherwise a refusal by another node
// evicts all members with a step there.
func (g *Group) EnableBatches() { g.batches = true }

// StopWhen sets a budget: once stop returns true, no further member starts. The first one always does.
func (g *Group) StopWhen(stop func() bool) { g.stop = stop }

// Add appends a request. Only a [Scripted] work may use slots that it does not declare. The reply is recorded unless
// all steps are read-only, and a retry must look for it in the work's first slot.
func (g *Group) Add(request writeid.ID, work Work) {
	g.add(groupRequest{id: request, slot: work.Slots()[0]}, work)
}

// AddBatch appends a request whose works run in order, until the first that is evicted or exceeds a limit. join builds
// the reply from those of that prefix, which may be empty. The reply is always recorded in coordinatorSlot.
func (g *Group) AddBatch(request writeid.ID, coordinatorSlot uint16, works []Work, join func(replies [][]byte) []byte) {
	g.add(groupRequest{id: request, slot: coordinatorSlot, join: join, empty: len(works) == 0}, works...)
}

func (g *Group) add(r groupRequest, works ...Work) {
	if r.isBatch() || isScript(works[0]) {
		g.members, g.slots = append(g.members, member{request: len(g.requests)}), append(g.slots, r.slot)
	}
	r.first, r.end = len(g.members), len(g.members)+len(works)
	for _, w := range works {
		g.members = append(g.members, member{work: w, request: len(g.requests), script: isScript(w)})
		g.slots = append(g.slots, w.Slots()...)
	}
	g.requests, g.limit = append(g.requests, r), r.end
}

func isScript(w Work) bool {
	s, ok := w.(Scripted)
	if ok {
		_, ok = s.Script()
	}
	return ok
}

// Failed reports whether the finished group has evicted a request.
func (g *Group) Failed() bool {
	return slices.ContainsFunc(g.requests, func(r groupRequest) bool { return r.evicted })
}

// Evicted reports whether request i of a finished group needs its own transaction. An evicted batch may have run
// before, so that transaction must only find its reply, or record an empty one.
func (g *Group) Evicted(i int) bool { return g.requests[i].evicted }

// Crashed reports whether request i has crashed a participant.
func (g *Group) Crashed(i int) bool { return g.requests[i].id == g.crashed }

// ReplyOf returns the reply to request i of a finished group, and whether the request has run.
func (g *Group) ReplyOf(i int) (reply []byte, ran bool) {
	return g.requests[i].reply, g.requests[i].ran
}

// prefix returns the works of a request that the current attempt has started, and not dropped.
func (g *Group) prefix(r *groupRequest) []member {
	return g.members[r.first:max(r.first, min(r.end, g.next))]
}

// Slots implements Work.
func (g *Group) Slots() []uint16 { return g.slots }

// Begin implements Work. A member's work begins only when it is about to start.
func (g *Group) Begin() {
	g.groupAttempt = groupAttempt{parts: g.parts[:0]}
	for i := range g.members {
		g.members[i].memberAttempt = memberAttempt{}
	}
	for i := range g.requests {
		g.requests[i].ran, g.requests[i].reply = false, nil
	}
}

// SetTime implements Timed.
func (g *Group) SetTime(unixMillis int64) { g.time = unixMillis }

// Reply implements Work. It returns a reply list.
func (g *Group) Reply() (list []byte, undo bool) { return g.list, !g.commits }
