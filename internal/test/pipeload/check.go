package pipeload

import (
	"fmt"
	"slices"
)

// checker finds the violations in a history.
type checker struct {
	*history
	applied    []bool // by ID
	violations []string
}

// check returns the violations. Each begins with a word for its class.
func (h *history) check() []string {
	c := &checker{history: h, applied: make([]bool, len(h.ops))}
	positions := c.positions()
	for _, o := range h.ops {
		c.checkEffects(o, positions)
	}
	c.checkMessages()
	if h.faults != AnyFaults {
		c.checkNoGaps()
	}
	if len(c.violations) == 0 { // the graph needs valid IDs and lengths
		c.checkOrder()
	}
	return c.violations
}

func (c *checker) failf(format string, args ...any) {
	c.violations = append(c.violations, fmt.Sprintf(format, args...))
}

type write struct {
	object
	id int
}

// positions returns the position of each write in its object, counted from 1.
func (c *checker) positions() map[write]int {
	positions := map[write]int{}
	for obj, ids := range c.final {
		writesIt := func(a access) bool { return a.object == obj && !a.read }
		for i, id := range ids {
			switch {
			case id < 0 || id >= len(c.ops) || !slices.ContainsFunc(c.ops[id].accesses, writesIt):
				c.failf("phantom: %s contains #%d", obj.key(), id)
			case positions[write{obj, id}] != 0:
				c.failf("doubled: in %s, %v", obj.key(), c.ops[id])
			default:
				positions[write{obj, id}] = i + 1
			}
		}
	}
	return positions
}

// checkEffects compares the outcome and the reply of an operation with the final values.
func (c *checker) checkEffects(o *op, positions map[write]int) {
	var present, absent int
	for _, a := range o.accesses {
		hasLength := o.outcome == acked && a.length != noLength
		switch at := positions[write{a.object, o.id}]; {
		case a.kind == channel:
		case a.read:
			if hasLength && a.length > len(c.final[a.object]) {
				c.failf("dirty: %s ends with %d writes, after %v", a.key(), len(c.final[a.object]), o)
			}
		case at == 0:
			absent++
		default:
			if present++; hasLength && a.length != at {
				c.failf("reply: write %d of %s is %v", at, a.key(), o)
			}
		}
	}
	// A message can outlive the script that sent it, if the primary fails.
	wasSeen := o.seen != 0 && (o.form == plain || o.writes(queue))
	c.applied[o.id] = present > 0 || wasSeen || c.mustApply(o)
	switch {
	case present > 0 && absent > 0:
		c.failf("torn: %d writes are missing of %v", absent, o)
	case o.err != "" && c.faults != AnyFaults:
		c.failf("error: %v", o)
	case c.applied[o.id] && absent > 0:
		c.failf("lost: %v", o)
	case c.applied[o.id] && o.outcome == refused:
		c.failf("refused: yet applied, %v", o)
	}
}

func (c *checker) checkMessages() {
	received, latest := map[int]bool{}, map[int]int{} // by ID; by connection
	for _, id := range c.messages {
		o := c.ops[id]
		switch {
		case o.form != plain && c.faults != NoFaults:
		case received[id]:
			c.failf("doubled: the message of %v", o)
		case o.form != plain: // ordered only within its slot
		case id < latest[o.conn] && c.faults == NoFaults:
			c.failf("reordered: the message of #%d overtook %v", latest[o.conn], o)
		default:
			latest[o.conn] = id
		}
		received[id] = true
	}
	for _, o := range c.ops {
		if c.faults == NoFaults && o.writes(channel) && !received[o.id] {
			c.failf("lost: the message of %v", o)
		}
	}
}

// checkNoGaps checks that the writes that ran are a prefix of those that each connection sent.
func (c *checker) checkNoGaps() {
	skipped := map[int]*op{} // by connection
	for _, o := range c.ops {
		switch {
		case !o.writesKey() || o.unread: // a change of the map drops the commands of a closed connection
		case !c.applied[o.id]:
			skipped[o.conn] = o
		case skipped[o.conn] != nil:
			c.failf("gap: #%d ran, but not %v", o.id, skipped[o.conn])
			delete(skipped, o.conn)
		}
	}
}
