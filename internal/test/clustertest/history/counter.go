package history

import (
	"fmt"
	"strconv"

	"github.com/anishathalye/porcupine"
)

// checkCounter runs the cheap checks on a counter and prepares the search. INCRs of unknown outcome are
// interchangeable, so the model applies them only in call order. Otherwise the search would try all their subsets.
func checkCounter(ops []*Op) (search, *Violation) {
	var acked, unknown int64
	answers := map[int64]*Op{}
	s := search{model: counterModel(answers)}
	for _, o := range ops {
		switch {
		case o.Kind == Incr && o.Outcome == Unknown:
			s.ops = append(s.ops, operation(o, int(unknown), never))
			unknown++
		case o.Kind == Incr && o.Outcome == Done:
			acked++
			if other := answers[o.N]; other != nil {
				return search{}, &Violation{Rule: LostWrite, Detail: fmt.Sprintf("two INCRs returned %d: %v", o.N, other), Ops: around(ops, o)}
			}
			answers[o.N] = o
			s.ops = append(s.ops, operation(o, -1, o.Return))
		case o.Outcome == Done:
			if _, err := counterValue(o); err != nil {
				return search{}, &Violation{Rule: PhantomValue, Detail: err.Error(), Ops: around(ops, o)}
			}
			s.ops = append(s.ops, operation(o, -1, o.Return))
		}
	}
	last := lastRead(ops)
	if last == nil {
		return s, nil
	}
	switch n, _ := counterValue(last); {
	case n < acked:
		return search{}, &Violation{Rule: LostWrite, Detail: fmt.Sprintf("%d INCRs were acknowledged, and the counter is %d", acked, n), Ops: around(ops, last)}
	case n > acked+unknown:
		return search{}, &Violation{
			Rule: DuplicateWrite, Detail: fmt.Sprintf("the counter is %d after %d acknowledged INCRs and %d of unknown outcome", n, acked, unknown), Ops: around(ops, last),
		}
	}
	return s, nil
}

func counterValue(o *Op) (int64, error) {
	if o.Null {
		return 0, nil
	}
	n, err := strconv.ParseInt(o.Value, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("a counter is %q", abridged(o.Value))
	}
	return n, nil
}

type counterState struct {
	n       int64
	unknown int // number of applied INCRs of unknown outcome
}

// counterModel never lets an INCR of unknown outcome produce a value that an acknowledged one returned. That cannot
// succeed, but with many concurrent INCRs the search would need exponential time to find out.
func counterModel(answers map[int64]*Op) porcupine.Model {
	return porcupine.Model{
		Init: func() any { return counterState{} },
		Step: func(state, in, _ any) (bool, any) {
			c, o := state.(counterState), in.(input)
			switch {
			case o.Kind == Get:
				n, err := counterValue(o.Op)
				return err == nil && n == c.n, c
			case o.unknown >= 0:
				return o.unknown == c.unknown && answers[c.n+1] == nil, counterState{c.n + 1, c.unknown + 1}
			default:
				return o.N == c.n+1, counterState{c.n + 1, c.unknown}
			}
		},
	}
}
