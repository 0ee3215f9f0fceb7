package json

import (
	"math"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command/json/jsondoc"
	"github.com/ringcache/ringcache/server/resp"
)

// plan prepares the edits of h.doc for h.editor.Commit, and returns its future size.
func (h *call) plan(matches []jsondoc.Offset, edit jsondoc.EditFunc) (size int, err error) {
	if len(matches) > 1 {
		if err = h.spend(len(matches)*editCost + len(h.doc)/scanPerUnit); err != nil {
			return 0, err
		}
	}
	size, err = h.editor.Plan(h.doc, matches, h.maxSize, edit)
	needsMemory := size > len(h.doc) && h.maxSize != unlimitedSize
	if err == nil && needsMemory && h.ctx.ExceedsMaxMemory(size) {
		err = errOOM
	}
	return size, err
}

// edit plans and commits edits, which invalidates h.doc.
func (h *call) edit(matches []jsondoc.Offset, edit jsondoc.EditFunc) error {
	_, err := h.plan(matches, edit)
	if err == nil {
		h.editor.Commit(h.target)
	}
	return err
}

type span struct{ from, to int32 }

// updateFunc returns the edit of one match, and appends its reply to h.replies. It skips a match by not replying.
type updateFunc func(v jsondoc.Value) (jsondoc.Edit, error)

// update edits matches, and fills h.spans.
func (h *call) update(matches []jsondoc.Offset, fn updateFunc) error {
	h.replies, h.printer.Limit = resp.Writer{B: h.replies.B[:0], Proto: h.out.Proto}, math.MaxInt
	h.spans = slices.Grow(h.spans[:0], len(matches))[:len(matches)]
	err := h.edit(matches, func(i int, v jsondoc.Value) (jsondoc.Edit, error) {
		from := len(h.replies.B)
		edit, err := fn(v)
		h.spans[i] = span{int32(from), int32(len(h.replies.B))}
		if err == nil && len(h.replies.B) > from && len(matches) > 1 { // matches may repeat, or be within each other
			err = h.spend(len(v) / scanPerUnit)
		}
		return edit, err
	})
	h.notifies = err == nil && len(h.replies.B) > 0
	return err
}

// editCost is the work of editing one small value, in the units of jsonpath.Evaluator.
const editCost = 8

// lastReply returns the reply for the last match that update has not skipped, or nil.
func (h *call) lastReply() []byte {
	for _, s := range slices.Backward(h.spans) {
		if s.from < s.to {
			return h.replies.B[s.from:s.to]
		}
	}
	return nil
}

func (h *call) replyAll() {
	h.out.Array(len(h.spans))
	for _, s := range h.spans {
		if h.out.Raw(h.replies.B[s.from:s.to]); s.from == s.to {
			h.out.Null()
		}
	}
}

var noMatchOfKind = [...]error{jsondoc.Boolean: errNoBoolean, jsondoc.String: errNoString, jsondoc.Array: errNoArray}

// updateKind edits the matches of one kind. It replies for all matches, or for the last edited one of a legacy path.
func (h *call) updateKind(path []byte, kind jsondoc.Kind, fn updateFunc) error {
	return h.growKind(path, kind, 0, fn)
}

// growKind is updateKind for edits that each add at least so many bytes. It refuses an excess before it copies any.
func (h *call) growKind(path []byte, kind jsondoc.Kind, added int, fn updateFunc) error {
	matches, err := h.find(path)
	if err != nil {
		return err
	}
	growth := 0
	for _, at := range matches {
		if h.doc.At(at).Kind() == kind {
			growth += added
		}
	}
	if growth > h.maxSize {
		return jsondoc.ErrTooLarge
	}
	err = h.update(matches, func(v jsondoc.Value) (jsondoc.Edit, error) {
		if v.Kind() != kind {
			return jsondoc.Edit{}, nil
		}
		return fn(v)
	})
	switch {
	case err != nil:
		return err
	case !h.legacy:
		h.replyAll()
	case len(h.replies.B) == 0:
		return noMatchOfKind[kind]
	default:
		h.out.Raw(h.lastReply())
	}
	return nil
}
