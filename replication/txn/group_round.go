package txn

import (
	"slices"

	"github.com/ringcache/ringcache/internal/slots"
)

// The rounds of a group.
//
// Members start in order, each once the earlier ones with a common slot have issued their final steps. A script may use
// any slot, so it has one in common with every member. A participant runs a round's parts in the order of the members.
//
// No later member waits for the result of a final step. So final steps for other nodes are buffered while the
// unfinished members need only the coordinator's node. Any number of scripts that read here and write elsewhere thus
// share one round trip.

// No member starts after this many round trips, rounds of any kind, or bytes of commands and results.
const groupStartTrips, groupStartRounds, groupStartBytes = 16, 1024, 256 << 10

// groupAttempt is the state of a group's current attempt.
type groupAttempt struct {
	time          int64 // Unix milliseconds; 0 without a clock
	next          int   // index of the first member that has not started
	anyStarted    bool  // a work has started
	trips, rounds int
	bytes         int    // size of the commands and results
	parts         []part // of the current round, in the order of their members
	buffered      []part // final parts for other nodes
	bufferedSlots *slots.Set
	rollback      bool // the attempt must not commit
	culprit       int  // the first member that has caused the rollback
	finished      bool
	commits       bool   // some request has run
	list          []byte // the reply list
}

// memberAttempt is the state of a member in the current attempt.
type memberAttempt struct {
	begun    bool
	final    bool  // it issues no further steps
	followed bool  // the next member has predicted its writes
	pending  int32 // parts without a result
	writes   int32 // parts that may have changed data, or will
	results  [][]byte
	inline   [1][]byte // backs results
	reply    []byte
	used     []uint16 // the slots of a script's steps
}

// part is a member's step. The parts of a round with the same primary form one step of the group.
type part struct {
	*Step
	member, result int32 // indexes in Group.members, and in the member's results
	step           int32 // index of the group's step in its round
	legacy         bool  // that step has legacyGroupPrefix
}

// running describes the members that may issue more steps after the current round.
type running struct {
	any, script bool
	slots       slots.Set
}

func (r *running) add(m *member) {
	if m.final || m.dropped {
		return
	}
	r.any, r.script = true, r.script || m.script
	for _, slot := range m.work.Slots() {
		r.slots.Add(slot)
	}
}

// Next implements Work.
func (g *Group) Next(results [][]byte) []Step {
	if g.finished {
		return nil
	}
	var inline [64]int
	var others running
	for _, i := range g.distribute(results, inline[:0]) {
		g.advance(i)
		others.add(&g.members[i])
	}
	if g.startMembers(&others); !g.rollback {
		if g.selectParts(); len(g.parts) > 0 {
			return g.mergeParts()
		}
		g.collectReplies()
	}
	if g.rollback && g.prepareRerun() {
		return Restart
	}
	g.finished = true
	return nil
}

// startMembers starts members until one has to wait.
func (g *Group) startMembers(others *running) {
	var previous *member // the previous work, if it has started in this round
	for ; g.next < g.limit && !g.rollback; g.next++ {
		m := &g.members[g.next]
		switch {
		case m.dropped:
			continue
		case others.script, m.script && others.any, g.anyStarted && g.overBudget():
			return
		case m.work == nil:
			r := &g.requests[m.request]
			g.issue(g.next, []Step{{Slots: []uint16{r.slot}, Reads: !r.isBatch(), Final: true}})
			continue
		}
		g.begin(m)
		if others.any && slices.ContainsFunc(m.work.Slots(), others.slots.Has) && !m.follow(previous) {
			return
		}
		g.advance(g.next)
		others.add(m)
		g.anyStarted, previous = true, m
	}
}

func (g *Group) overBudget() bool {
	if g.trips >= groupStartTrips || g.rounds >= groupStartRounds || g.bytes > groupStartBytes {
		return true
	}
	return g.stop != nil && g.stop()
}

func (g *Group) begin(m *member) {
	if m.begun {
		return
	}
	if w, ok := m.work.(Sharer); ok {
		w.BeginShared()
	} else {
		m.work.Begin()
	}
	if m.begun = true; g.time != 0 {
		SetTime(m.work, g.time)
	}
}

// follow reports whether m can run behind the previous member, which may be nil.
func (m *member) follow(previous *member) bool {
	f, ok := m.work.(Follower)
	if !ok || previous == nil || previous.dropped {
		return false
	}
	previous.followed = slices.Equal(m.work.Slots(), previous.work.Slots()) && f.Follow(previous.work)
	return previous.followed
}

// advance gives member i its results, and takes its next steps or its reply.
func (g *Group) advance(i int) {
	m := &g.members[i]
	if m.dropped || m.work == nil {
		return
	}
	switch steps := m.work.Next(m.results); {
	case len(steps) == 0:
		reply, undo := m.work.Reply()
		if m.final, m.reply = true, reply; undo {
			g.evict(i)
		}
	case isRestart(steps) && !m.restarted:
		m.restarted = true
		g.requireRollback(i)
	case len(steps[0].Slots) == 0, m.final, !m.script && !declares(m.work, steps):
		g.evict(i)
	default:
		g.issue(i, steps)
	}
}

// declares reports whether the steps use only slots that the work has declared.
func declares(w Work, steps []Step) bool {
	if len(steps) == 1 && slices.Equal(steps[0].Slots, w.Slots()) {
		return true
	}
	var declared slots.Set
	for _, slot := range w.Slots() {
		declared.Add(slot)
	}
	for i := range steps {
		if slices.ContainsFunc(steps[i].Slots, func(slot uint16) bool { return !declared.Has(slot) }) {
			return false
		}
	}
	return true
}

// issue adds steps of member i to the round.
func (g *Group) issue(i int, steps []Step) {
	m := &g.members[i]
	m.final, m.pending = true, int32(len(steps))
	if m.results == nil && len(steps) == 1 {
		m.results = m.inline[:]
	} else {
		m.results = make([][]byte, len(steps))
	}
	for k := range steps {
		p := part{Step: &steps[k], member: int32(i), result: int32(k)}
		g.parts, g.bytes, m.final = append(g.parts, p), g.bytes+len(p.Command), m.final && p.Final
		if p.writes() {
			m.writes++
		}
		if m.script {
			m.used = append(m.used, p.Slots...)
		}
	}
}

// writes reports whether the part may change data. A batch's lookup does not, although it needs a prepare record.
func (p part) writes() bool { return !p.Reads && len(p.Command) > 0 }

func (g *Group) isLocal(p part) bool { return g.primary(p.Slots[0]) == g.primary(g.slots[0]) }

func (g *Group) isDropped(p part) bool { return g.members[p.member].dropped }

// selectParts either buffers the round's parts for other nodes, or adds those that are buffered.
func (g *Group) selectParts() {
	g.parts = slices.DeleteFunc(g.parts, g.isDropped)
	if g.rounds++; g.proceedsLocally() {
		g.parts = slices.DeleteFunc(g.parts, g.buffer)
		return
	}
	if g.trips++; len(g.buffered) > 0 {
		g.parts = append(slices.DeleteFunc(g.buffered, g.isDropped), g.parts...)
		g.buffered, g.bufferedSlots = nil, nil
		slices.SortStableFunc(g.parts, func(a, b part) int { return int(a.member - b.member) })
	}
}

// proceedsLocally reports whether some members are unfinished, and none of them waits for another node.
func (g *Group) proceedsLocally() (unfinished bool) {
	for _, p := range g.parts {
		if !g.members[p.member].final {
			if !g.isLocal(p) {
				return false
			}
			unfinished = true
		}
	}
	// A slot that was not locked yet may have moved to this node since a part for it was buffered.
	overtakes := func(p part) bool { return g.isLocal(p) && slices.ContainsFunc(p.Slots, g.bufferedSlots.Has) }
	return unfinished && !slices.ContainsFunc(g.parts, overtakes)
}

// buffer keeps a part for a later round if it is for another node, and reports whether it did.
func (g *Group) buffer(p part) bool {
	if g.isLocal(p) {
		return false
	}
	if g.buffered = append(g.buffered, p); g.bufferedSlots == nil {
		g.bufferedSlots = new(slots.Set)
	}
	for _, slot := range p.Slots {
		g.bufferedSlots.Add(slot)
	}
	return true
}

// mergeParts returns the steps of the round, one per primary.
func (g *Group) mergeParts() []Step {
	type size struct{ slots, bytes int }
	primaries, sizes, self := make([]int, 0, 8), make([]size, 0, 8), g.primary(g.slots[0])
	for i := range g.parts {
		p := &g.parts[i]
		primary := g.primary(p.Slots[0])
		at := slices.Index(primaries, primary)
		if at < 0 {
			at, primaries, sizes = len(primaries), append(primaries, primary), append(sizes, size{})
		}
		p.step, p.legacy = int32(at), !g.batches && primary != self
		sizes[at].slots += len(p.Slots)
		sizes[at].bytes += partOverhead + 2*len(p.Slots) + len(p.Command)
	}
	steps := make([]Step, len(sizes))
	for at, size := range sizes {
		steps[at] = Step{Slots: make([]uint16, 0, size.slots), Command: make([]byte, 0, size.bytes), Reads: true}
	}
	for _, p := range g.parts {
		s, r, index := &steps[p.step], &g.requests[g.members[p.member].request], -1
		if r.isBatch() {
			index = int(p.member) - r.first
		}
		s.Slots, s.Command, s.Reads = append(s.Slots, p.Slots...), appendPart(s.Command, r.id, index, p), s.Reads && p.Reads
	}
	for i := range steps {
		slices.Sort(steps[i].Slots)
		steps[i].Slots = slices.Compact(steps[i].Slots)
	}
	return steps
}

// distribute splits the results of a round among its parts. It appends to ready the members that have all of theirs.
func (g *Group) distribute(results [][]byte, ready []int) []int {
	decoders := make([]decoder, 0, 8)
	for _, result := range results {
		d := decoder{p: result}
		if outcome := d.byte(); outcome != groupRan {
			if outcome == groupCrashed {
				g.crashed = d.request()
			}
			d.fail("refused")
		}
		decoders, g.bytes = append(decoders, d), g.bytes+len(result)
	}
	var failures []partFailure
	for _, p := range g.parts {
		m := &g.members[p.member]
		status, result := decoders[p.step].partResult(p.legacy)
		if status != partRan {
			failures = append(failures, partFailure{int(p.member), status})
		}
		if p.writes() && status.changedNothing() {
			m.writes--
		}
		if m.results[p.result], m.pending = result, m.pending-1; m.pending == 0 {
			ready = append(ready, int(p.member))
		}
	}
	g.parts = slices.Grow(g.parts[:0], g.limit-min(g.next, g.limit))
	g.handleFailures(failures) // only now is it known which members have written
	return ready
}
