package lua

import (
	"fmt"
	"strings"
)

// token is a token type. A single-byte token is its own byte value.
type token int

const (
	tokenAnd token = iota + 257
	tokenBreak
	tokenDo
	tokenElse
	tokenElseif
	tokenEnd
	tokenFalse
	tokenFor
	tokenFunction
	tokenIf
	tokenIn
	tokenLocal
	tokenNil
	tokenNot
	tokenOr
	tokenRepeat
	tokenReturn
	tokenThen
	tokenTrue
	tokenUntil
	tokenWhile
	tokenConcat
	tokenDots
	tokenEqual
	tokenGreaterEqual
	tokenLessEqual
	tokenNotEqual
	tokenNumber
	tokenName
	tokenString
	tokenEOF
)

var tokenTexts = [...]string{
	"and", "break", "do", "else", "elseif", "end", "false", "for", "function", "if", "in", "local", "nil", "not", "or",
	"repeat", "return", "then", "true", "until", "while", "..", "...", "==", ">=", "<=", "~=", "<number>", "<name>", "<string>",
	"<eof>",
}

var reserved = func() map[string]token {
	words := map[string]token{}
	for t := tokenAnd; t <= tokenWhile; t++ {
		words[tokenTexts[t-tokenAnd]] = t
	}
	return words
}()

func (t token) String() string {
	switch {
	case t >= tokenAnd:
		return tokenTexts[t-tokenAnd]
	case isCntrl(byte(t)):
		return fmt.Sprintf("char(%d)", int(t))
	}
	return string([]byte{byte(t)})
}

// lexeme is a token with its value.
type lexeme struct {
	token token
	text  string // the identifier, or the string literal's value
	num   float64
	raw   string // source text, for error messages
}

type lexer struct {
	src   string
	pos   int
	line  int
	last  int // the line of the last lexeme that was consumed
	cur   lexeme
	ahead lexeme // lookahead; tokenEOF if there is none
	chunk *chunk
}

// syntaxError is the panic value of the lexer and parser.
type syntaxError string

func (l *lexer) failNear(near, format string, args ...any) {
	l.failHere("%s near '%s'", fmt.Sprintf(format, args...), cString(near))
}

func (l *lexer) failHere(format string, args ...any) {
	panic(syntaxError(fmt.Sprintf("%s:%d: ", l.chunk.syntaxName, l.line) + fmt.Sprintf(format, args...)))
}

// fail raises a syntax error near the current token.
func (l *lexer) fail(format string, args ...any) {
	near := l.cur.token.String()
	if l.cur.raw != "" {
		near = l.cur.raw
	}
	l.failNear(near, format, args...)
}

func (l *lexer) advance() {
	l.last = l.line
	l.chunk.tokens++
	if l.ahead.token != tokenEOF {
		l.cur, l.ahead = l.ahead, lexeme{token: tokenEOF}
		return
	}
	l.cur = l.read()
}

// peek returns the token after the current one.
func (l *lexer) peek() token {
	l.ahead = l.read()
	return l.ahead.token
}

// byteAt returns the byte at offset n from the current position, or 0 past the end.
func (l *lexer) byteAt(n int) byte {
	if l.pos+n < len(l.src) {
		return l.src[l.pos+n]
	}
	return 0
}

// lineEnd skips a newline sequence of one or two bytes.
func (l *lexer) lineEnd() {
	first := l.src[l.pos]
	l.pos++
	if next := l.byteAt(0); l.pos < len(l.src) && (next == '\n' || next == '\r') && next != first {
		l.pos++
	}
	l.line++
}

var twoByteTokens = map[string]token{"==": tokenEqual, "<=": tokenLessEqual, ">=": tokenGreaterEqual, "~=": tokenNotEqual, "..": tokenConcat}

func (l *lexer) read() lexeme {
	for l.pos < len(l.src) {
		c := l.src[l.pos]
		switch {
		case c == '\n' || c == '\r':
			l.lineEnd()
		case isSpace(c):
			l.pos++
		case c == '-' && l.byteAt(1) == '-':
			l.comment()
		case c == '[':
			if level, from := l.bracket(), l.pos; level >= 0 {
				text := l.longText(level, "string")
				return lexeme{token: tokenString, text: text, raw: l.src[from:l.pos]}
			} else if level < -1 {
				l.failNear(l.src[l.pos:l.pos-level], "invalid long string delimiter")
			}
			l.pos++
			return lexeme{token: '['}
		case c == '"' || c == '\'':
			return l.quoted(c)
		case isDigit(c) || c == '.' && isDigit(l.byteAt(1)):
			return l.number()
		case isAlpha(c) || c == '_':
			n := span(l.src[l.pos:], isWord)
			word := l.src[l.pos : l.pos+n]
			l.pos += n
			if t, ok := reserved[word]; ok {
				return lexeme{token: t}
			}
			return lexeme{token: tokenName, text: word, raw: word}
		case strings.HasPrefix(l.src[l.pos:], "..."):
			l.pos += 3
			return lexeme{token: tokenDots}
		default:
			if l.pos+2 <= len(l.src) {
				if t, ok := twoByteTokens[l.src[l.pos:l.pos+2]]; ok {
					l.pos += 2
					return lexeme{token: t}
				}
			}
			l.pos++
			return lexeme{token: token(c)}
		}
	}
	return lexeme{token: tokenEOF}
}

func isWord(c byte) bool { return isAlnum(c) || c == '_' }

func (l *lexer) comment() {
	l.pos += 2
	if l.byteAt(0) == '[' {
		if level := l.bracket(); level >= 0 {
			l.longText(level, "comment")
			return
		}
	}
	if n := strings.IndexAny(l.src[l.pos:], "\n\r"); n >= 0 {
		l.pos += n
	} else {
		l.pos = len(l.src)
	}
}

// bracket returns the level (number of "=") of the long bracket at the current position. If the second bracket is
// missing, it returns -1-level.
func (l *lexer) bracket() int {
	n := 0
	for l.byteAt(1+n) == '=' {
		n++
	}
	if l.byteAt(1+n) == l.src[l.pos] {
		return n
	}
	return -1 - n
}

// longText reads a long string or long comment.
func (l *lexer) longText(level int, what string) string {
	l.pos += level + 2
	if c := l.byteAt(0); l.pos < len(l.src) && (c == '\n' || c == '\r') {
		l.lineEnd()
	}
	var b strings.Builder
	from := l.pos
	for l.pos < len(l.src) {
		switch l.src[l.pos] {
		case '\n', '\r':
			b.WriteString(l.src[from:l.pos])
			b.WriteByte('\n')
			l.lineEnd()
			from = l.pos
		case ']':
			if l.bracket() == level {
				b.WriteString(l.src[from:l.pos])
				l.pos += level + 2
				return b.String()
			}
			l.pos++
		default:
			l.pos++
		}
	}
	l.failNear("<eof>", "unfinished long %s", what)
	return ""
}

var escapes = map[byte]byte{'a': '\a', 'b': '\b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t', 'v': '\v'}

func (l *lexer) quoted(quote byte) lexeme {
	l.pos++
	var b []byte
	for l.pos < len(l.src) {
		c := l.src[l.pos]
		switch {
		case c == quote:
			l.pos++
			return lexeme{token: tokenString, text: string(b), raw: string(quote) + string(b) + string(quote)}
		case c == '\n' || c == '\r':
			l.failNear(string(quote)+string(b), "unfinished string")
		case c != '\\':
			b = append(b, c)
			l.pos++
		case l.pos+1 == len(l.src):
			l.pos++
		default:
			l.pos++
			b = l.escape(quote, b)
		}
	}
	l.failNear("<eof>", "unfinished string")
	return lexeme{}
}

// escape reads what follows a backslash.
func (l *lexer) escape(quote byte, b []byte) []byte {
	c := l.src[l.pos]
	if c == '\n' || c == '\r' {
		l.lineEnd()
		return append(b, '\n')
	}
	if !isDigit(c) {
		l.pos++
		if to, ok := escapes[c]; ok {
			c = to
		}
		return append(b, c)
	}
	code := 0
	for i := 0; i < 3 && isDigit(l.byteAt(0)); i++ {
		code = code*10 + int(l.src[l.pos]-'0')
		l.pos++
	}
	if code > 255 {
		l.failNear(string(quote)+string(b), "escape sequence too large")
	}
	return append(b, byte(code))
}

func (l *lexer) number() lexeme {
	n := span(l.src[l.pos:], func(c byte) bool { return isDigit(c) || c == '.' })
	if l.byteAt(n)|0x20 == 'e' {
		n++
		if c := l.byteAt(n); c == '+' || c == '-' {
			n++
		}
	}
	n += span(l.src[min(l.pos+n, len(l.src)):], isWord)
	raw := l.src[l.pos : l.pos+n]
	f, ok := parseNumber(raw)
	l.pos += n
	if !ok {
		l.failNear(raw, "malformed number")
	}
	return lexeme{token: tokenNumber, num: f, raw: raw}
}
