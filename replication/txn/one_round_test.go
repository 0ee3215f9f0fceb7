package txn

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

var threePrimaries = map[uint16][]int{3: {0, 3}, 4: {1, 0}, 5: {2, 1}}

// newOneRound is newScenario with one-round commit.
func newOneRound(t *testing.T, at map[uint16][]int) *scenario {
	g := newScenario(t, at)
	g.oneRound = true
	return g
}

// The client has its reply after one message to each participant.
func TestOneRound(t *testing.T) {
	g := newOneRound(t, threePrimaries)
	got := map[*simNode]int{}
	g.hold = func(m Message) bool {
		to := g.node(g.m.IndexOf(m.To))
		got[to]++
		return to != g.nodes[0] && got[to] > 1
	}
	if r := g.submit(0, false, 3, writes, 4, writes, 5, writes); !g.ended(r) {
		t.Fatal("the transaction needs a second round")
	}
	g.end()
}

// Each message of a transaction is lost, late or duplicated, and each node crashes at each message.
func TestFaultAtEveryStep(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	shapes := map[string]func(*scenario){
		"writes": func(g *scenario) { g.submit(0, false, 3, writes, 4, writes, 5, writes) },
		"move":   func(g *scenario) { g.submit(0, false, 3, pops, 4, puts) },
		"batch": func(g *scenario) { // it is cut after two members, and rerun
			g.batches = true
			g.queueBatch(g.member(4, writes), g.script(3, pops, 4, puts), g.member(4, writes).with(declined), g.member(3, pushes))
			g.runGroup()
		},
	}
	for shape, submit := range shapes {
		for _, fault := range []string{"lost", "late", "duplicated", "crash0", "crash1", "crash2", "crash3"} {
			for step, reached := 0, true; reached; step++ {
				reached = false
				t.Run(fmt.Sprint(shape, "/", fault, "/", step), func(t *testing.T) {
					reached = faultAt(t, fault, step, submit)
				})
			}
		}
	}
}

// faultAt injects a fault at a transaction's message with that index, and reports whether there is such a message.
func faultAt(t *testing.T, fault string, step int, submit func(*scenario)) bool {
	g := newOneRound(t, threePrimaries)
	g.submit(0, false, 3, []string{"log", "push"})
	g.hold = func(Message) bool { step--; return step < 0 }
	submit(g)
	if len(g.net) == 0 {
		return false
	}
	m := g.net[0]
	switch fault {
	case "lost", "late":
		g.net = g.net[1:]
	case "duplicated":
	default:
		g.kill(int(fault[len("crash")] - '0'))
	}
	g.submit(1, false, 5, reads, 4, reads, 3, reads)
	g.submit(2, false, 4, writes)
	if g.end(); fault != "lost" {
		g.deliver(m)
		g.end()
	}
	return true
}

// A participant gets the message that prepares it after the transaction was aborted.
func TestPrepareAfterAbort(t *testing.T) {
	for _, forgotten := range []bool{false, true} {
		t.Run(fmt.Sprint("forgotten=", forgotten), func(t *testing.T) {
			g := newOneRound(t, threePrimaries)
			late := g.nodes[2]
			g.hold = func(m Message) bool {
				return m.To == late.id && m.Kind != MsgQuery && m.Kind != MsgStatus || !forgotten && m.Status >= Settled
			}
			r := g.submit(0, false, 3, writes, 4, writes, 5, writes)
			prepare := g.net[slices.IndexFunc(g.net, func(m Message) bool { return m.Kind == MsgRun && m.Txn != nil })]
			g.nodes[0].n.Cancel(r.id)
			g.wait(3 * simTimeout)
			if noTxnState(late.n, 5) != forgotten || g.has(1, 4, r) {
				t.Fatal("setup failed")
			}
			g.net = nil
			g.deliver(prepare)
			if !g.has(2, 5, r) || !forgotten && late.n.slot(5).inDoubt != nil {
				t.Fatal("the slot must run the step, but not prepare after answering Aborted")
			}
			g.hold = func(Message) bool { return false }
			if g.wait(3 * simTimeout); g.has(2, 5, r) {
				t.Fatal("one slot has committed an aborted transaction")
			}
			g.end()
		})
	}
}

// Only the coordinator's slot has the reply. It is still in doubt when the retry finds another slot committed.
func TestRetryWaitsForReply(t *testing.T) {
	g := newOneRound(t, map[uint16][]int{3: {2, 1}, 4: {0, 1}})
	g.dropReplies = true
	g.hold = func(m Message) bool { return m.Kind == MsgStatus }
	r := g.submit(0, false, 4, writes, 3, writes)
	g.stop(0, 1)
	g.hold = func(m Message) bool { return m.To == g.nodes[1].id && (m.Kind == MsgStatus || m.Kind == MsgQuery) }
	g.run()
	g.dropReplies = false
	g.kill(0)
	if g.resend(0); g.ended(r) || g.nodes[1].n.Quiescent(4) || !g.nodes[2].n.Quiescent(3) {
		t.Fatalf("the retry is answered with %q, or the setup failed", r.reply)
	}
	g.end()
}

// A participant that has prepared early must not abort the attempt while another one is slow.
func TestKeepaliveAfterEarlyPrepare(t *testing.T) {
	g := newOneRound(t, threePrimaries)
	g.hold = func(m Message) bool { return m.Kind == MsgResult && m.Slot == 5 }
	g.submit(0, false, 3, writes, 4, writes, 5, writes)
	first := g.nodes[0].n.sortedIDs()[0]
	if g.wait(3 * simTimeout); !g.nodes[1].n.HoldsLock(first, 4) {
		t.Error("the first attempt was aborted, so its slow step runs twice")
	}
	g.end()
}

// The store has ended the work of a cancelled request, and a message may arrive before the next tick.
func TestCancelledWorkDoesNotContinue(t *testing.T) {
	for _, script := range []bool{false, true} {
		g := newOneRound(t, threePrimaries)
		g.hold = func(m Message) bool { return m.Kind == MsgResult }
		r := g.submit(0, script, 3, writes, 4, writes)
		g.nodes[0].n.Cancel(r.id)
		g.hold = func(Message) bool { return false }
		if g.run(); g.ended(r) || g.has(0, 3, r) || g.has(1, 4, r) {
			t.Errorf("script=%v: the request was not rolled back", script)
		}
		g.end()
	}
}

// All implicit grants of a slot are equal. A late message must not prepare or validate another transaction's lock.
func TestLateMessageMeetsAnotherImplicitGrant(t *testing.T) {
	for late, work := range map[MessageKind][]string{MsgPrepare: writes, MsgValidate: reads} {
		g := newOneRound(t, threePrimaries)
		g.hold = func(m Message) bool { return m.To == g.nodes[1].id && m.Kind != MsgRun }
		first := g.submit(0, true, 3, reads, 4, work, 3, work)
		m := g.net[slices.IndexFunc(g.net, func(m Message) bool { return m.Kind == late })]
		g.wait(2 * simTimeout) // the lock expires
		g.submit(1, true, 5, reads, 4, writes, 5, writes)
		if p := g.nodes[1].n.slot(4).lockedBy; p == nil || p.id == m.ID || p.lock.Grant != implicitGrant || p.step != m.Step {
			t.Fatal("setup failed")
		}
		g.deliver(m)
		if g.run(); g.ended(first) {
			t.Errorf("message kind %d: the transaction has succeeded without its lock", late)
		}
		g.end()
	}
}

// Two participants abort while the coordinator is partitioned. One then gets its step, and a separate MsgPrepare.
func TestSeparatePrepareAfterAbort(t *testing.T) {
	g := newOneRound(t, threePrimaries)
	coord := g.nodes[0].id
	g.hold = func(m Message) bool { return m.Slot == 5 }
	r := g.submit(0, false, 3, writes, 4, writes, 5, writes)
	step := g.net[0]
	g.hold = func(m Message) bool { return m.From == coord || m.To == coord }
	if g.wait(2 * simTimeout); g.has(1, 4, r) || !g.nodes[2].n.slot(5).retained.has(step.ID) {
		t.Fatal("setup failed")
	}
	g.net, g.hold = []Message{step}, func(Message) bool { return false }
	if g.run(); !g.ended(r) || !g.has(1, 4, r) {
		t.Fatalf("the reply is %q, and slot 4 has the writes %v", r.reply, g.log(1, 4))
	}
	g.end()
}

// One participant grants its lock after the step has arrived. The other's result then brings the last lock.
func TestQueuedLockNeedsNoTimer(t *testing.T) {
	g := newOneRound(t, threePrimaries)
	g.hold = func(m Message) bool { return m.Kind == MsgResult }
	g.nodes[1].n.slot(4).commandsTurn = true
	r := g.submit(0, false, 3, writes, 4, writes, 5, writes)
	g.nodes[1].n.EndTurn(4)
	g.run()
	g.hold = func(Message) bool { return false }
	if g.run(); !g.ended(r) {
		t.Error("the step waits for the resend interval")
	}
}
