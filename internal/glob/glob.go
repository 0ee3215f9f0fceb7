// Package glob matches names against patterns as Redis does, in KEYS, SCAN and CONFIG GET.
package glob

// maxWork limits the steps of one match to about 0.1 s, which suffices for any pattern and text of a few thousand
// bytes. A match that exceeds it fails. Redis has no such limit.
const maxWork = 1 << 25

// Match reports whether all of text matches pattern, by Redis's rules:
//   - ? matches any byte, and * any number of bytes.
//   - [abc] matches a set, [a-c] or [c-a] a range, and [^...] the complement. An unclosed class ends with the pattern.
//   - \ escapes the next byte, also in a class. Any other byte matches itself.
//
// Match backtracks only to the last *, so it takes O(len(pattern) * len(text)) steps. An empty text matches only the
// empty pattern, so callers must special-case "*".
func Match(pattern, text []byte) bool {
	matches, _ := MatchWithin(pattern, text, maxWork)
	return matches
}

// MatchWithin is like [Match] with a custom step limit. A step examines one byte of the pattern. If steps exceeds
// bound, the match was abandoned.
func MatchWithin(pattern, text []byte, bound int) (matches bool, steps int) {
	var (
		p, t     int
		star     = -1 // position after the last * in the pattern
		starText int  // position in text at which matching resumes after that *
	)
	if len(text) == 0 {
		return len(pattern) == 0, 0
	}
	for ; t < len(text); steps++ {
		if steps > bound {
			return false, steps
		}
		if p < len(pattern) && pattern[p] == '*' {
			if p++; p == len(pattern) {
				return true, steps
			}
			star, starText = p, t
			continue
		}
		if p < len(pattern) {
			n, ok := matchOne(pattern[p:], text[t])
			if steps += n - 1; ok {
				p += n
				t++
				continue
			}
		}
		if star < 0 {
			return false, steps
		}
		starText++
		p, t = star, starText
	}
	for ; p < len(pattern) && pattern[p] == '*'; p++ {
		steps++
	}
	return p == len(pattern), steps
}

// matchOne matches c against the first element of p, which must exist and not be *. n is the element's length.
func matchOne(p []byte, c byte) (n int, ok bool) {
	switch {
	case p[0] == '?':
		return 1, true
	case p[0] == '[':
		return matchClass(p, c)
	case p[0] == '\\' && len(p) >= 2:
		return 2, p[1] == c
	}
	return 1, p[0] == c
}

func matchClass(p []byte, c byte) (n int, ok bool) {
	i := 1
	not := i < len(p) && p[i] == '^'
	if not {
		i++
	}
	match := false
	for i < len(p) && p[i] != ']' {
		switch {
		case p[i] == '\\' && len(p)-i >= 2:
			i++
			match = match || p[i] == c
		case len(p)-i >= 3 && p[i+1] == '-':
			lo, hi := min(p[i], p[i+2]), max(p[i], p[i+2])
			i += 2
			match = match || lo <= c && c <= hi
		default:
			match = match || p[i] == c
		}
		i++
	}
	if i < len(p) {
		i++ // the closing bracket
	}
	return i, match != not
}
