package lua

const (
	maxCaptures = 32
	// maxPatternDepth bounds the matcher's recursion. Each repetition and capture adds a level.
	maxPatternDepth = 20000
	// stepsBetweenChecks is how many bytes the matcher examines between checks for a stop or timeout.
	stepsBetweenChecks = 1 << 14
)

// Sentinel capture lengths.
const (
	unfinished = -1
	position   = -2
)

// matcher is a backtracking matcher for Lua patterns. In its methods, s indexes src and p indexes pat.
type matcher struct {
	c        *Call
	src, pat string
	level    int
	captures [maxCaptures]struct{ from, len int }
	steps    int
	depth    int
}

func (c *Call) newMatcher(src, pat string) *matcher {
	return &matcher{c: c, src: src, pat: cString(pat)}
}

// patByte returns pat[p], or 0 past the end.
func (m *matcher) patByte(p int) byte {
	if p < len(m.pat) {
		return m.pat[p]
	}
	return 0
}

func (m *matcher) step() { m.addSteps(1) }

// addSteps counts n examined bytes, and periodically checks for a stop or timeout.
func (m *matcher) addSteps(n int) {
	if m.steps += n; m.steps >= stepsBetweenChecks {
		m.steps = 0
		m.c.Look()
	}
}

// classEnd returns the end of the character class at p: a literal, a %-escape or a [set].
func (m *matcher) classEnd(p int) int {
	switch m.pat[p] {
	case '%':
		if p+1 == len(m.pat) {
			m.c.Errorf("malformed pattern (ends with '%%')")
		}
		return p + 2
	case '[':
		p++
		if m.patByte(p) == '^' {
			p++
		}
		for first := true; first || m.patByte(p) != ']'; first = false {
			if p >= len(m.pat) {
				m.c.Errorf("malformed pattern (missing ']')")
			}
			if m.pat[p] == '%' && p+1 < len(m.pat) {
				p++
			}
			p++
		}
	}
	return p + 1
}

// inClass reports whether c is of a class such as %a. Other bytes stand for themselves.
func inClass(c, class byte) bool {
	var in bool
	switch class | 0x20 {
	case 'a':
		in = isAlpha(c)
	case 'c':
		in = isCntrl(c)
	case 'd':
		in = isDigit(c)
	case 'l':
		in = isLower(c)
	case 'p':
		in = isPunct(c)
	case 's':
		in = isSpace(c)
	case 'u':
		in = isUpper(c)
	case 'w':
		in = isAlnum(c)
	case 'x':
		in = isHex(c)
	case 'z':
		in = c == 0
	default:
		return c == class
	}
	if !isAlpha(class) {
		return c == class
	}
	return in != isUpper(class)
}

// inSet reports whether c is in the set pat[p:end].
func (m *matcher) inSet(c byte, p, end int) bool {
	p++
	in, last := true, end-1 // last is the index of ]
	if m.pat[p] == '^' {
		in = false
		p++
	}
	for ; p < last; p++ {
		switch {
		case m.pat[p] == '%':
			p++
			if inClass(c, m.patByte(p)) {
				return in
			}
		case m.pat[p+1] == '-' && p+2 < last:
			if m.pat[p] <= c && c <= m.pat[p+2] {
				return in
			}
			p += 2
		case m.pat[p] == c:
			return in
		}
	}
	return !in
}

// singleMatch reports whether src[s] matches the class pat[p:end].
func (m *matcher) singleMatch(s, p, end int) bool {
	m.step()
	if s >= len(m.src) {
		return false
	}
	c := m.src[s]
	switch m.pat[p] {
	case '.':
		return true
	case '%':
		return inClass(c, m.pat[p+1])
	case '[':
		return m.inSet(c, p, end)
	}
	return m.pat[p] == c
}

// match matches pat[p:] at src[s:], and returns the end of the match or -1.
func (m *matcher) match(s, p int) int {
	if m.depth++; m.depth > maxPatternDepth {
		m.c.Errorf("pattern too complex")
	}
	defer func() { m.depth-- }()
	m.step()
	for p < len(m.pat) {
		switch next := m.patByte(p + 1); {
		case m.pat[p] == '(' && next == ')':
			return m.open(s, p+2, position)
		case m.pat[p] == '(':
			return m.open(s, p+1, unfinished)
		case m.pat[p] == ')':
			return m.close(s, p+1)
		case m.pat[p] == '$' && p+1 == len(m.pat):
			if s == len(m.src) {
				return s
			}
			return -1
		case m.pat[p] == '%' && next == 'b':
			if s = m.balance(s, p+2); s < 0 {
				return -1
			}
			p += 4
			continue
		case m.pat[p] == '%' && next == 'f':
			if p += 2; m.patByte(p) != '[' {
				m.c.Errorf("missing '[' after '%%f' in pattern")
			}
			end := m.classEnd(p)
			if m.inSet(m.srcByte(s-1), p, end) || !m.inSet(m.srcByte(s), p, end) {
				return -1
			}
			p = end
			continue
		case m.pat[p] == '%' && isDigit(next):
			if s = m.matchBackref(s, next); s < 0 {
				return -1
			}
			p += 2
			continue
		}
		end := m.classEnd(p)
		switch m.patByte(end) {
		case '?':
			if m.singleMatch(s, p, end) {
				if to := m.match(s+1, end+1); to >= 0 {
					return to
				}
			}
			p = end + 1
		case '*':
			return m.maxExpand(s, p, end)
		case '+':
			if !m.singleMatch(s, p, end) {
				return -1
			}
			return m.maxExpand(s+1, p, end)
		case '-':
			for {
				if to := m.match(s, end+1); to >= 0 {
					return to
				}
				if !m.singleMatch(s, p, end) {
					return -1
				}
				s++
			}
		default:
			if !m.singleMatch(s, p, end) {
				return -1
			}
			s, p = s+1, end
		}
	}
	return s
}

// srcByte returns src[s], or 0 if s is out of range.
func (m *matcher) srcByte(s int) byte {
	if s >= 0 && s < len(m.src) {
		return m.src[s]
	}
	return 0
}

// maxExpand repeats the class pat[p:end] greedily, backtracking until the rest of the pattern matches.
func (m *matcher) maxExpand(s, p, end int) int {
	n := 0
	for m.singleMatch(s+n, p, end) {
		n++
	}
	for ; n >= 0; n-- {
		if to := m.match(s+n, end+1); to >= 0 {
			return to
		}
	}
	return -1
}

func (m *matcher) open(s, p, length int) int {
	if m.level == maxCaptures {
		m.c.Errorf("too many captures")
	}
	m.captures[m.level].from, m.captures[m.level].len = s, length
	m.level++
	to := m.match(s, p)
	if to < 0 {
		m.level--
	}
	return to
}

func (m *matcher) close(s, p int) int {
	i := m.level - 1
	for i >= 0 && m.captures[i].len != unfinished {
		i--
	}
	if i < 0 {
		m.c.Errorf("invalid pattern capture")
	}
	m.captures[i].len = s - m.captures[i].from
	to := m.match(s, p)
	if to < 0 {
		m.captures[i].len = unfinished
	}
	return to
}

// balance matches a balanced pair of delimiters, for %b.
func (m *matcher) balance(s, p int) int {
	if p+1 >= len(m.pat) {
		m.c.Errorf("unbalanced pattern")
	}
	if m.srcByte(s) != m.pat[p] || s >= len(m.src) {
		return -1
	}
	for i, open := s+1, 1; i < len(m.src); i++ {
		m.step()
		switch m.src[i] {
		case m.pat[p+1]:
			if open--; open == 0 {
				return i + 1
			}
		case m.pat[p]:
			open++
		}
	}
	return -1
}

// matchBackref matches a back-reference such as %1.
func (m *matcher) matchBackref(s int, digit byte) int {
	i := int(digit) - '1'
	if i < 0 || i >= m.level || m.captures[i].len == unfinished {
		m.c.Errorf("invalid capture index")
	}
	n := m.captures[i].len
	if n < 0 { // a position capture has no text
		return -1
	}
	if n > len(m.src)-s {
		return -1
	}
	m.addSteps(n)
	if from := m.captures[i].from; m.src[s:s+n] == m.src[from:from+n] {
		return s + n
	}
	return -1
}

// capture returns capture number i of a match from s to end. Without captures, the whole match is the first.
func (m *matcher) capture(i, s, end int) Value {
	if i >= m.level {
		if i != 0 {
			m.c.Errorf("invalid capture index")
		}
		return m.c.Part(m.src[s:end])
	}
	switch found := m.captures[i]; found.len {
	case unfinished:
		m.c.Errorf("unfinished capture")
		return Nil
	case position:
		return Int(found.from + 1)
	default:
		return m.c.Part(m.src[found.from : found.from+found.len])
	}
}

// appendCaptures appends the captures to vs. If there are none and whole is set, it appends the whole match.
func (m *matcher) appendCaptures(vs []Value, whole bool, s, end int) []Value {
	n := m.level
	if n == 0 && whole {
		n = 1
	}
	for i := range n {
		v := m.capture(i, s, end)
		m.c.Keep(v)
		vs = append(vs, v)
	}
	return vs
}
