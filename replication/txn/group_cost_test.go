package txn

import (
	"slices"
	"testing"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
)

// fixedWork issues fixed steps, and replies with its last result.
type fixedWork struct {
	slots  []uint16
	rounds [][]Step
	script bool
	next   int
	reply  []byte
}

func (w *fixedWork) Slots() []uint16             { return w.slots }
func (w *fixedWork) Begin()                      { w.next = 0 }
func (w *fixedWork) Reply() ([]byte, bool)       { return w.reply, false }
func (w *fixedWork) Script() (function, ok bool) { return false, w.script }

func (w *fixedWork) Next(results [][]byte) []Step {
	if len(results) > 0 {
		w.reply = results[0]
	}
	if w.next++; w.next > len(w.rounds) {
		return nil
	}
	return w.rounds[w.next-1]
}

// inSequence returns a work that runs a command of costStore in one slot after the other.
func inSequence(command string, slots ...uint16) *fixedWork {
	w := &fixedWork{slots: slots}
	for i := range slots {
		w.rounds = append(w.rounds, []Step{{Slots: slots[i : i+1], Command: []byte(command), Reads: command == "read", Final: i == len(slots)-1}})
	}
	return w
}

// costStore connects the nodes of newHalves, and counts their work.
type costStore struct {
	flushStore
	nodes [2]*StateMachine
	runs  int
	sent  map[MessageKind]int
}

const remoteSlot = ring.Slots / 2

func newCostStore() *costStore {
	s := new(costStore)
	s.nodes = newHalves(s)
	s.nodes[0].opt.OneRound = func() bool { return true }
	return s
}

func (*costStore) Flush() {}

func (s *costStore) Run(_ []uint16, command []byte) ([]byte, RunStatus) {
	switch s.runs++; string(command) {
	case "decline":
		return nil, Declined
	case "spoil":
		return nil, Spoiled
	case "long":
		return make([]byte, maxPartResult), Succeeded
	case "too long":
		return make([]byte, maxPartResult+1), Succeeded
	}
	return command, Succeeded
}

func halfOf(slot uint16) int { return int(slot / remoteSlot) }

func groupOf(works ...*fixedWork) *Group {
	g := NewGroup(halfOf)
	g.EnableBatches()
	g.Grow(len(works), len(works))
	for i, w := range works {
		g.Add(writeid.ID{Origin: 1, Number: uint64(i)}, w)
	}
	return g
}

var costID = writeid.ID{Origin: groupOrigin}

// deliver delivers all messages, and returns the round trips until the next reply.
func (s *costStore) deliver() (trips int) {
	s.sent = map[MessageKind]int{}
	for before, hops := s.replies, 1; len(s.net) > 0; hops++ {
		if s.replies == before {
			trips = hops / 2
		}
		list := s.net
		s.net = nil
		for i := range list {
			s.sent[list[i].Kind]++
			s.nodes[list[i].To[len(list[i].To)-1]-'1'].Receive(&list[i])
		}
	}
	return trips
}

// run returns the round trips of a group, and a letter for each request: ran, evicted or again.
func (s *costStore) run(g *Group) (trips int, outcomes string) {
	s.runs = 0
	s.nodes[0].Begin(costID, g)
	trips = s.deliver()
	for i := range g.requests {
		switch _, ran := g.ReplyOf(i); {
		case ran:
			outcomes += "r"
		case g.Evicted(i):
			outcomes += "e"
		default:
			outcomes += "a"
		}
	}
	return trips, outcomes
}

func TestGroupOutcomes(t *testing.T) {
	s := newCostStore()
	each := func(slots []uint16, commands ...string) (works []*fixedWork) {
		for _, command := range commands {
			works = append(works, inSequence(command, slots...))
		}
		return works
	}
	local, both := []uint16{0}, []uint16{0, remoteSlot}
	for _, c := range []struct {
		name   string
		works  []*fixedWork
		want   string
		reruns int
	}{
		{"nothing to roll back", each(local, "write", "decline", "write"), "rer", 0},
		{"failures of one round", each(local, "spoil", "write", "spoil", "spoil", "write"), "ereer", 1},
		{"failures of many rounds", each(both, "write", "spoil", "spoil", "write", "spoil", "spoil", "write"), "reereaa", maxFullReruns + 1},
		{"only failures", each(local, "spoil", "spoil"), "ee", 1},
		{"long results", each(local, "write", "long", "long", "write"), "rraa", 0},
		{"too long a result", each(local, "too long", "write"), "er", 1},
		{"long replies", []*fixedWork{inSequence("long", 0), inSequence("long", remoteSlot)}, "ra", 1},
	} {
		g := groupOf(c.works...)
		if _, got := s.run(g); got != c.want || g.reruns != c.reruns {
			t.Errorf("%s: got %s after %d reruns, want %s after %d", c.name, got, g.reruns, c.want, c.reruns)
		}
	}
	g := groupOf(each(local, "write", "write")...)
	g.StopWhen(func() bool { return true })
	if _, got := s.run(g); got != "ra" {
		t.Errorf("without a budget: got %s", got)
	}
	if _, got := s.run(groupOf(each(both, "read", "read")...)); got != "rr" || s.sent[MsgPrepare] > 0 {
		t.Errorf("read-only members: got %s with the messages %v", got, s.sent)
	}
	if s.run(groupOf(inSequence("write", 0), inSequence("spoil", remoteSlot))); s.sent[MsgPrepare] > 0 {
		t.Error("the slot of an evicted member has prepared")
	}
}

// followingWork follows any member with the same slots.
type followingWork struct{ *fixedWork }

func (followingWork) Follow(Work) bool { return true }

// A follower has predicted writes that never happen, so it must run again.
func TestFollowerOfEvictedMember(t *testing.T) {
	g := groupOf(inSequence("decline", 0, remoteSlot))
	g.Add(writeid.ID{Origin: 2}, followingWork{inSequence("write", 0, remoteSlot)})
	if _, got := newCostStore().run(g); got != "er" || g.reruns != 1 {
		t.Errorf("got %s after %d reruns", got, g.reruns)
	}
}

func TestScriptsShareRoundTrips(t *testing.T) {
	scripts := make([]*fixedWork, 100)
	for i := range scripts {
		scripts[i] = inSequence("write", 0, 0, remoteSlot+uint16(i))
		scripts[i].script = true
	}
	s := newCostStore()
	if trips, _ := s.run(groupOf(scripts...)); trips != 2 || s.runs != 3*len(scripts) {
		t.Errorf("%d round trips for %d steps", trips, s.runs)
	}
}

// A slot moves to the coordinator before it is locked, while a part for it is buffered.
func TestBufferedPartIsNotOvertaken(t *testing.T) {
	g := groupOf(inSequence("write", 0), inSequence("write", remoteSlot), inSequence("write", 0, remoteSlot, 0))
	g.Begin()
	g.Next(nil)
	g.primary = func(uint16) int { return 0 }
	if g.Next([][]byte{{groupRan, byte(partRan), 0, byte(partRan), 0}}); len(g.parts) != 2 || g.parts[0].member != 1 {
		t.Errorf("the round has the parts %+v", g.parts)
	}
}

// wideWorks returns works that write to n slots in all, half of them on each node.
func wideWorks(n int) (works []*fixedWork) {
	const each = 64
	for first := 0; first < n/2; first += each {
		steps := []Step{{Command: []byte("write"), Final: true}, {Command: []byte("write"), Final: true}}
		for slot := uint16(first); slot < uint16(first+each); slot++ {
			steps[0].Slots, steps[1].Slots = append(steps[0].Slots, slot), append(steps[1].Slots, remoteSlot+slot)
		}
		works = append(works, &fixedWork{slots: slices.Concat(steps[0].Slots, steps[1].Slots), rounds: [][]Step{steps}})
	}
	return works
}

func TestRetryLocksInOneRoundTrip(t *testing.T) {
	const want = 4 // run, lock, run again, prepare
	if trips, _ := newCostStore().run(groupOf(append(wideWorks(MaxGroupSlots), inSequence("spoil", 0))...)); trips != want {
		t.Errorf("%d round trips, want %d", trips, want)
	}
}

// Plain commands have the turn in all remote slots. The step is long, and must not be resent for each grant.
func TestStepIsResentOnceAfterQueuedLocks(t *testing.T) {
	const n = 64
	s := newCostStore()
	for i := range uint16(n) {
		s.nodes[1].slot(remoteSlot + i).commandsTurn = true
	}
	s.run(groupOf(wideWorks(2 * n)...))
	for i := range uint16(n) {
		s.nodes[1].EndTurn(remoteSlot + i)
	}
	if s.deliver(); s.sent[MsgRun] != 1 || s.replies != 1 {
		t.Errorf("%d replies after the messages %v", s.replies, s.sent)
	}
}

// Attempts that fail at the same slot are no progress, although each takes locks.
func TestProgress(t *testing.T) {
	s := newCostStore()
	sm := s.nodes[0]
	s.nodes[1].opt.Idle = nil // it serves no slot
	s.run(groupOf(inSequence("write", 0, remoteSlot)))
	before := sm.Progress(costID)
	for range 3 {
		sm.Tick(sm.now + sm.resendInterval())
		s.deliver()
	}
	if got := sm.Progress(costID); before == 0 || got != before {
		t.Errorf("the progress went from %d to %d", before, got)
	}
}

func BenchmarkGroup(b *testing.B) {
	local := func(n int) (works []*fixedWork) {
		for range n {
			slots := []uint16{0, 1}
			works = append(works, &fixedWork{slots: slots, rounds: [][]Step{{{Slots: slots, Command: []byte("write"), Final: true}}}})
		}
		return works
	}
	for _, c := range []struct {
		name  string
		works []*fixedWork
	}{{"local=1", local(1)}, {"local=50", local(50)}, {"slots=256", wideWorks(256)}, {"slots=2048", wideWorks(MaxGroupSlots)}} {
		b.Run(c.name, func(b *testing.B) {
			s := newCostStore()
			b.ReportAllocs()
			for b.Loop() {
				s.nodes[0].Begin(costID, groupOf(c.works...))
				for i := 0; i < len(s.net); i++ { //nolint:intrange // it grows meanwhile
					s.nodes[s.net[i].To[len(s.net[i].To)-1]-'1'].Receive(&s.net[i])
				}
				s.net = s.net[:0]
			}
		})
	}
}
