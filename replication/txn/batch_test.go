package txn

import (
	"slices"
	"testing"
)

var (
	pushes = []string{"log", "push"}
	pops   = []string{"log", "pop"}
	puts   = []string{"log", "put"}
)

// newBatches is newOneRound with batches.
func newBatches(t *testing.T, at map[uint16][]int) *scenario {
	g := newOneRound(t, at)
	g.batches = true
	return g
}

func (g *scenario) member(work ...any) *request { return g.clients[0].build(false, work...) }
func (g *scenario) script(work ...any) *request { return g.clients[0].build(true, work...) }

// queueBatch gives the first client a batch that slot 3 coordinates, without sending it.
func (g *scenario) queueBatch(members ...*request) *request {
	c := g.clients[0]
	c.now = c.newBatch(3, members...)
	return c.now
}

// runGroup runs the queued requests as one group.
func (g *scenario) runGroup() *Group {
	g.nodes[0].beginGroup()
	g.run()
	return g.groups[len(g.groups)-1]
}

// The history check finds members that ran out of order, or beyond the prefix.
func TestBatchSchedules(t *testing.T) {
	g := newBatches(t, threePrimaries)
	m, script := g.member, g.script
	for _, c := range []struct {
		name           string
		members        []*request
		prefix, reruns int
	}{
		{"a write waits for a move to its slot", []*request{m(5, pops, 4, puts), m(4, writes)}, 2, 0},
		{"a buffered step precedes later ones", []*request{m(4, writes), m(3, pops, 4, puts), m(4, pops, 5, puts)}, 3, 0},
		{"a script waits for all earlier members", []*request{m(5, reads, 5, reads, 4, puts), script(3, writes, 4, writes)}, 2, 0},
		{"all members wait for a script", []*request{script(3, writes, 5, writes, 4, writes), m(4, writes)}, 2, 0},
		{"one node refuses, another has run a later push", []*request{m(4, writes), m(5, writes), m(4, writes).with(declined), m(5, pushes)}, 2, 1},
		{"one node refuses half of a member", []*request{m(3, writes), m(4, writes, 5, writes).with(declined)}, 1, 1},
		{"a pop is declined for a blocked client", []*request{m(4, pushes), m(4, pops).with(declined), m(4, pops)}, 1, 0},
		{"a member publishes", []*request{m(4, writes), m(5, reads).with(spoiled)}, 1, 1},
		{"an undeclared key is in a slot of the group", []*request{m(3, writes), m(4, pops, 5, puts).with(undeclaring), m(5, writes)}, 1, 1},
		{"a script gives up before it writes", []*request{m(4, writes), script(3, reads, 4, writes).with(suspending)}, 1, 0},
		{"a script guesses wrong", []*request{script(3, writes, 4, writes).with(restarting), m(4, writes)}, 2, 1},
		{"the first member is refused", []*request{m(4, writes).with(declined), m(5, writes)}, 0, 1},
	} {
		r, other := g.queueBatch(c.members...), g.queue(1, 3, writes, 5, writes)
		group := g.runGroup()
		if !g.ended(r) || !g.ended(other) {
			t.Fatalf("%s: the replies are %q and %q", c.name, r.reply, other.reply)
		}
		if n := len(r.ranMembers()); n != c.prefix || group.reruns != c.reruns {
			t.Errorf("%s: %d members ran after %d reruns, want %d after %d", c.name, n, group.reruns, c.prefix, c.reruns)
		}
	}
	g.end()
}

// A job's data is not replicated when its primary dies. The push of its name must not be visible.
func TestPushCommitsWithEarlierWrites(t *testing.T) {
	g := newBatches(t, threePrimaries)
	g.stop(1, 0)
	job := g.member(4, writes)
	g.queueBatch(job, g.member(5, pushes))
	g.runGroup()
	if worker := g.submit(1, false, 5, pops); g.ended(worker) {
		t.Fatalf("the worker has the reply %q", worker.reply)
	}
	g.kill(1)
	g.end()
}

// The reply is lost, and the coordinator dies. No member that ran has a key in the coordinator's slot.
func TestCutBatchIsRecorded(t *testing.T) {
	g := newBatches(t, threePrimaries)
	r := g.queueBatch(g.member(4, writes), g.member(3, writes).with(declined))
	g.dropReplies = true
	g.runGroup()
	g.dropReplies = false
	g.kill(0)
	if g.end(); len(r.ranMembers()) != 1 {
		t.Errorf("the retry has the reply %q", r.reply)
	}
}

// After an empty reply, the client resends the members under new IDs. The batch must not run when it arrives again.
func TestEmptyReplyStopsLateBatch(t *testing.T) {
	g := newBatches(t, threePrimaries)
	for _, retried := range []bool{true, false} {
		m := g.member(4, writes, 5, writes).with(undeclaring)
		r := g.queueBatch(m)
		if r.grouped = retried; retried {
			g.resend(0)
		} else {
			g.runGroup()
		}
		if !g.ended(r) || len(r.ranMembers()) > 0 {
			t.Fatalf("the reply is %q", r.reply)
		}
		g.clients[0].now, r.grouped, m.trouble = r, false, ""
		if !g.runGroup().Evicted(0) || g.has(1, 4, m) {
			t.Fatalf("retried=%v: the late batch has run", retried)
		}
		g.clients[0].now = nil
	}
	g.end()
}

// The coordinator's slot has lost the record of a batch. A duplicate must not report that no member has run.
func TestDuplicateBatchAfterDataLoss(t *testing.T) {
	g := newBatches(t, threePrimaries)
	r := g.queueBatch(g.member(4, writes))
	g.dropReplies = true
	g.runGroup()
	clear(g.nodes[0].slots[3].done)
	if r.grouped = false; !g.runGroup().Evicted(0) {
		t.Error("the duplicate is answered")
	}
}

// Only the coordinator's slot has a wide request's reply. It is in doubt when the retry finds another slot committed.
func TestRetryWaitsForGroupReply(t *testing.T) {
	at, work := map[uint16][]int{100: {0, 1}}, []any{100, writes}
	for slot := range maxReplyCopies {
		at[uint16(slot)], work = []int{2, 1}, append(work, slot, writes)
	}
	g := newBatches(t, at)
	g.dropReplies = true
	g.hold = func(m Message) bool { return m.Kind == MsgStatus }
	r := g.queue(0, work...)
	g.runGroup()
	g.stop(0, 1)
	g.hold = func(m Message) bool { return m.To == g.nodes[1].id && (m.Kind == MsgStatus || m.Kind == MsgQuery) }
	g.run()
	g.dropReplies = false
	g.kill(0)
	if reply, done := g.nodes[2].LookupReply(0, r.id); !done || len(reply) > 0 {
		t.Fatalf("another slot has recorded %q, %v", reply, done)
	}
	if g.resend(0); g.ended(r) {
		t.Fatalf("the retry is answered with %q", r.reply)
	}
	g.hold = func(Message) bool { return false }
	g.wait(simTimeout / 2)
	if !g.ended(r) {
		t.Error("the retry has no reply")
	}
}

// A store tells a batch's members, which use its own clock and yield to blocked clients, from other requests.
func TestRunningPart(t *testing.T) {
	g := newBatches(t, threePrimaries)
	n := g.nodes[1]
	var got []int
	n.n.opt.Store = hookedStore{n, func(slots []uint16, command []byte) ([]byte, RunStatus) {
		id, index := n.n.RunningPart()
		got = append(got, int(id.Origin), index)
		return n.Run(slots, command)
	}}
	g.queueBatch(g.member(4, writes), g.member(5, writes), g.member(4, writes))
	g.queue(1, 3, writes, 4, writes)
	g.runGroup()
	g.submit(2, false, 3, writes, 4, writes)
	if want := []int{1, 0, 1, 2, 2, -1, 0, -1}; !slices.Equal(got, want) {
		t.Errorf("got the clients and indexes %v, want %v", got, want)
	}
}
