package txn

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/internal/writeid"
)

// client has one request at a time. It sends it again until it has the reply.
type client struct {
	s       *sim
	id      uint64
	number  uint64
	now     *request
	history []*request
}

// request is a client's transaction: commands[i] runs in slots[i].
type request struct {
	id         writeid.ID
	token      string
	slots      []uint16
	commands   []string
	blocking   bool // waits for an element to pop
	undo       bool // rolls back at the end, as if a watched key had changed
	undeclared bool // reveals its slots one by one, like a script
	merged     bool // the commands of a round that have the same primary form one step
	grouped    bool // has been a member of a group
	trouble    trouble
	members    []*request // of a batch, whose slots begin with its coordinator's
	began      int
	ended      int
	reply      string
}

// writes reports whether the request writes to a slot.
func (r *request) writes(slot uint16) bool {
	return slices.ContainsFunc(r.commands, func(c string) bool { return strings.Contains(c, fmt.Sprint("log ", slot, " ")) })
}

// next returns a new, empty request.
func (c *client) next() *request {
	c.number++
	return &request{id: writeid.ID{Origin: c.id, Number: c.number}, token: fmt.Sprint("t", c.id, ".", c.number), began: c.s.steps}
}

// drawPlain returns a random request.
func (s *sim) drawPlain(c *client) *request {
	r := c.next()
	slots := slices.Clone(s.slots)
	s.r.Shuffle(len(slots), func(i, j int) { slots[i], slots[j] = slots[j], slots[i] })
	a, b := slots[0], slots[1]
	log := func(slot uint16) string { return fmt.Sprintf("read %d\nlog %d %s", slot, slot, r.token) }
	switch k := s.r.IntN(20); {
	case k < 3: // a write
		r.slots, r.commands = slots[:1], []string{log(a)}
	case k < 5: // a read
		r.slots, r.commands = slots[:1], []string{fmt.Sprint("read ", a)}
	case k < 6: // a push
		r.slots, r.commands = slots[:1], []string{log(a) + fmt.Sprintf("\npush %d e%s", a, r.token)}
	case k < 7: // a blocking pop
		r.slots, r.commands, r.blocking = slots[:1], []string{log(a) + fmt.Sprintf("\npop %d", a)}, true
	case k < 8: // all lists are emptied
		for _, slot := range slots {
			r.slots, r.commands = append(r.slots, slot), append(r.commands, log(slot)+fmt.Sprintf("\nclear %d", slot))
		}
	case k < 12: // a transfer
		x := s.r.IntN(10)
		r.slots, r.commands = slots[:2], []string{log(a) + fmt.Sprintf("\nadd %d -%d", a, x), log(b) + fmt.Sprintf("\nadd %d %d", b, x)}
	case k < 16: // an element moves
		r.slots, r.commands = slots[:2], []string{log(a) + fmt.Sprintf("\npop %d", a), log(b) + fmt.Sprintf("\npush %d $", b)}
	default: // a read of all slots, or of three
		if s.r.IntN(2) == 0 {
			slots = slots[:3]
		}
		for _, slot := range slots {
			r.slots, r.commands = append(r.slots, slot), append(r.commands, fmt.Sprint("read ", slot))
		}
	}
	r.undeclared, r.undo = s.r.IntN(3) == 0, len(r.slots) > 1 && s.r.IntN(15) == 0
	r.merged = c.number%2 == 0
	return r
}

// blockSteps is the timeout of a blocking command in simulation steps.
const blockSteps = 200

// send routes the request to its first slot's primary, using a random node's map.
func (c *client) send() {
	s, r := c.s, c.now
	coordSlot := r.slots[0]
	by := s.any()
	i := by.m.Slots[coordSlot].Primary
	if i < 0 || !by.up {
		return
	}
	id := by.m.ID(i)
	n := s.nodes[slices.IndexFunc(s.nodes, func(n *simNode) bool { return n.id == id })]
	if !n.up || !n.leased || n.n.slot(coordSlot) == nil {
		return
	}
	if r.members != nil {
		n.sendBatch(r)
		return
	}
	if len(r.slots) == 1 {
		if _, done := n.LookupReply(coordSlot, r.id); done || !r.blocking || s.steps > r.began+blockSteps || len(n.slots[coordSlot].list) > 0 {
			n.single(r.id, coordSlot, r.commands[0])
		}
		return
	}
	if s.oneRound && !s.oldNodes && !s.quiet && s.r.IntN(2) == 0 && n.beginGroup() {
		return
	}
	if !n.n.Begin(r.id, &simWork{r: r, coord: n}) {
		c.now = nil // it is refused, as in a cluster of old nodes
	}
}

// replied gives a client its reply, unless the connection breaks just now.
func (s *sim) replied(id writeid.ID, reply string) {
	c := s.clients[id.Origin-1]
	if c.now == nil || c.now.id != id || !s.quiet && s.r.IntN(10) == 0 || s.dropReplies {
		return
	}
	if _, lost := s.lost[c.now.slots[0]]; reply == "" && !lost {
		s.t.Fatalf("the reply to %s is lost, although its coordinator's slot is not", c.now.token)
	}
	c.now.reply, c.now.ended = reply, s.steps
	if c.now.members == nil {
		c.history = append(c.history, c.now)
	} else {
		c.history, s.answered = append(c.history, c.now.ranMembers()...), append(s.answered, c.now)
		s.count.batched += len(c.now.ranMembers())
	}
	c.now = nil
}

// simWork implements Work for a request.
type simWork struct {
	r     *request
	coord *simNode // if nil, each step has one slot
	next  int
	reply []string
}

func (w *simWork) Slots() []uint16 {
	if w.r.undeclared {
		return w.r.slots[:1]
	}
	return w.r.slots
}

func (w *simWork) Begin() { w.next, w.reply = 0, nil }

// Next returns the commands up to the next dependency, or just one if the slots are undeclared.
func (w *simWork) Next(results [][]byte) (steps []Step) {
	popped := "-"
	for _, result := range results {
		w.reply = append(w.reply, string(result))
		if _, e, ok := strings.Cut(string(result), "popped:"); ok {
			popped = e
		}
	}
	for first := w.next; w.next < len(w.r.slots); w.next++ {
		command, slot := w.r.commands[w.next], w.r.slots[w.next]
		if w.next > first && (w.r.undeclared || strings.Contains(command, "$") || slices.Contains(w.r.slots[first:w.next], slot)) {
			break
		}
		steps = w.add(steps, slot, strings.ReplaceAll(command, "$", popped))
	}
	for i := range steps {
		steps[i].Final = w.next == len(w.r.slots) && !w.r.undo
	}
	return steps
}

// add puts a command into the steps of a round.
func (w *simWork) add(steps []Step, slot uint16, command string) []Step {
	reads := !strings.Contains(command, "log") && !strings.Contains(command, "add")
	for i := range steps {
		if s := &steps[i]; w.r.merged && w.coord != nil && w.coord.m.Slots[s.Slots[0]].Primary == w.coord.m.Slots[slot].Primary {
			s.Slots, s.Command, s.Reads = append(s.Slots, slot), append(s.Command, "\n"+command...), s.Reads && reads
			return steps
		}
	}
	return append(steps, Step{Slots: []uint16{slot}, Command: []byte(command), Reads: reads})
}

func (w *simWork) Reply() ([]byte, bool) {
	if w.r.undo {
		return []byte("undone"), true
	}
	return []byte(strings.Join(w.reply, " ")), false
}
