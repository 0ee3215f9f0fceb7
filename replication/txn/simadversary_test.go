package txn

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// adversary runs short schedules of up to three transactions on four slots.
//
// The independent faults of TestSimulation almost never expire a lock, because some resend arrives. The adversary
// blocks whole classes of messages instead, and advances one node's clock. So an attempt loses some of its locks,
// continues without knowing, and meets its own old messages.
type adversary struct {
	*sim
	filters   []filter
	trigger   filter    // its first match starts a filter; may be nil
	sent      []Message // the schedule's delivered and lost messages
	replays   bool      // enables messages of earlier schedules
	failovers bool
}

// filter selects messages to delay.
type filter func(m *Message) bool

func newAdversary(t *testing.T, seed uint64) *adversary {
	a := &adversary{sim: newSimAt(t, seed, 3, 3, map[uint16][]int{3: {0, 1}, 4: {1, 2}, 5: {1, 2}, 6: {2, 0}})}
	a.oneRound, a.failovers = true, seed%4 == 0
	a.heal()
	return a
}

func (a *adversary) oneIn(n int) bool { return a.r.IntN(n) == 0 }

// schedule runs one schedule, and heals the cluster. It has few faults, or no attempt would get far.
func (a *adversary) schedule() {
	before := a.m
	a.sent, a.quiet, a.oldNodes, a.replays = a.sent[:0], !a.oneIn(6), a.oneIn(2), a.oneIn(4)
	r := a.submit(a.clients[0])
	if len(a.net) > 0 && a.oneIn(2) { // the coordinator does not learn what the participants decide
		coord := a.net[0].From
		a.filters = append(a.filters, func(m *Message) bool { return m.To == coord && m.Kind == MsgQuery })
	}
	for i := 0; i < 3 && r.ended == 0; i++ {
		kept := len(a.filters)
		a.aim(r)
		if a.exchange(); r.ended > 0 && len(a.net) == 0 {
			break
		}
		for more := true; more; more = a.oneIn(3) {
			a.disturb()
			a.exchange()
		}
		if !a.oneIn(4) {
			a.filters = a.filters[:kept]
		}
		if a.oneIn(2) { // all or some of the delayed messages are lost
			all := !a.oneIn(3)
			a.sent = append(a.sent, a.net...)
			a.net = slices.DeleteFunc(a.net, func(Message) bool { return all || a.oneIn(2) })
			a.pass(simTimeout / resendDivisor)
		}
		if !a.oneIn(4) {
			a.exchange()
		}
	}
	a.filters, a.trigger, a.quiet, a.replays = nil, nil, true, false
	for i := 0; i < 8 && a.m == before; i++ { // much cheaper than heal, and usually enough
		if a.exchange(); a.leftovers() == "" {
			return
		}
		a.pass(simTimeout / 2)
	}
	a.heal()
}

// submit sends a client's request again, or a new one. A request may return to its slots in later rounds.
func (a *adversary) submit(c *client) *request {
	if c.now == nil && a.batches && !a.oneIn(4) {
		c.now = a.drawBatch(c)
	}
	if c.now == nil {
		r := c.next()
		r.undeclared, r.merged = a.oneIn(8), !a.oneIn(8)
		readOnly := a.oneIn(8)
		for _, i := range a.r.Perm(len(a.slots))[:min(2+a.r.IntN(6), len(a.slots))] {
			command := fmt.Sprint("read ", a.slots[i])
			if !readOnly {
				command += fmt.Sprintf("\nlog %d %s", a.slots[i], r.token)
			}
			r.slots, r.commands = append(r.slots, a.slots[i]), append(r.commands, command)
		}
		if !readOnly && a.oneIn(2) {
			for _, amount := range []int{1, 2, -3} {
				slot := r.slots[a.r.IntN(len(r.slots))]
				r.slots, r.commands = append(r.slots, slot), append(r.commands, fmt.Sprint("add ", slot, " ", amount))
			}
		}
		c.now = r
	}
	r := c.now
	c.send()
	return r
}

// aim picks the message that starts the next filter. It prefers those that take or report one of r's locks.
func (a *adversary) aim(r *request) {
	kind, slot := MsgRun, r.slots[1+a.r.IntN(len(r.slots)-1)]
	if a.oldNodes {
		kind = MsgGranted
	}
	if a.oneIn(4) {
		kind = []MessageKind{MsgGranted, MsgResult, MsgPrepare, MsgPrepare}[a.r.IntN(4)]
	}
	a.trigger = func(m *Message) bool { return m.Kind == kind && (m.Slot == slot || slices.Contains(m.Slots, slot)) }
	if a.oneIn(4) {
		a.trigger = func(*Message) bool { return a.oneIn(8) }
	}
}

// block adds a filter for messages that resemble m.
func (a *adversary) block(m *Message) {
	kind, slot, from, to, id := m.Kind, m.Slot, m.From, m.To, m.ID
	classes := []filter{
		func(m *Message) bool { return m.Slot == slot },
		func(m *Message) bool { return m.Slot == slot && m.Kind == kind },
		func(m *Message) bool { return m.Slot == slot && m.ID == id },
		func(m *Message) bool { return m.To == to && m.Kind == kind },
		func(m *Message) bool { return m.To == to && m.From == from }, // a one-way partition
	}
	a.filters = append(a.filters, classes[a.r.IntN(len(classes))])
}

// exchange delivers messages and replicates, usually until only delayed messages are left.
func (a *adversary) exchange() {
	for progress := true; progress && !a.oneIn(30); {
		a.replicate()
		batch := a.net
		if a.net, progress = nil, false; a.oneIn(8) {
			a.r.Shuffle(len(batch), func(i, j int) { batch[i], batch[j] = batch[j], batch[i] })
		}
		for i := range batch {
			m := &batch[i]
			if a.trigger != nil && a.trigger(m) {
				a.trigger = nil
				a.block(m)
			}
			if slices.ContainsFunc(a.filters, func(f filter) bool { return f(m) }) {
				a.net = append(a.net, *m)
				continue
			}
			a.sent, progress = append(a.sent, *m), true
			if a.deliver(*m); a.replays {
				a.replay(m)
			}
		}
	}
}

// replicate lets most streams catch up.
func (a *adversary) replicate() {
	for _, from := range a.nodes {
		for _, to := range a.nodes {
			if l := from.out[to]; l != nil && !a.oneIn(8) {
				l.pump()
				for range len(l.frames) {
					l.deliver()
					l.deliverAck()
				}
			}
		}
	}
	a.steps++
	a.settle()
}

// disturb injects one random event.
func (a *adversary) disturb() {
	switch k, n := a.r.IntN(10), a.any(); {
	case n.m != a.m:
		n.adopt()
	case a.failovers && a.oneIn(3):
		slot := a.slot()
		if len(a.net) > 0 {
			slot = a.net[a.r.IntN(len(a.net))].Slot
		}
		a.depose(slot)
	case k < 4: // the node's locks expire, and its prepared slots query
		n.ahead += simTimeout
		if a.pass(0); a.oneIn(3) {
			a.repeat(n)
		}
	case k < 7: // only the locks without keepalives expire
		a.pass(simTimeout / 2)
		a.exchange()
		a.pass(simTimeout / 2)
	case k < 9:
		a.submit(a.clients[a.r.IntN(len(a.clients))])
	default:
		a.repeat(n)
	}
}

// repeat gives a node most of the schedule's lock requests and steps again, and some of its other messages.
func (a *adversary) repeat(n *simNode) {
	for i := range a.sent {
		if m := &a.sent[i]; m.To == n.id && (m.Kind == MsgLock || m.Kind == MsgRun) != a.oneIn(4) {
			a.deliver(*m)
		}
	}
}

// depose fails over one slot while its primary has no lease. The other nodes may get the new map late.
func (a *adversary) depose(slot uint16) {
	old := a.node(a.m.Slots[slot].Primary)
	old.leased = false
	a.failOver(slot, &ring.SetSlots{Slots: one(slot), From: old.id})
	old.leased = true
	for _, n := range a.nodes {
		if n == old || !a.oneIn(4) {
			n.adopt()
		}
	}
}

func TestAdversarialSchedules(t *testing.T) {
	testenv.CheckOnly(t, "it computes for seconds")
	for seed := range testenv.Seeds(t, testenv.Iterations(1000, 60)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			a := newAdversary(t, seed)
			for i := range 60 { // they share a cluster, whose maps are expensive to build
				a.batches = i >= 50
				a.schedule()
			}
			a.checkHistory()
		})
	}
}
