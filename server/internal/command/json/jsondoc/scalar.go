package jsondoc

import (
	"bytes"
	"math"
	"strconv"
	"strings"
)

// AppendNull appends the value null.
func AppendNull(dst []byte) Value { return append(dst, tagNull) }

// AppendBool appends a Boolean.
func AppendBool(dst []byte, b bool) Value {
	if b {
		return append(dst, tagTrue)
	}
	return append(dst, tagFalse)
}

// AppendInt appends an Integer.
func AppendInt(dst []byte, n int64) Value {
	return finishNumber(strconv.AppendInt(append(dst, tagInteger), n, 10), len(dst))
}

func appendUnsigned(dst []byte, n uint64) Value {
	return finishNumber(strconv.AppendUint(append(dst, tagInteger), n, 10), len(dst))
}

// AppendFloat appends a finite Float, in the shortest text that identifies it.
func AppendFloat(dst []byte, f float64) Value {
	start := len(dst)
	dst = append(dst, tagFloat)
	if abs := math.Abs(f); abs == 0 || abs >= 1e-5 && abs < 1e16 {
		if dst = strconv.AppendFloat(dst, f, 'f', -1, 64); f == math.Trunc(f) {
			dst = append(dst, ".0"...)
		}
		return finishNumber(dst, start)
	}
	dst = strconv.AppendFloat(dst, f, 'e', -1, 64)
	at := bytes.LastIndexByte(dst, 'e') + 1
	if dst[at] == '-' {
		at++
	}
	return finishNumber(append(dst[:at], bytes.TrimLeft(dst[at:], "+0")...), start)
}

func finishNumber(dst []byte, start int) []byte {
	dst[start] += byte(len(dst) - start - 1)
	return dst
}

// IsFinite reports whether JSON can represent f.
func IsFinite(f float64) bool { return math.Abs(f) <= math.MaxFloat64 }

// Int returns the value of an Integer, unless it exceeds an int64.
func (v Value) Int() (n int64, ok bool) {
	if v.Kind() != Integer {
		return 0, false
	}
	n, err := strconv.ParseInt(string(v.Text()), 10, 64)
	return n, err == nil
}

// Float returns the value of any number.
func (v Value) Float() float64 {
	f, _ := parseFloat(v.Text()) // stored numbers are valid
	return f
}

func appendStringHeader(dst []byte, length int) []byte {
	if length <= maxShortString {
		return append(dst, byte(tagString+length))
	}
	return appendUint(append(dst, tagLongString), 4, maxHeader+length)
}

// appendStringText appends a String whose text is escaped already.
func appendStringText(dst, text []byte) []byte {
	return append(appendStringHeader(dst, len(text)), text...)
}

// AppendString appends a String with the content s, which must be valid UTF-8.
func AppendString(dst, s []byte) Value { return finishString(AppendEscaped(begin(dst), s), len(dst)) }

func finishString(dst []byte, start int) []byte {
	return appendStringText(dst[:start], dst[start+maxHeader:])
}

// The characters that have short escapes, and the letters of those.
const (
	escapedBytes  = "\"\\\b\f\n\r\t"
	escapeLetters = `"\bfnrt`
	hexDigits     = "0123456789abcdef"
)

// AppendEscaped appends s in the form of [Value.Text], which escapes only what JSON requires.
func AppendEscaped(dst, s []byte) []byte {
	from := 0
	for i, c := range s {
		if c >= ' ' && c != '"' && c != '\\' {
			continue
		}
		dst, from = append(dst, s[from:i]...), i+1
		if n := strings.IndexByte(escapedBytes, c); n >= 0 {
			dst = append(dst, '\\', escapeLetters[n])
		} else {
			dst = append(dst, '\\', 'u', '0', '0', hexDigits[c>>4], hexDigits[c&15])
		}
	}
	return append(dst, s[from:]...)
}

// unescape decodes the escape at the start of a stored text, and returns the text after it.
func unescape(text []byte) (c byte, rest []byte) {
	if text[1] == 'u' {
		return (text[4]-'0')<<4 | byte(strings.IndexByte(hexDigits, text[5])), text[6:]
	}
	return escapedBytes[strings.IndexByte(escapeLetters, text[1])], text[2:]
}

// Content returns the bytes of a String. It allocates only if the text has an escape.
func (v Value) Content() (s []byte) {
	text := v.Text()
	for i := bytes.IndexByte(text, '\\'); i >= 0; i = bytes.IndexByte(text, '\\') {
		c, rest := unescape(text[i:])
		s, text = append(append(s, text[:i]...), c), rest
	}
	if s == nil {
		return text
	}
	return append(s, text...)
}

// ContentLen returns len(v.Content()) without allocating.
func (v Value) ContentLen() (n int) {
	text := v.Text()
	for i := bytes.IndexByte(text, '\\'); i >= 0; i = bytes.IndexByte(text, '\\') {
		_, text = unescape(text[i:])
		n += i + 1
	}
	return n + len(text)
}
