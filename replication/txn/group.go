package txn

import (
	"slices"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/writeid"
)

// Group is a [Work] that runs several requests as one transaction, with the same results as if they ran in sequence.
// They share the locks, the prepare records, and one message per participant and round. It needs Options.OneRound.
//
// A member starts once the earlier members with a common slot have issued their final steps. The whole group is rolled
// back if a member requests a rollback, returns [Later], has run before, or gets long results.
type Group struct {
	primary func(slot uint16) int
	slots   []uint16
	members []member

	groupAttempt
}

type groupAttempt struct {
	rounds  int
	bytes   int         // size of the commands and results
	parts   [][]*[]byte // by step of the current round: where the results of its parts go
	failed  bool
	crashed writeid.ID // the member that has made a participant call StateMachine.Fail
}

type member struct {
	id      writeid.ID
	work    Work
	state   memberState
	results [][]byte
	reply   []byte
}

type memberState uint8

const (
	memberWaits memberState = iota
	memberRuns
	memberEnds // its final steps are in flight
	memberDone
)

// Follower is a [Work] that can predict the writes of the previous member of a [Group].
type Follower interface {
	// Follow is called after Begin, when previous has just issued its first steps. If it returns true, the work starts
	// at once, and its steps run behind those of previous in each round.
	Follow(previous Work) bool
}

const (
	// No member starts after this many rounds, or bytes of commands and results.
	groupStartRounds, groupStartBytes = 16, 256 << 10
	// maxGroupResult limits the result of a step, and the reply list, in bytes. It is below replication.MaxReply.
	maxGroupResult = 768 << 10
)

// NewGroup returns an empty group. primary identifies the primary of a slot.
func NewGroup(primary func(slot uint16) int) *Group { return &Group{primary: primary} }

// Add appends a request. Its work must use only the slots that it declares.
func (g *Group) Add(request writeid.ID, work Work) {
	g.members, g.slots = append(g.members, member{id: request, work: work}), append(g.slots, work.Slots()...)
}

// Failed reports whether the finished group was rolled back, so that its members need their own transactions.
func (g *Group) Failed() bool { return g.failed }

// Crashed reports whether member i has crashed a participant.
func (g *Group) Crashed(i int) bool { return g.members[i].id == g.crashed }

// ReplyOf returns the reply to member i of a finished group, and whether the member has run.
func (g *Group) ReplyOf(i int) (reply []byte, ran bool) {
	return g.members[i].reply, !g.failed && g.members[i].state == memberDone
}

// Slots implements Work.
func (g *Group) Slots() []uint16 { return g.slots }

// Begin implements Work.
func (g *Group) Begin() {
	g.groupAttempt = groupAttempt{}
	for i := range g.members {
		m := &g.members[i]
		m.state, m.results = memberWaits, nil
		m.work.Begin()
	}
}

// SetTime implements Timed.
func (g *Group) SetTime(unixMillis int64) {
	for i := range g.members {
		SetTime(g.members[i].work, unixMillis)
	}
}

// Next implements Work.
func (g *Group) Next(results [][]byte) (steps []Step) {
	for i, parts := range g.parts {
		g.distribute(results[i], parts)
	}
	g.parts = nil
	g.rounds++
	var busy slots.Set // slots on which earlier members may issue more steps
	var started Work   // the previous member, if it has started in this round
	for i := 0; i < len(g.members) && !g.failed; i++ {
		m := &g.members[i]
		if m.state != memberWaits {
			started = nil
		} else if g.mayStart(m.work, started, &busy) {
			m.state, started = memberRuns, m.work
		} else {
			break
		}
		if steps = g.advance(m, steps); m.state == memberRuns {
			for _, slot := range m.work.Slots() {
				busy.Add(slot)
			}
		}
	}
	if g.failed {
		g.parts = nil
		return nil
	}
	for i := range steps {
		slices.Sort(steps[i].Slots)
		steps[i].Slots = slices.Compact(steps[i].Slots)
	}
	return steps
}

func (g *Group) mayStart(w, previous Work, busy *slots.Set) bool {
	if g.rounds > groupStartRounds || g.bytes > groupStartBytes {
		return false
	}
	if !slices.ContainsFunc(w.Slots(), busy.Has) {
		return true
	}
	f, ok := w.(Follower)
	if !ok || previous == nil {
		return false
	}
	return slices.Equal(w.Slots(), previous.Slots()) && f.Follow(previous)
}

// advance merges a member's next steps into those of the round.
func (g *Group) advance(m *member, steps []Step) []Step {
	if m.state == memberDone {
		return steps
	}
	next := m.work.Next(m.results)
	switch {
	case len(next) == 0:
		m.state = memberDone
		m.reply, g.failed = m.work.Reply()
		return steps
	case len(next[0].Slots) == 0 || m.state == memberEnds:
		g.failed = true
		return steps
	case !slices.ContainsFunc(next, func(s Step) bool { return !s.Final }):
		m.state = memberEnds
	}
	m.results = make([][]byte, len(next))
	for i := range next {
		part, primary := &next[i], g.primary(next[i].Slots[0])
		at := slices.IndexFunc(steps, func(s Step) bool { return g.primary(s.Slots[0]) == primary })
		if at < 0 {
			at = len(steps)
			steps, g.parts = append(steps, Step{Command: []byte{groupPrefix}, Reads: true}), append(g.parts, nil)
		}
		s := &steps[at]
		s.Slots, s.Command, s.Reads = append(s.Slots, part.Slots...), appendPart(s.Command, m.id, part), s.Reads && part.Reads
		g.parts[at] = append(g.parts[at], &m.results[i])
		g.bytes += len(part.Command)
	}
	return steps
}

// distribute splits the result of a step into those of its parts.
func (g *Group) distribute(result []byte, parts []*[]byte) {
	g.bytes += len(result)
	d := decoder{p: result}
	switch d.byte() {
	case groupRan:
		for _, to := range parts {
			*to = d.bytes()
		}
		g.failed = g.failed || d.err != nil
	case groupCrashed:
		g.failed, g.crashed = true, d.request()
	default:
		g.failed = true
	}
}

// Reply implements Work. It returns a reply list.
func (g *Group) Reply() (list []byte, undo bool) {
	for i := range g.members {
		if reply, ran := g.ReplyOf(i); ran {
			list = AppendReply(list, g.members[i].id, g.members[i].work.Slots(), reply)
			g.failed = len(list) > maxGroupResult
		}
	}
	return list, g.failed
}
