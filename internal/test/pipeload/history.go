// Package pipeload runs deep pipelines against a cluster, and checks that no command is lost, applied twice or
// reordered. It uses only what clients can see, and works in real and in virtual time.
//
// All objects are append-only, and each write appends the ID of its operation. So the final value of an object gives
// the order of its writes, and a length in a reply places a read among them. The checker joins these orders with real
// time and with the guarantees of docs/develop/pipelines.md in one graph, which must have no cycle.
package pipeload

import (
	"fmt"
	"slices"
	"strings"
)

// kind is the type of an object, named by the command that writes it.
type kind string

const (
	list    kind = "RPUSH"
	text    kind = "APPEND"
	stream  kind = "XADD"
	queue   kind = "LPUSH" // a worker moves its elements to a second list
	channel kind = "PUBLISH"

	// These are written only once.
	value  kind = "SET"
	field  kind = "HSET"
	member kind = "ZADD"
)

// object is a key, a channel, or one element of a hash or sorted set.
type object struct {
	kind kind
	tag  string // hash tag
	name int    // distinguishes objects that are written only once
}

// access is one command of an operation.
type access struct {
	object
	read   bool
	length int // of the object after the command, according to the reply; or noLength
}

const noLength = -1

// form is the way in which an operation is sent.
type form string

const (
	plain      form = "command"
	multi      form = "MULTI"
	script     form = "script"
	undeclared form = "script with undeclared keys"
	slowScript form = "slow script"
	function   form = "function"
)

type outcome string

const (
	unknown outcome = "unknown"
	acked   outcome = "acknowledged"
	refused outcome = "refused"
)

// op is an atomic operation.
type op struct {
	id       int // index in history.ops; ascending on each connection
	conn     int
	form     form
	accesses []access
	outcome  outcome
	err      string
	unread   bool // the client closed the connection without reading the reply

	// Logical times, or 0. seen is when a worker or subscriber first received the operation's ID.
	sent, answered, seen int
}

func (o *op) String() string {
	const maxShown = 6
	var b strings.Builder
	fmt.Fprintf(&b, "#%d (connection %d, time %d-%d, %s) %s", o.id, o.conn, o.sent, o.answered,
		strings.TrimSpace(string(o.outcome)+" "+o.err), o.form)
	for _, a := range o.accesses[:min(len(o.accesses), maxShown)] {
		fmt.Fprintf(&b, " %v=%d", a.command(o.id), a.length)
	}
	return b.String()
}

// writes reports whether o writes an object of one of the kinds.
func (o *op) writes(kinds ...kind) bool {
	return slices.ContainsFunc(o.accesses, func(a access) bool { return !a.read && slices.Contains(kinds, a.kind) })
}

func (o *op) writesKey() bool { return o.writes(list, text, stream, queue, value, field, member) }

// is reports whether o is a write of that kind outside a transaction or script.
func (o *op) is(k kind) bool { return o.form == plain && o.writes(k) }

// Faults says what may happen to the cluster during a run. The fewer faults, the more is checked.
type Faults int

const (
	// AnyFaults allows errors and unknown outcomes, and messages that are lost or reordered.
	AnyFaults Faults = iota
	// GracefulFaults are slot moves and graceful shutdowns. They may cut a pipeline short, but leave no gap in it.
	GracefulFaults
	// NoFaults requires that every command runs, even if its client reads no reply, and that every message arrives.
	NoFaults
)

// history is all that the clients of a run have seen.
type history struct {
	faults   Faults
	ops      []*op
	now      int              // logical time
	final    map[object][]int // the IDs in each object at the end, oldest first
	messages []int            // the IDs that the subscriber received
}

func (h *history) tick() int {
	h.now++
	return h.now
}

// mustApply reports whether o is guaranteed to have run in its turn.
func (h *history) mustApply(o *op) bool { return o.outcome == acked || h.faults == NoFaults }
