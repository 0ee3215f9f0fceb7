package lua

import (
	"fmt"
	"strconv"
	"strings"
)

const formatFlags = "-+ 0#"

// stringFormat implements string.format with the semantics of C's printf.
func stringFormat(c *Call) Value {
	format, b, arg := c.CheckString(1), c.NewBuffer(), 1
	for i := 0; i < len(format); i++ {
		if format[i] != '%' {
			b.AddByte(format[i])
			continue
		}
		if i++; i < len(format) && format[i] == '%' {
			b.AddByte('%')
			continue
		}
		if arg++; arg > len(c.Args) {
			c.ArgError(arg, "no value")
		}
		n := c.formatLen(format[i:])
		spec := format[i : i+n]
		i += n
		verb := byte(0)
		if i < len(format) {
			verb = format[i]
		}
		c.format(b, spec, verb, arg)
	}
	return b.Value()
}

// formatLen returns the length of the flags, width and precision at the start of s.
func (c *Call) formatLen(s string) int {
	n := span(s, func(b byte) bool { return strings.IndexByte(formatFlags, b) >= 0 })
	if n > len(formatFlags) {
		c.Errorf("invalid format (repeated flags)")
	}
	digits := func() {
		for range 2 {
			if n < len(s) && isDigit(s[n]) {
				n++
			}
		}
	}
	digits()
	if n < len(s) && s[n] == '.' {
		n++
		digits()
	}
	if n < len(s) && isDigit(s[n]) {
		c.Errorf("invalid format (width or precision too long)")
	}
	return n
}

// format appends one argument.
func (c *Call) format(b *Buffer, spec string, verb byte, arg int) {
	switch verb {
	case 'c':
		width, _, left := parseSpec(spec)
		s := cString(string([]byte{byte(ToInt64(c.CheckNumber(arg)))}))
		if s != "" || !left { // a zero byte ends C's result
			b.pad(s, width-1, left)
		}
	case 'd', 'i':
		n := ToInt64(c.CheckNumber(arg))
		sign, size := signOf(spec), uint64(n)
		if n < 0 {
			sign, size = "-", -size
		}
		b.integer(spec, 'd', sign, size)
	case 'o', 'u', 'x', 'X':
		b.integer(spec, verb, "", ToUint64(c.CheckNumber(arg)))
	case 'e', 'E', 'f', 'g', 'G':
		b.Add(formatFloat(spec, verb, c.CheckNumber(arg)))
	case 'q':
		b.quote(c.CheckString(arg))
	case 's':
		s := c.CheckString(arg)
		width, precision, left := parseSpec(spec)
		if precision < 0 && len(s) >= 100 {
			b.Add(s)
			return
		}
		s = cString(s)
		if precision >= 0 {
			s = s[:min(len(s), precision)]
		}
		b.pad(s, width-len(s), left)
	default:
		c.Errorf("invalid option '%%%s' to 'format'", cString(string([]byte{verb})))
	}
}

// signOf returns the sign that spec's flags give to a non-negative number.
func signOf(spec string) string {
	switch {
	case strings.Contains(spec, "+"):
		return "+"
	case strings.Contains(spec, " "):
		return " "
	}
	return ""
}

// integer adds n as %d, %u, %o, %x or %X of C does. Package fmt combines the flags differently.
func (b *Buffer) integer(spec string, verb byte, prefix string, n uint64) {
	width, precision, left := parseSpec(spec)
	alternate, base := strings.Contains(spec, "#"), 10
	switch verb {
	case 'o':
		base = 8
	case 'x', 'X':
		if base = 16; alternate && n != 0 {
			prefix = "0x"
		}
	}
	digits := strconv.FormatUint(n, base)
	if n == 0 && precision == 0 {
		digits = ""
	}
	if precision < 0 && !left && strings.HasPrefix(strings.TrimLeft(spec, "+ #"), "0") {
		precision = width - len(prefix)
	}
	digits = strings.Repeat("0", max(precision-len(digits), 0)) + digits
	if alternate && base == 8 && !strings.HasPrefix(digits, "0") {
		prefix = "0"
	}
	s := prefix + digits
	if verb == 'X' {
		s = strings.ToUpper(s)
	}
	b.pad(s, width-len(s), left)
}

// formatFloat formats f like C's %e, %f or %g.
func formatFloat(spec string, verb byte, f float64) string {
	if s := notFinite(f); s != "" {
		if verb == 'E' || verb == 'G' {
			s = strings.ToUpper(s)
		}
		if s[0] != '-' {
			s = signOf(spec) + s
		}
		width, _, left := parseSpec(spec)
		if left {
			width = -width
		}
		return fmt.Sprintf("%*s", width, s)
	}
	if !strings.Contains(spec, ".") {
		spec += ".6"
	}
	if verb|0x20 == 'g' && strings.HasSuffix(spec, ".0") || strings.HasSuffix(spec, ".") && verb|0x20 == 'g' {
		spec = spec[:strings.IndexByte(spec, '.')] + ".1"
	}
	return fmt.Sprintf("%"+spec+string(rune(verb)), f)
}

// parseSpec returns a format's width, its precision (-1 if absent), and whether it is left-aligned.
func parseSpec(spec string) (width, precision int, left bool) {
	flags := span(spec, func(b byte) bool { return strings.IndexByte(formatFlags, b) >= 0 })
	left = strings.Contains(spec[:flags], "-")
	w, p, found := strings.Cut(spec[flags:], ".")
	precision = -1
	if found {
		precision = digitsOf(p)
	}
	return digitsOf(w), precision, left
}

func digitsOf(s string) (n int) {
	for _, d := range []byte(s) {
		n = n*10 + int(d-'0')
	}
	return n
}

// pad appends s padded with n spaces, left-aligned if left is set.
func (b *Buffer) pad(s string, n int, left bool) {
	spaces := strings.Repeat(" ", max(n, 0))
	if left {
		b.Add(s + spaces)
		return
	}
	b.Add(spaces + s)
}

// quote appends s as a Lua string literal, for %q.
func (b *Buffer) quote(s string) {
	b.AddByte('"')
	for i := range len(s) {
		switch s[i] {
		case '"', '\\', '\n':
			b.AddByte('\\')
			b.AddByte(s[i])
		case '\r':
			b.Add(`\r`)
		case 0:
			b.Add(`\000`)
		default:
			b.AddByte(s[i])
		}
	}
	b.AddByte('"')
}

func hex(n uintptr) string { return fmt.Sprintf("%x", n) }
