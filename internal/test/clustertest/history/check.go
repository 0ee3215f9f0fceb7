package history

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// The rules that a history can break.
const (
	LostWrite       = "an acknowledged write is lost"
	PhantomValue    = "a value that nobody wrote"
	DuplicateWrite  = "a write was done twice"
	StaleRead       = "stale read"
	FutureRead      = "a read saw a later write"
	NotLinearizable = "the history is not linearizable"
	TimedOut        = "the linearizability check timed out"
	InvalidHistory  = "the history itself is wrong"
)

// shownOps is the number of operations that a violation shows as context.
const shownOps = 30

// Violation is a rule that a key's history breaks.
type Violation struct {
	Key, Rule, Detail string
	Ops               []*Op // surrounding operations, in call order
}

// String formats the violation and its operations on several lines.
func (v *Violation) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s: %s", v.Key, v.Rule, v.Detail)
	for _, o := range v.Ops {
		fmt.Fprintf(&b, "\n    %v", o)
	}
	return b.String()
}

// Check checks each key for linearizability, and returns at most one violation per key, sorted by key. The searches
// share the time budget, and one that times out counts as a violation.
func Check(ops []Op, budget time.Duration) []*Violation {
	keys := map[string][]*Op{}
	for i := range ops {
		keys[ops[i].Key] = append(keys[ops[i].Key], &ops[i])
	}
	names := make([]string, 0, len(keys))
	for name := range keys {
		names = append(names, name)
	}
	slices.Sort(names)
	var found []*Violation
	var searches []search
	for _, name := range names {
		list := keys[name]
		slices.SortStableFunc(list, byCall)
		kind, err := writeKind(list)
		if err != nil {
			found = append(found, &Violation{Key: name, Rule: InvalidHistory, Detail: err.Error()})
			continue
		}
		var s search
		var v *Violation
		switch kind {
		case Incr:
			s, v = checkCounter(list)
		case Append:
			v = checkList(list)
		default:
			s, v = checkRegister(list)
		}
		if v != nil {
			v.Key = name
			found = append(found, v)
		} else if len(s.ops) > 0 {
			s.key, s.all = name, list
			searches = append(searches, s)
		}
	}
	end := time.Now().Add(budget)
	for _, s := range searches {
		if v := s.run(time.Until(end)); v != nil {
			found = append(found, v)
		}
	}
	slices.SortStableFunc(found, func(a, b *Violation) int { return cmp.Compare(a.Key, b.Key) })
	return found
}

func byCall(a, b *Op) int { return cmp.Compare(a.Call, b.Call) }

// writeKind validates a key's operations and returns the one kind of write among them, or Get if there is none.
func writeKind(ops []*Op) (Kind, error) {
	kind := Get
	for _, o := range ops {
		if o.Outcome == Done && o.Return < o.Call {
			return 0, fmt.Errorf("returned before it was called: %v", o)
		}
		if o.Kind == Get || o.Kind == kind {
			continue
		}
		if kind != Get {
			return 0, fmt.Errorf("%v and %v of one key", kind, o.Kind)
		}
		kind = o.Kind
	}
	return kind, nil
}

// search is the input to the linearizability search for one key.
type search struct {
	key   string
	model porcupine.Model
	ops   []porcupine.Operation
	all   []*Op // the key's whole history, including operations left out of the search
}

// minBudget is the time that a search gets even if the budget is spent. Most take under a millisecond.
const minBudget = 100 * time.Millisecond

func (s *search) run(budget time.Duration) *Violation {
	switch porcupine.CheckOperationsTimeout(s.model, s.ops, max(budget, minBudget)) {
	case porcupine.Ok:
		return nil
	case porcupine.Illegal:
		return s.explain(max(budget, minBudget))
	default:
		return &Violation{Key: s.key, Rule: TimedOut, Detail: fmt.Sprintf("%d operations", len(s.ops)), Ops: around(s.all, s.all[len(s.all)-1])}
	}
}

// explain blames the earliest-returning operation that the longest partial linearization omits.
func (s *search) explain(budget time.Duration) *Violation {
	v := &Violation{Key: s.key, Rule: NotLinearizable}
	_, info := porcupine.CheckOperationsVerbose(s.model, s.ops, budget)
	longest := longestLinearization(&info)
	placed := map[*Op]bool{}
	for _, p := range longest {
		placed[p.Input.(input).Op] = true
	}
	var stuck *Op
	for _, o := range s.ops {
		op := o.Input.(input).Op
		if !placed[op] && (stuck == nil || op.returned() < stuck.returned()) {
			stuck = op
		}
	}
	v.Detail = fmt.Sprintf("%d of %d operations are linearizable, but not%s", len(longest), len(s.ops), stuck)
	v.Ops = around(s.all, stuck)
	return v
}

func longestLinearization(info *porcupine.LinearizationInfo) (longest []porcupine.Operation) {
	for _, partition := range info.PartialLinearizationsOperations() {
		for _, order := range partition {
			if len(order) > len(longest) {
				longest = order
			}
		}
	}
	return longest
}

// around returns the operations surrounding o.
func around(ops []*Op, o *Op) []*Op {
	at := slices.Index(ops, o)
	from := max(0, at-shownOps*2/3)
	return ops[from:min(len(ops), from+shownOps)]
}

// input is the input type of the porcupine models.
type input struct {
	*Op
	unknown int // index among the key's INCRs of unknown outcome, or -1
}

func operation(o *Op, unknown int, returned time.Duration) porcupine.Operation {
	return porcupine.Operation{ClientId: o.Client, Input: input{o, unknown}, Call: int64(o.Call), Return: int64(returned)}
}

// lastRead returns the last successful read if it began after all acknowledged writes had returned, and otherwise nil.
func lastRead(ops []*Op) *Op {
	var written time.Duration
	for _, o := range ops {
		if o.Kind != Get && o.Outcome == Done {
			written = max(written, o.Return)
		}
	}
	for _, o := range slices.Backward(ops) {
		if o.Kind == Get && o.Outcome == Done {
			if o.Call < written {
				return nil
			}
			return o
		}
	}
	return nil
}
