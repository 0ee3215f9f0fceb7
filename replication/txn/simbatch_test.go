package txn

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
)

// Batches in the simulation. A batch is a request with members, each a request of its own in the history. Its first
// attempt joins a group, perhaps late or twice. Its retries only find the reply, or record an empty one.

// trouble is how a request behaves in a group. Alone, it runs normally.
type trouble string

const (
	declined    trouble = "declined"    // the primary of its last slot refuses it, as if out of memory
	spoiled     trouble = "spoiled"     // that primary refuses it after it has run, as if it had published
	undeclaring trouble = "undeclaring" // it declares only its first slot, although it is no script
	suspending  trouble = "suspending"  // it returns Later after its first round
	restarting  trouble = "restarting"  // it returns Restart once, at its end
)

// mustBeEvicted reports whether the request cannot commit in a group.
func (r *request) mustBeEvicted() bool { return r.undo || r.trouble != "" && r.trouble != restarting }

func (r *request) with(t trouble) *request {
	if r.trouble = t; t == undeclaring {
		r.undeclared = false
	}
	return r
}

// memberWork is the Work of a request in a group.
type memberWork struct {
	simWork
	restarted bool
}

func (w *memberWork) Slots() []uint16 {
	if w.r.trouble == undeclaring {
		return w.r.slots[:1]
	}
	return w.simWork.Slots()
}

func (w *memberWork) Next(results [][]byte) []Step {
	steps := w.simWork.Next(results)
	switch t := w.r.trouble; {
	case t == suspending && results != nil:
		return Later
	case t == restarting && steps == nil && !w.restarted:
		w.restarted = true
		return Restart
	case steps == nil || w.next < len(w.r.slots):
	case t == declined || t == spoiled:
		last := &steps[len(steps)-1]
		last.Command = append([]byte(t), last.Command...)
	}
	return steps
}

// draw returns a random request, or perhaps a batch.
func (s *sim) draw(c *client) *request {
	if s.batches && s.r.IntN(4) == 0 {
		return s.drawBatch(c)
	}
	return s.drawMember(c)
}

func (s *sim) drawMember(c *client) *request {
	r := s.drawPlain(c)
	if !s.batches || s.r.IntN(6) > 0 {
		return r
	}
	troubles := []trouble{declined, spoiled, suspending, restarting}
	if len(r.slots) > 1 {
		troubles = append(troubles, undeclaring)
	}
	return r.with(troubles[s.r.IntN(len(troubles))])
}

func (s *sim) drawBatch(c *client) *request {
	members := make([]*request, 1+s.r.IntN(5))
	for i := range members {
		members[i] = s.drawMember(c)
	}
	return c.newBatch(s.slot(), members...)
}

func (c *client) newBatch(coordSlot uint16, members ...*request) *request {
	r := c.next()
	r.slots, r.members = []uint16{coordSlot}, members
	for _, m := range members {
		r.slots = append(r.slots, m.slots...)
	}
	return r
}

func joinReplies(replies [][]byte) []byte {
	return bytes.Join(append([][]byte{[]byte("prefix")}, replies...), []byte("|"))
}

func (n *simNode) addToGroup(g *Group, r *request) {
	if r.grouped = true; r.members == nil {
		g.Add(r.id, &memberWork{simWork: simWork{r: r, coord: n}})
		return
	}
	var works []Work
	for _, m := range r.members {
		works = append(works, &memberWork{simWork: simWork{r: m, coord: n}})
	}
	g.AddBatch(r.id, r.slots[0], works, joinReplies)
}

// sendBatch delivers a batch or its retry. The first attempt may be delayed beyond its retry.
func (n *simNode) sendBatch(r *request) {
	delayed := !n.s.quiet && n.s.r.IntN(8) == 0
	if r.grouped || delayed || !n.beginGroup() {
		r.grouped = true
		n.n.Begin(r.id, &refusal{slot: r.slots[0]})
	}
}

// lateBatch sometimes returns the last batch that was answered, whose first attempt thus arrives late or twice.
func (s *sim) lateBatch() *request {
	if len(s.answered) == 0 || s.quiet || s.r.IntN(3) > 0 {
		return nil
	}
	if r := s.answered[len(s.answered)-1]; !s.lostRecord(r) {
		return r
	}
	return nil
}

// refusal is the Work of a retried batch. It uses only the coordinator's slot, which must suffice.
type refusal struct {
	benchWork
	slot uint16
}

func (w *refusal) Slots() []uint16       { return []uint16{w.slot} }
func (w *refusal) Reply() ([]byte, bool) { return joinReplies(nil), false }

func (w *refusal) Next([][]byte) []Step {
	if w.ran {
		return nil
	}
	w.ran = true
	return []Step{{Slots: w.Slots(), Command: fmt.Append(nil, "read ", w.slot)}}
}

// lostRecord reports whether the slot that records a batch has lost its data since the batch began.
func (s *sim) lostRecord(r *request) bool {
	at, lost := s.lost[r.slots[0]]
	return lost && at >= r.began
}

// ranMembers returns the members that a batch's reply reports, with their replies.
func (r *request) ranMembers() []*request {
	replies := strings.Split(r.reply, "|")[1:]
	for i, reply := range replies {
		r.members[i].reply, r.members[i].ended = reply, r.ended
	}
	return r.members[:len(replies)]
}

// checkBatch checks that exactly the reported prefix has committed, and adds its order to the graph.
func (s *sim) checkBatch(g *graph, r *request, logs map[uint16][]string) {
	ran := r.ranMembers()
	for i, m := range ran {
		if m.mustBeEvicted() {
			s.t.Fatalf("batch %s was not cut before %s", r.token, m.token)
		}
		if i > 0 {
			g.edge(ran[i-1].token, m.token)
		}
	}
	for _, m := range r.members[len(ran):] {
		for _, slot := range m.slots {
			if slices.Contains(logs[slot], m.token) && !s.lostRecord(r) {
				s.t.Fatalf("slot %d has %s, although only %d members of batch %s have run", slot, m.token, len(ran), r.token)
			}
		}
	}
}
