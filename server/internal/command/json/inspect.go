package json

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/json/jsondoc"
	"github.com/ringcache/ringcache/server/internal/command/json/jsonpath"
)

// scanPerUnit is the number of stored bytes that a pass over a value covers for a unit of work.
const scanPerUnit = 8

func (h *call) typeOf() error {
	if h.out.Proto == 3 {
		h.out.Array(1)
	}
	return h.replyEach(h.pathArg(2), failures{}, func(v jsondoc.Value) bool {
		h.out.BulkString(v.Kind().String())
		return true
	})
}

func (h *call) replyInts(kind jsondoc.Kind, on failures, of func(jsondoc.Value) int) error {
	return h.replyEach(h.pathArg(2), on, func(v jsondoc.Value) bool {
		if v.Kind() == kind {
			h.out.Int(int64(of(v)))
		}
		return v.Kind() == kind
	})
}

func (h *call) strLen() error {
	on := failures{noKey: errNoKey, noMatch: errNoPath, wrongKind: errWantString}
	return h.replyInts(jsondoc.String, on, func(v jsondoc.Value) int {
		n := v.ContentLen()
		h.eval.Spend(n/copyPerUnit + len(v.Text()) - n)
		return n
	})
}

func (h *call) arrLen() error {
	return h.replyInts(jsondoc.Array, failures{noKey: errNoKey, noMatch: errNoPath, wrongKind: errNoArray}, jsondoc.Value.Len)
}

func (h *call) objLen() error {
	return h.replyInts(jsondoc.Object, failures{noKey: errNoObject, wrongKind: errWantObject}, jsondoc.Value.Len)
}

func (h *call) objKeys() error {
	return h.replyEach(h.pathArg(2), failures{noKey: errNoKey, wrongKind: errNoObject}, func(v jsondoc.Value) bool {
		if v.Kind() != jsondoc.Object {
			return false
		}
		h.out.Array(v.Len())
		for it := v.Children(); h.checkLimits() == nil && it.Next(); {
			h.out.Bulk(it.Name.Content())
		}
		return true
	})
}

func (h *call) arrIndex() error {
	wanted, err := h.operand(3)
	if err != nil {
		return err
	}
	start, stop, err := h.rangeArgs(4)
	if err != nil {
		return err
	}
	if len(h.args) > 6 {
		return errArity
	}
	return h.replyInts(jsondoc.Array, failures{errNoPath, errNoPath, errNoPath, errWantArray}, func(v jsondoc.Value) int {
		i, end := nearestElement(start, v.Len()), v.Len()
		if stop != 0 {
			end = jsonpath.Clamp(stop, end)
		}
		for it := v.ChildrenFrom(i); i < end && h.eval.Spend(1) && it.Next(); i++ {
			if h.eval.Equal(it.Value, wanted) {
				return i
			}
		}
		return -1
	})
}

// nearestElement is jsonpath.Clamp, but stops at the last element, if there is one.
func nearestElement(index, length int) int {
	return min(jsonpath.Clamp(index, length), max(length-1, 0))
}

func (h *call) asRESP() error {
	return h.replyEach(h.pathArg(2), failures{noMatch: errNoPath}, func(v jsondoc.Value) bool {
		h.writeValue(h.out, v, formatRESP)
		return true
	})
}

func (h *call) debugMemory() error {
	switch path := h.pathArg(3); {
	case h.doc != nil:
		return h.replyEach(path, failures{noMatch: errNoPath}, func(v jsondoc.Value) bool {
			h.out.Int(int64(len(v)))
			return true
		})
	case h.legacy:
		h.out.Int(0)
	default:
		h.out.Array(0)
	}
	return nil
}

func debugHelp(c *command.Ctx) {
	c.Out.Array(2)
	c.Out.BulkString("MEMORY <key> [path] - reports memory usage")
	c.Out.BulkString("HELP                - this message")
}
