package jsonpath

import (
	"bytes"
	"math/bits"
	"regexp/syntax"
	"strings"
	"unicode/utf8"
)

// Parsing and compiling cannot be interrupted, so each is paid for in advance.
const (
	patternCost      = 200     // units for any pattern
	patternByteCost  = 16      // units for each of its bytes
	unicodeClassCost = 10_000  // units for \p, which copies and sorts a table
	lastFoldedRune   = 0x1ffff // ignoring case visits each character of a range up to here
	instructionCost  = 32      // units for compiling one instruction
	statesPerUnit    = 2       // that a match visits

	maxPatternCost    = 1 << 21 // units for parsing or for compiling, which also bounds their memory
	maxCachedPatterns = 64      // a document can supply any number
)

type pattern struct {
	prog     *syntax.Prog // nil if the pattern is invalid, and so matches nothing
	prefix   []byte       // of every match
	anchored bool         // at the start of the subject

	now, next []uint32 // states to visit before and after the current character
	round     int      // counts the characters of all subjects
	visited   []int    // the last round of each state
}

func (e *Evaluator) match(source, subject []byte) bool {
	p := e.patterns[string(source)]
	if p == nil {
		if e.patterns == nil || len(e.patterns) == maxCachedPatterns {
			e.patterns = make(map[string]*pattern)
		}
		p = e.compilePattern(string(source))
		e.patterns[string(source)] = p
	}
	return p.prog != nil && e.simulate(p, subject)
}

// simulate runs a pattern's NFA, and pays for the states that it visits. Package regexp cannot be interrupted, and
// paying in advance for its worst case would refuse everyday patterns such as ^[a-z]{1,255}$.
func (e *Evaluator) simulate(p *pattern, subject []byte) bool {
	const edge rune = -1 // precedes and follows the subject
	p.now = p.now[:0]
	for before := edge; ; {
		if len(p.now) == 0 {
			at := bytes.Index(subject, p.prefix)
			if at < 0 || p.anchored && before != edge {
				return false
			}
			subject = subject[at:] // no assertion precedes a prefix, so before may be stale
		}
		r, size := utf8.DecodeRune(subject)
		if size == 0 {
			r = edge
		}
		matched, states := p.advance(before, r)
		if !e.Spend(1+states/statesPerUnit) || matched || r == edge {
			return matched
		}
		before, subject = r, subject[size:]
	}
}

// advance consumes r, unless a match ends before it, and counts the visited states.
func (p *pattern) advance(before, r rune) (matched bool, states int) {
	now, next := append(p.now, uint32(p.prog.Start)), p.next[:0]
	for p.round++; len(now) > 0 && !matched; states++ {
		state := now[len(now)-1]
		if now = now[:len(now)-1]; p.visited[state] == p.round {
			continue
		}
		p.visited[state] = p.round
		switch inst := &p.prog.Inst[state]; inst.Op {
		case syntax.InstFail:
		case syntax.InstMatch:
			matched = true
		case syntax.InstAlt, syntax.InstAltMatch:
			now = append(now, inst.Out, inst.Arg)
		case syntax.InstNop, syntax.InstCapture:
			now = append(now, inst.Out)
		case syntax.InstEmptyWidth:
			if inst.MatchEmptyWidth(before, r) {
				now = append(now, inst.Out)
			}
		default:
			if states += bits.Len(uint(len(inst.Rune) / 4)); inst.MatchRune(r) { // a large class needs a binary search
				next = append(next, inst.Out)
			}
		}
	}
	p.now, p.next = next, now
	return matched, states
}

func (e *Evaluator) compilePattern(source string) *pattern {
	p := new(pattern)
	if !e.spendOnPattern(parseCost(source)) {
		return p
	}
	tree, err := syntax.Parse(source, syntax.Perl)
	if err != nil || !e.spendOnPattern(instructions(tree)*instructionCost) {
		return p
	}
	p.prog, _ = syntax.Compile(tree.Simplify()) // never fails
	prefix, _ := p.prog.Prefix()
	p.prefix, p.anchored = []byte(prefix), p.prog.StartCond()&syntax.EmptyBeginText != 0
	p.visited = make([]int, len(p.prog.Inst))
	return p
}

func (e *Evaluator) spendOnPattern(units int) bool {
	if units > maxPatternCost {
		e.Budget = 0
	}
	return e.Spend(units)
}

func parseCost(source string) int {
	classes := strings.Count(source, `\p`) + strings.Count(source, `\P`)
	cost := patternCost + len(source)*patternByteCost + classes*unicodeClassCost
	if !strings.Contains(source, "(?") {
		return cost
	}
	for afterDash := range strings.SplitSeq(source, "-") {
		last, _ := utf8.DecodeRuneInString(afterDash)
		if strings.HasPrefix(afterDash, `\x{`) {
			last = lastFoldedRune
		}
		if afterDash != "" {
			cost += 3 * int(min(last, lastFoldedRune))
		}
	}
	return cost
}

// instructions estimates the size of a pattern's program.
func instructions(re *syntax.Regexp) int {
	if re.Op == syntax.OpLiteral {
		return len(re.Rune)
	}
	n := 1
	for _, sub := range re.Sub {
		n += instructions(sub)
	}
	if re.Op == syntax.OpRepeat {
		n *= max(re.Min, re.Max, 1)
	}
	return n
}
