package json

import (
	"math"
	"strconv"

	"github.com/ringcache/ringcache/internal/libm"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/json/jsondoc"
)

func (h *call) toggle() error {
	return h.updateKind(h.pathArg(2), jsondoc.Boolean, func(v jsondoc.Value) (jsondoc.Edit, error) {
		toggled := !v.IsTrue()
		if h.legacy {
			h.replies.BulkString(strconv.FormatBool(toggled))
		} else {
			h.replies.Int(int64(command.CountTrue(toggled)))
		}
		h.scalar = jsondoc.AppendBool(h.scalar[:0], toggled)
		return jsondoc.Replace(v, jsondoc.Parsed{Value: h.scalar}), nil
	})
}

func (h *call) strAppend() error {
	pathAt, valueAt := 2, 3
	if len(h.args) == 3 {
		pathAt, valueAt = 3, 2
	}
	suffix, invalid := h.operand(valueAt) // as in Redis, only a matching string makes this an error
	if invalid == nil && suffix.Kind() != jsondoc.String {
		invalid = errWantString
	}
	added := 0
	if invalid == nil {
		added = suffix.ContentLen()
	}
	return h.growKind(h.pathArg(pathAt), jsondoc.String, added, func(v jsondoc.Value) (jsondoc.Edit, error) {
		if invalid != nil {
			return jsondoc.Edit{}, invalid
		}
		h.replies.Int(int64(v.ContentLen() + added))
		return jsondoc.Concat(v, suffix), nil
	})
}

// arithmetic is an operation on numbers. The result is an integer if both operands are.
type arithmetic struct {
	onInts   func(a, b int64) (result int64, ok bool)
	onFloats func(a, b float64) float64
}

var (
	addition       = arithmetic{addInts, func(a, b float64) float64 { return a + b }}
	multiplication = arithmetic{multiplyInts, func(a, b float64) float64 { return a * b }}
	exponentiation = arithmetic{powInts, libm.Pow}
)

func addInts(a, b int64) (int64, bool) { return a + b, (a+b > a) == (b > 0) }

func multiplyInts(a, b int64) (int64, bool) {
	if b == -1 {
		return -a, a != math.MinInt64
	}
	return a * b, b == 0 || a*b/b == a
}

func powInts(base, exponent int64) (result int64, ok bool) {
	result, ok = 1, exponent >= 0 && exponent <= math.MaxUint32
	if exponent > 64 { // only 0, 1 and -1 do not overflow, and their powers repeat
		exponent = 64 + exponent%2
	}
	for ; ok && exponent > 0; exponent-- {
		result, ok = multiplyInts(result, base)
	}
	return result, ok
}

func (op arithmetic) appendResult(dst []byte, a, b jsondoc.Value) (jsondoc.Value, error) {
	x, isInt := a.Int()
	if y, ok := b.Int(); ok && isInt {
		n, ok := op.onInts(x, y)
		if !ok {
			return nil, errOverflow
		}
		return jsondoc.AppendInt(dst, n), nil
	}
	f := op.onFloats(a.Float(), b.Float())
	if !jsondoc.IsFinite(f) {
		return nil, errNotFinite
	}
	return jsondoc.AppendFloat(dst, f), nil
}

// handle is the handler of the operation's command.
func (op arithmetic) handle(h *call) error {
	operand, invalid := h.operand(3) // as in Redis, only a matching number makes this an error
	if invalid == nil && !operand.IsNumber() {
		invalid = errOperand
	}
	matches, err := h.find(h.pathArg(2))
	if err != nil {
		return err
	}
	err = h.update(matches, func(v jsondoc.Value) (none jsondoc.Edit, err error) {
		if !v.IsNumber() {
			return none, nil
		}
		if invalid != nil {
			return none, invalid
		}
		result, err := op.appendResult(h.scalar[:0], v, operand)
		if err != nil {
			return none, err
		}
		if h.scalar = result; h.out.Proto == 3 {
			writeNumber(&h.replies, result)
		} else {
			h.replies.Raw(result.Text())
		}
		return jsondoc.Replace(v, jsondoc.Parsed{Value: result}), nil
	})
	switch {
	case err != nil:
		return err
	case h.out.Proto == 3:
		h.replyAll()
	case !h.legacy:
		h.replyNumbersAsText()
	case len(h.replies.B) == 0:
		return errNoNumber
	default:
		h.out.Bulk(h.lastReply())
	}
	return nil
}

func (h *call) replyNumbersAsText() {
	p, start := &h.printer, h.beginText(h.out)
	p.Open('[')
	for i, s := range h.spans {
		p.Child(i)
		if p.B = append(p.B, h.replies.B[s.from:s.to]...); s.from == s.to {
			p.B = append(p.B, "null"...)
		}
	}
	p.Close(']', len(h.spans))
	h.endText(h.out, start)
}
