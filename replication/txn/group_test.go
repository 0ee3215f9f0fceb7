package txn

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/writeid"
)

const groupOrigin = 1 << 20

// beginGroup starts a group with the clients' requests that have not been in one, even if they also run elsewhere.
func (n *simNode) beginGroup() bool {
	g := NewGroup(func(slot uint16) int { return int(n.m.Slots[slot].Primary) })
	for _, c := range n.s.clients {
		if r := c.now; r != nil && n.s.mayJoin(r) && (len(g.members) > 0 || n.n.slot(r.slots[0]) != nil) {
			n.addToGroup(g, r)
		}
	}
	if len(g.members) == 0 {
		return false
	}
	if n.s.batches {
		g.EnableBatches()
	}
	if r := n.s.lateBatch(); r != nil {
		n.addToGroup(g, r)
	}
	n.s.groups = append(n.s.groups, g)
	return n.n.Begin(writeid.ID{Origin: groupOrigin, Number: uint64(len(n.s.groups))}, g)
}

func (s *sim) mayJoin(r *request) bool {
	supported := s.batches || !r.undeclared
	return supported && len(r.slots) > 1 && !r.grouped
}

func (s *sim) groupEnded(g *Group) {
	s.count.reruns += g.reruns
	for i := range g.requests {
		if reply, ran := g.ReplyOf(i); ran {
			s.count.grouped++
			s.replied(g.requests[i].id, string(reply))
		}
	}
}

// queue gives a client a request without sending it.
func (g *scenario) queue(client int, work ...any) *request {
	g.nodes[0].leased = false
	defer func() { g.nodes[0].leased = true }()
	return g.submit(client, false, work...)
}

func TestGroupSharesMessages(t *testing.T) {
	g := newOneRound(t, threePrimaries)
	sent := map[MessageKind]int{}
	g.hold = func(m Message) bool { sent[m.Kind]++; return false }
	var want []string
	for client := range 3 {
		want = append(want, g.queue(client, 3, writes, 4, writes).token)
	}
	g.nodes[0].beginGroup()
	if g.run(); g.count.grouped != 3 || sent[MsgRun] != 1 || sent[MsgPrepare] != 1 || !slices.Equal(g.log(1, 4), want) {
		t.Errorf("%d replies, messages %v, log %v", g.count.grouped, sent, g.log(1, 4))
	}
	g.end()
}

// Each message of a group is lost or duplicated, and each node crashes at each message.
func TestGroupFaultAtEveryStep(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	for _, fault := range []string{"lost", "late", "duplicated", "crash0", "crash1", "crash2", "crash3"} {
		for step, reached := 0, true; reached; step++ {
			reached = false
			t.Run(fmt.Sprint(fault, "/", step), func(t *testing.T) {
				reached = faultAt(t, fault, step, func(g *scenario) {
					g.clients = append(g.clients, &client{s: g.sim, id: 4})
					g.queue(0, 3, []string{"log", "pop"}, 4, []string{"log", "put"})
					g.queue(3, 3, writes, 4, writes)
					g.nodes[0].beginGroup()
					g.run()
				})
			})
		}
	}
}

// hookedStore replaces Store.Run.
type hookedStore struct {
	Store
	run func(slots []uint16, command []byte) ([]byte, RunStatus)
}

func (s hookedStore) Run(slots []uint16, command []byte) ([]byte, RunStatus) {
	return s.run(slots, command)
}

// Something happens at a participant between the parts of two members.
func TestGroupInterrupted(t *testing.T) {
	for _, event := range []string{"deferred", "locked again", "long result", "crash"} {
		t.Run(event, func(t *testing.T) {
			g := newOneRound(t, map[uint16][]int{3: {0, 3}, 4: {1, 0}, 5: {1, 0}})
			g.queue(0, 3, writes, 5, writes)
			g.queue(1, 3, writes, 4, writes)
			n, parts := g.nodes[1], 0
			n.n.opt.Store = hookedStore{n, func(slots []uint16, command []byte) ([]byte, RunStatus) {
				switch parts++; {
				case parts != 2:
					return n.Run(slots, command)
				case event == "long result":
					return make([]byte, maxGroupResult), Succeeded
				case event == "crash":
					n.n.Fail(nil)
				}
				return nil, Deferred
			}}
			g.nodes[0].beginGroup()
			if g.run(); event == "locked again" {
				s := n.n.slot(5)
				was := *s.lockedBy
				n.n.unlock(s, was.id)
				n.n.lock(s, was.id, was.coord, was.lock.Grant, false)
			}
			n.n.RunDeferred()
			g.run()
			if got := g.groups[0]; got.Failed() == (event == "deferred") || got.Crashed(0) || got.Crashed(1) != (event == "crash") {
				t.Errorf("failed: %v, crashed: %v", got.Failed(), got.crashed)
			}
			g.end()
		})
	}
}

// No part runs outside the locked slots, and no result makes the coordinator panic.
func FuzzGroupStep(f *testing.F) {
	f.Add(appendPart(nil, writeid.ID{Origin: 1, Number: 1}, 0, part{Step: &Step{Slots: []uint16{3}, Command: []byte("read 3")}})[1:])
	f.Add([]byte{groupRan, byte(partRan), 0, byte(partSkipped), 0})
	n := newSimAt(f, 1, 4, 0, threePrimaries).nodes[0]
	f.Fuzz(func(t *testing.T, data []byte) {
		n.n.opt.Store = hookedStore{n, func(slots []uint16, command []byte) ([]byte, RunStatus) {
			if slices.Min(slots) != 3 || slices.Max(slots) != 3 {
				t.Fatalf("a part runs on slots %v", slots)
			}
			return command, Succeeded
		}}
		for _, legacy := range []bool{false, true} {
			n.n.runParts(&groupProgress{rest: data, legacy: legacy}, []uint16{3})
			g := NewGroup(halfOf)
			g.batches = !legacy
			g.AddBatch(costID, 0, []Work{inSequence("write", remoteSlot), inSequence("write", 0)}, joinReplies)
			g.Add(writeid.ID{Origin: 1}, inSequence("write", remoteSlot, 0))
			g.Begin()
			for steps := g.Next(nil); len(steps) > 0 && !isRestart(steps); {
				steps = g.Next([][]byte{data, data})
			}
		}
	})
}

// Resends of a deferred step do not pile up.
func TestDeferredStepIsQueuedOnce(t *testing.T) {
	g := newOneRound(t, map[uint16][]int{3: {0, 3}, 4: {1, 0}})
	g.queue(0, 3, writes, 4, writes)
	g.queue(1, 3, writes, 4, writes)
	n := g.nodes[1]
	n.n.opt.Store = hookedStore{n, func([]uint16, []byte) ([]byte, RunStatus) { return nil, Deferred }}
	g.nodes[0].beginGroup()
	g.run()
	resend := n.n.deferred[0]
	if n.n.handleRun(&resend); len(n.n.deferred) != 1 {
		t.Errorf("%d steps are deferred", len(n.n.deferred))
	}
}

// A local step is resent after its slot has moved to a node without batches. checkSent examines the messages.
func TestLocalStepStaysLocal(t *testing.T) {
	g := newOneRound(t, map[uint16][]int{3: {0, 3}, 4: {0, 1}})
	g.queue(0, 4, writes, 3, writes)
	n := g.nodes[0]
	n.n.opt.Store = hookedStore{n, func([]uint16, []byte) ([]byte, RunStatus) { return nil, Deferred }}
	g.runGroup()
	(&adversary{sim: g.sim}).depose(3)
	n.n.opt.Store = n
	g.end()
}
