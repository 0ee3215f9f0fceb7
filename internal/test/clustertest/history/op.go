// Package history checks recorded client operations for linearizability. Each key must keep one of three roles:
//
//	register   SET of unique values, and GET
//	counter    INCR and GET
//	list       APPEND of unique tokens of equal width, and GET
//
// Cheap checks for lost, duplicated and phantom writes run first, because they give clear messages. Registers and
// counters then go to porcupine, which implements Wing and Gong's search with Lowe's memoization. The search has a time
// limit, because the problem is NP-hard. [CheckTxns] checks multi-key transactions.
//
// An operation of unknown outcome may take effect at any time after its call, or never.
package history

import (
	"fmt"
	"math"
	"strconv"
	"time"
)

// Kind is the command of an operation.
type Kind uint8

// The kinds of operations.
const (
	Get Kind = iota
	Set
	Incr
	Append
)

var kindNames = [...]string{Get: "GET", Set: "SET", Incr: "INCR", Append: "APPEND"}

// String returns the command's name.
func (k Kind) String() string { return kindNames[k] }

// Outcome is what the client knows of an operation's effect.
type Outcome uint8

// The outcomes of an operation.
const (
	Done    Outcome = iota // acknowledged
	Failed                 // rejected or never sent, so it has no effect
	Unknown                // sent, but with no reply or an ambiguous error
)

// never is the return time of an unacknowledged operation.
const never = time.Duration(math.MaxInt64)

// Op is one client operation. All times come from one monotonic clock.
type Op struct {
	Client  int
	Kind    Kind
	Key     string
	Arg     string // argument of SET or APPEND
	Outcome Outcome
	Value   string // result of GET
	Null    bool   // GET found no key
	N       int64  // result of INCR or APPEND
	Call    time.Duration
	Return  time.Duration // when the reply arrived; valid only if Outcome is Done
}

// String shows the operation on one line.
func (o *Op) String() string {
	s := fmt.Sprintf("%10.4f", o.Call.Seconds())
	if o.Outcome == Done {
		s += fmt.Sprintf(" .. %.4f", o.Return.Seconds())
	} else {
		s += " .. ?"
	}
	s += fmt.Sprintf(" client %d: %v %s", o.Client, o.Kind, o.Key)
	if o.Arg != "" {
		s += " " + o.Arg
	}
	switch {
	case o.Outcome == Failed:
		return s + " failed"
	case o.Outcome == Unknown:
		return s + " unknown"
	case o.Kind == Set:
		return s + " -> OK"
	case o.Kind != Get:
		return s + " -> " + strconv.FormatInt(o.N, 10)
	case o.Null:
		return s + " -> nothing"
	default:
		return s + " -> " + abridged(o.Value)
	}
}

// abridged shortens a long value to its end, which holds the most recent tokens.
func abridged(v string) string {
	const shown = 48 // trailing bytes to keep
	if len(v) <= shown {
		return v
	}
	return fmt.Sprintf("(%d bytes) ...%s", len(v), v[len(v)-shown:])
}

// returned gives the latest time at which the operation can have taken effect.
func (o *Op) returned() time.Duration {
	if o.Outcome != Done {
		return never
	}
	return o.Return
}
