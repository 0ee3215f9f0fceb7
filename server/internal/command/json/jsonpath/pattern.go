package jsonpath

import (
	"regexp"
	"regexp/syntax"
	"strings"
	"unicode/utf8"
)

// Package regexp cannot be interrupted, so parsing, compiling and matching are each paid for in advance.
const (
	patternCost      = 200     // units for any pattern
	patternByteCost  = 16      // units for each of its bytes
	unicodeClassCost = 10_000  // units for \p, which copies and sorts a table
	lastFoldedRune   = 0x1ffff // ignoring case visits each character of a range up to here
	instructionCost  = 32      // units for compiling one instruction
	statesPerUnit    = 4       // a match visits at most instructions times bytes states, and usually few of them

	maxPatternCost    = 1 << 21 // units for parsing or for compiling, which also bounds their memory
	maxCachedPatterns = 64      // a document can supply any number
)

type pattern struct {
	re           *regexp.Regexp // nil if the pattern is invalid, and so matches nothing
	instructions int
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
	return p.re != nil && e.Spend(p.instructions*(len(subject)+1)/statesPerUnit) && p.re.Match(subject)
}

func (e *Evaluator) compilePattern(source string) *pattern {
	p := new(pattern)
	if !e.spendOnPattern(parseCost(source)) {
		return p
	}
	if tree, err := syntax.Parse(source, syntax.Perl); err == nil {
		if p.instructions = instructions(tree); e.spendOnPattern(p.instructions * instructionCost) {
			p.re, _ = regexp.Compile(source) // it has been parsed
		}
	}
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
