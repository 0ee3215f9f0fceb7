package json

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/json/jsondoc"
	"github.com/ringcache/ringcache/server/internal/command/json/jsonpath"
)

func (h *call) parseAppended() (jsondoc.Parsed, error) {
	return h.parse(jsondoc.AsWritten, h.args[3:]...)
}

func (h *call) arrAppend() error {
	n := len(h.args) - 3
	if n == 0 {
		return errArity
	}
	values, err := h.parsedOr((*call).parseAppended)
	if err != nil {
		return err
	}
	return h.growKind(h.pathArg(2), jsondoc.Array, len(values.Value), func(v jsondoc.Value) (jsondoc.Edit, error) {
		h.replies.Int(int64(v.Len() + n))
		return jsondoc.Insert(v, v.Len(), values, n), nil
	})
}

func (h *call) arrInsert() error {
	index, err := h.intArg(3)
	if err != nil {
		return err
	}
	texts := h.args[4:]
	values, err := h.parse(jsondoc.AsWritten, texts...)
	if err != nil {
		return err
	}
	return h.growKind(h.pathArg(2), jsondoc.Array, len(values.Value), func(v jsondoc.Value) (jsondoc.Edit, error) {
		if index < -v.Len() || index > v.Len() {
			return jsondoc.Edit{}, errInsertIndex
		}
		h.replies.Int(int64(v.Len() + len(texts)))
		return jsondoc.Insert(v, jsonpath.Clamp(index, v.Len()), values, len(texts)), nil
	})
}

// popFormat reads the FORMAT that may precede the path of JSON.ARRPOP, and returns the position of the path.
func (h *call) popFormat() (f format, pathAt int, err error) {
	if len(h.args) < 4 || !command.IsWord(h.args[2], "format") {
		return formatStrings, 2, nil
	}
	f, err = parseFormat(h.args[3], formatString)
	// A replica does not know the protocol of the client.
	if err == nil && h.out.Proto != 3 && !h.ctx.Applying() {
		err = errFormatRESP2
	}
	return f, 4, err
}

func (h *call) arrPop() error {
	f, pathAt, err := h.popFormat()
	if err != nil {
		return err
	}
	path := h.pathArg(pathAt)
	if h.legacy && f != formatStrings {
		return errFormatLegacy
	}
	index, err := h.intArg(pathAt + 1)
	if err != nil || len(h.args) <= pathAt+1 { // Redis ignores a malformed index
		index = -1
	}
	return h.updateKind(path, jsondoc.Array, func(v jsondoc.Value) (edit jsondoc.Edit, _ error) {
		if i := nearestElement(index, v.Len()); i < v.Len() {
			switch popped := v.Element(i); {
			case h.ctx.Applying(): // a replica discards the reply
				h.replies.Null()
			case h.ctx.MayReturn(command.WithCopy(len(h.replies.B) + len(popped))):
				h.writeValue(&h.replies, popped, f)
			default:
				return edit, errNoMemory
			}
			edit = jsondoc.Cut(v, i, i+1)
		} else if h.legacy {
			h.replies.Null()
		}
		return edit, nil
	})
}

func (h *call) arrTrim() error {
	start, stop, err := h.rangeArgs(3)
	if err != nil {
		return err
	}
	return h.updateKind(h.pathArg(2), jsondoc.Array, func(v jsondoc.Value) (jsondoc.Edit, error) {
		from := jsonpath.Clamp(start, v.Len())
		to := max(from, min(jsonpath.Clamp(stop, v.Len())+1, v.Len()))
		h.replies.Int(int64(to - from))
		return h.editor.Trim(v, from, to), nil
	})
}
