package jsondoc

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"slices"
)

// Parsed is a value with an upper bound of its [Value.Depth].
type Parsed struct {
	Value Value
	Depth int
}

// ParseOptions limit and adjust the result of a Parser.
type ParseOptions struct {
	MaxSize   int // bytes
	Precision Precision
}

// Parser converts JSON text. The zero Parser is ready, and reuses its memory.
type Parser struct {
	opt      ParseOptions
	input    bytes.Buffer
	tokens   jsontext.Decoder
	out      []byte
	start    int // of the result in out
	depth    int
	unquoted []byte
	names    nameTable
}

var (
	allowDuplicateNames = jsontext.AllowDuplicateNames(true)
	errNumberRange      = errors.New("number out of range")
)

// Append appends the value of a text to dst. Its errors are replies for clients.
func (p *Parser) Append(dst, text []byte, opt ParseOptions) (Parsed, error) {
	p.opt, p.out, p.start, p.depth = opt, slices.Grow(dst, min(len(text), opt.MaxSize)), len(dst), 0
	p.input = *bytes.NewBuffer(text[:len(text):len(text)])
	p.tokens.Reset(&p.input, allowDuplicateNames)
	err := p.value(p.tokens.PeekKind(), 0)
	if err != nil {
		err = describe(err, text, &p.tokens)
	} else if end := skipSpace(text, int(p.tokens.InputOffset())); end < len(text) {
		err = errorAfterValue("trailing characters", text, end)
	}
	result := Parsed{p.out, p.depth}
	p.out = nil
	return result, err
}

// Retained returns the approximate bytes that the Parser keeps alive, which include its last text.
func (p *Parser) Retained() int { return p.input.Cap() + cap(p.unquoted) + 4*cap(p.names) }

func (p *Parser) value(kind jsontext.Kind, depth int) (err error) {
	switch kind {
	case '[':
		err = p.container(Array, ']', depth+1)
	case '{':
		err = p.container(Object, '}', depth+1)
	default:
		err = p.scalar(kind)
	}
	if err == nil && len(p.out)-p.start > p.opt.MaxSize {
		return ErrTooLarge
	}
	return err
}

func (p *Parser) container(kind Kind, closing jsontext.Kind, depth int) (err error) {
	if _, err = p.tokens.ReadToken(); err != nil {
		return err
	}
	if p.depth = max(p.depth, depth); depth > MaxDepth {
		return ErrTooDeep
	}
	start, count := len(p.out), 0
	p.out = begin(p.out)
	for next := p.tokens.PeekKind(); next != closing; next = p.tokens.PeekKind() {
		if err = p.value(next, depth); err != nil {
			return err
		}
		count++
	}
	if _, err = p.tokens.ReadToken(); err != nil {
		return err
	}
	if kind == Object {
		p.out = p.names.finishObject(p.out, start, count/2)
		return nil
	}
	if p.out = finish(p.out, start, Array, count); p.opt.Precision != AsWritten {
		p.out, err = p.opt.Precision.roundArray(p.out, start)
	}
	return err
}

func (p *Parser) scalar(kind jsontext.Kind) error {
	text, err := p.tokens.ReadValue()
	switch {
	case err != nil:
	case kind == '0':
		p.out, err = appendNumber(p.out, text)
	case kind == 'n':
		p.out = AppendNull(p.out)
	case kind != '"':
		p.out = AppendBool(p.out, kind == 't')
	case bytes.IndexByte(text, '\\') < 0:
		p.out = appendStringText(p.out, text[1:len(text)-1])
	default:
		p.unquoted, err = jsontext.AppendUnquote(p.unquoted[:0], text)
		p.out = AppendString(p.out, p.unquoted)
	}
	return err
}

// exactDigits is the number of decimal digits that survive a conversion to float64 and back.
const exactDigits = 15

// appendNumber appends the value of a valid JSON number.
func appendNumber(dst, text []byte) ([]byte, error) {
	fraction, exponent := false, false
	for _, c := range text {
		fraction, exponent = fraction || c == '.', exponent || c > '9'
	}
	switch {
	case exponent:
	case !fraction && isInteger(text):
		return append(append(dst, byte(tagInteger+len(text))), text...), nil
	case fraction && isShortest(text):
		return append(append(dst, byte(tagFloat+len(text))), text...), nil
	}
	f, err := parseFloat(text)
	if err != nil {
		return dst, errNumberRange
	}
	return AppendFloat(dst, f), nil
}

// isInteger reports whether digits fit an int64 or a uint64. Only a Float has a negative zero.
func isInteger(text []byte) bool {
	limit := "18446744073709551615"
	if text[0] == '-' {
		limit = "-9223372036854775808"
	}
	if len(text) == len(limit) {
		return string(text) <= limit
	}
	return len(text) < len(limit) && string(text) != "-0"
}

// isShortest reports whether a decimal fraction is certainly written as AppendFloat would write it.
func isShortest(text []byte) bool {
	text = bytes.TrimPrefix(text, []byte("-"))
	return len(text) <= exactDigits+1 && text[len(text)-1] != '0' && !bytes.HasPrefix(text, []byte("0.00000"))
}
