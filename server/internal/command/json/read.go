package json

import (
	"bytes"
	"errors"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/json/jsondoc"
	"github.com/ringcache/ringcache/server/internal/command/json/jsonpath"
)

// What a read costs is unknown until it runs. So it first runs on the event loop with low limits, and if it exceeds
// them, again on a worker with copies of its documents. The low limits grow with the cost of those copies.
const (
	inlineWork  = 1 << 17 // units of jsonpath.Evaluator
	inlineReply = 1 << 20 // bytes
	copyPerUnit = 32      // bytes that can be copied for a unit of work
	copyPerByte = 8       // bytes that can be copied for one that is printed
)

// A reply may take baseReply bytes, and replyPerByte more for each byte of its distinct documents. A whole document
// thus always fits, even as the reply of JSON.RESP.
const (
	baseReply    = 16 << 20
	replyPerByte = jsondoc.MaxTextRatio + 2
)

// reading adapts the handler of a read, which finds its documents in h.docs, and the first also in h.doc.
func reading(fn handler) command.Func {
	return func(c *command.Ctx) {
		h := newCall().bind(c, c.Args)
		h.finish(h.read(fn))
	}
}

func (h *call) read(fn handler) error {
	c, largest, all := h.ctx, 0, 0
	first, end := c.Row.FirstKey, c.Row.LastKey+1
	if c.Row.LastKey < 0 {
		end += len(c.Args)
	}
	for i := first; i < end; i++ {
		var doc []byte
		if v, ok := c.ReadValue(i); v.Exists() {
			doc = v.Bytes()
		} else if !ok && c.Row.OneKey() {
			return errKeyType
		}
		h.docs, largest, all = append(h.docs, doc), max(largest, len(doc)), all+len(doc)
	}
	err := h.attempt(fn, inlineWork+largest/copyPerUnit, inlineReply+largest/copyPerByte)
	switch tooMuchWork := errors.Is(err, jsonpath.ErrTooMuchWork); {
	case tooMuchWork && c.RestartAsTransaction():
		return nil
	case tooMuchWork, errors.Is(err, errLongReply):
		const copies = 3 // a worker needs the documents, and their text, which is longer; inline work needs only that
		return h.readLong(fn, c.ReplyFits(copies*all) && c.TryOffload(command.OffloadThreshold, first, end))
	}
	return err
}

func (h *call) readLong(fn handler, offload bool) error {
	if offload && h.ctx.WillRestart() {
		return nil
	}
	distinct, size := make(map[*byte]jsondoc.Value), 0
	for i, doc := range h.docs {
		if doc == nil {
			continue
		}
		id := &doc[0]
		if distinct[id] == nil {
			if size += len(doc); offload {
				doc = bytes.Clone(doc)
			}
			distinct[id] = doc
		}
		h.docs[i] = distinct[id]
	}
	work, reply := workFor(size), baseReply+replyPerByte*size
	if !offload {
		return h.attempt(fn, work, reply)
	}
	args, docs := command.CloneArgs(h.args), slices.Clone(h.docs)
	h.ctx.Offload(func(c *command.Ctx) {
		worker := newCall().bind(c, args)
		worker.docs = docs
		worker.finish(worker.attempt(fn, work, reply))
	})
	return nil
}

// attempt runs fn within limits, and leaves no reply if it fails.
func (h *call) attempt(fn handler, work, reply int) error {
	start := len(h.out.B)
	h.eval.Release() // an earlier attempt may have given up on a pattern
	h.doc, h.eval.Budget, h.printer = h.docs[0], work, jsondoc.Printer{Limit: start + reply, Meter: h}
	err := fn(h)
	if err == nil {
		err = h.checkLimits()
	}
	if h.printer.Refused {
		err = errNoMemory
	}
	if err != nil {
		h.out.B = h.out.B[:start]
	}
	return err
}

// Reserve is the printer's meter, which is that of the reply.
func (h *call) Reserve(b []byte, n int) (_ []byte, ok bool) {
	h.out.B = b
	ok = h.out.Admits(n)
	return h.out.B, ok
}

func (h *call) checkLimits() error {
	if len(h.out.B) > h.printer.Limit {
		return errLongReply
	}
	return h.spend(0)
}

// failures are the errors of a read that finds nothing to reply with. nil stands for a null reply.
type failures struct {
	noKey error
	// The others are for legacy paths.
	legacyNoKey, noMatch, wrongKind error
}

func (h *call) nullOr(err error) error {
	if err == nil {
		h.out.Null()
	}
	return err
}

// replyEach replies for each match, or for the first match of a legacy path. reply returns false, and writes nothing,
// for a value of the wrong kind.
func (h *call) replyEach(path []byte, on failures, reply func(v jsondoc.Value) bool) error {
	matches, err := h.find(path)
	switch {
	case h.doc == nil && h.legacy:
		return h.nullOr(on.legacyNoKey)
	case h.doc == nil:
		return h.nullOr(on.noKey)
	case h.legacy && on.noMatch == nil && isMalformedPath(err):
		return h.nullOr(nil)
	case err != nil:
		return err
	case !h.legacy:
		return h.replyArray(matches, reply)
	case len(matches) == 0:
		return h.nullOr(on.noMatch)
	case !reply(h.doc.At(matches[0])):
		return on.wrongKind
	}
	return nil
}

func (h *call) replyArray(matches []jsondoc.Offset, reply func(v jsondoc.Value) bool) error {
	h.out.Array(len(matches))
	for _, at := range matches {
		if !reply(h.doc.At(at)) {
			h.out.Null()
		}
		if err := h.checkLimits(); err != nil {
			return err
		}
	}
	return nil
}
