package history

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// checkList checks a list for linearizability without a search. Tokens are unique and equally wide, so the replies
// determine the order. An APPEND's position follows from the longest value read, or from the length it returned. A read
// follows the last token it saw. It remains to check that this order respects real time.
func checkList(ops []*Op) *Violation {
	tokens, width, v := tokensOf(ops)
	if v != nil {
		return v
	}
	longest, v := longestRead(ops)
	if v != nil {
		return v
	}
	positions := map[*Op]int{} // 1-based token position of each APPEND
	if longest != nil {
		if v := locateTokens(ops, longest, tokens, width, positions); v != nil {
			return v
		}
	}
	for _, o := range tokens {
		if o.Outcome == Done {
			if v := locateAcked(ops, o, longest, width, positions); v != nil {
				return v
			}
		}
	}
	return checkTimes(ops, width, positions)
}

// tokensOf indexes the APPENDs by token.
func tokensOf(ops []*Op) (tokens map[string]*Op, width int, v *Violation) {
	tokens = map[string]*Op{}
	for _, o := range ops {
		if o.Kind != Append {
			continue
		}
		if width == 0 {
			width = len(o.Arg)
		}
		if len(o.Arg) != width || width == 0 || tokens[o.Arg] != nil {
			return nil, 0, &Violation{Rule: InvalidHistory, Detail: "a token of another width, or used before: " + o.String()}
		}
		tokens[o.Arg] = o
	}
	return tokens, width, nil
}

// longestRead returns the read with the longest value, of which all other values must be prefixes.
func longestRead(ops []*Op) (longest *Op, v *Violation) {
	for _, o := range ops {
		if o.Kind == Get && o.Outcome == Done && (longest == nil || len(o.Value) > len(longest.Value)) {
			longest = o
		}
	}
	for _, o := range ops {
		if o.Kind == Get && o.Outcome == Done && !strings.HasPrefix(longest.Value, o.Value) {
			return nil, &Violation{Rule: LostWrite, Detail: contradiction(o, longest), Ops: around(ops, o)}
		}
	}
	return longest, nil
}

// contradiction describes where two reads diverge.
func contradiction(o, longest *Op) string {
	n := 0
	for n < len(o.Value) && n < len(longest.Value) && o.Value[n] == longest.Value[n] {
		n++
	}
	const shown = 44 // bytes shown of each value
	part := func(v string) string { return v[min(n, len(v)):min(n+shown, len(v))] }
	return fmt.Sprintf("two reads contradict each other from byte %d on, %q and %q:\n  %v\n  %v", n, part(o.Value), part(longest.Value), o, longest)
}

// locateTokens records the position of each APPEND that appears in the longest value.
func locateTokens(ops []*Op, longest *Op, tokens map[string]*Op, width int, positions map[*Op]int) *Violation {
	value := longest.Value
	for n := 1; len(value) > 0; n++ {
		token := value[:min(width, len(value))]
		value = value[len(token):]
		o := tokens[token]
		switch {
		case o == nil:
			return &Violation{Rule: PhantomValue, Detail: fmt.Sprintf("token %d, %q", n, token), Ops: around(ops, longest)}
		case o.Outcome == Failed:
			return &Violation{Rule: PhantomValue, Detail: "an APPEND that was refused took effect: " + o.String(), Ops: around(ops, longest)}
		case positions[o] != 0:
			return &Violation{Rule: DuplicateWrite, Detail: fmt.Sprintf("tokens %d and %d are both of %v", positions[o], n, o), Ops: around(ops, o)}
		}
		positions[o] = n
	}
	return nil
}

// locateAcked checks an acknowledged APPEND's position against the length it returned, or derives it from that.
func locateAcked(ops []*Op, o, longest *Op, width int, positions map[*Op]int) *Violation {
	n, read := positions[o]
	switch {
	case read && int64(n*width) != o.N:
		return &Violation{Rule: LostWrite, Detail: fmt.Sprintf("its token ends at byte %d, not at the returned length: %v", n*width, o), Ops: around(ops, o)}
	case read:
	case o.N <= 0 || o.N%int64(width) != 0:
		return &Violation{Rule: PhantomValue, Detail: "a length that no tokens have: " + o.String(), Ops: around(ops, o)}
	case longest != nil && o.N <= int64(len(longest.Value)):
		return &Violation{Rule: LostWrite, Detail: fmt.Sprintf("another token stands in its place: %v", o), Ops: around(ops, o)}
	case longest != nil && o.Return < longest.Call:
		return &Violation{Rule: LostWrite, Detail: fmt.Sprintf("%v is not in the longest value: %v", o, longest), Ops: around(ops, o)}
	default:
		positions[o] = int(o.N / int64(width))
	}
	return nil
}

// checkTimes checks that no operation was called after one that follows it in the order had returned.
func checkTimes(ops []*Op, width int, positions map[*Op]int) *Violation {
	type placed struct {
		*Op
		n    int // list length after the operation, in tokens
		read int // 0 for the APPEND, 1 for the reads that come after it
	}
	var order []placed
	for _, o := range ops {
		if n := positions[o]; n > 0 {
			order = append(order, placed{o, n, 0})
		} else if o.Kind == Get && o.Outcome == Done {
			order = append(order, placed{o, len(o.Value) / max(width, 1), 1})
		}
	}
	slices.SortStableFunc(order, func(a, b placed) int { return cmp.Or(cmp.Compare(a.n, b.n), cmp.Compare(a.read, b.read)) })
	first := never   // earliest return among the operations ordered after group
	var by *Op       // the operation with that return time
	group := []*Op{} // operations at one position; reads of the same value are unordered
	settle := func() {
		for _, o := range group {
			if r := o.returned(); r < first {
				first, by = r, o
			}
		}
		group = group[:0]
	}
	for i := len(order) - 1; i >= 0; i-- {
		p := order[i]
		if i+1 < len(order) && (order[i+1].n != p.n || order[i+1].read != p.read) {
			settle()
		} else if i+1 < len(order) && p.read == 0 {
			return &Violation{Rule: LostWrite, Detail: fmt.Sprintf("two APPENDs returned the same length: %v", p.Op), Ops: around(ops, p.Op)}
		}
		if p.Call > first {
			return timesViolation(ops, p.Op, by, first)
		}
		group = append(group, p.Op)
	}
	return nil
}

// timesViolation builds the violation for an operation o that is ordered before one that returned before o was called.
func timesViolation(ops []*Op, o, by *Op, at time.Duration) *Violation {
	rule := StaleRead
	switch {
	case o == lastRead(ops):
		rule = LostWrite // no later read saw the write
	case o.Kind == Append && by.Kind == Get:
		rule = FutureRead
	case o.Kind == Append:
		rule = NotLinearizable
	}
	return &Violation{Rule: rule, Detail: fmt.Sprintf("%v; it was called after %.4f, when this had returned: %v", o, at.Seconds(), by), Ops: around(ops, o)}
}
