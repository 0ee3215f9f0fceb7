package json

import (
	"bytes"
	"errors"
	"math"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/json/jsondoc"
	"github.com/ringcache/ringcache/server/internal/command/json/jsonpath"
	"github.com/ringcache/ringcache/server/resp"
)

// Like a read, a write first runs with a low limit on its work. If it exceeds that, it restarts as a transaction, which
// locks its slot and edits a copy of the document off the event loop.

// maxReplicaWork is the work that a replica may have to repeat on its event loop. After a longer write it gets the
// whole document, which it can parse on a worker.
const maxReplicaWork = 1 << 21

// writing adapts the handler of a single-key write. The handler must find its errors before it edits or replies.
func writing(fn handler) command.Func {
	return func(c *command.Ctx) {
		if !c.OffloadParse() {
			h := newCall().bind(c, c.Args)
			h.finish(h.write(fn))
		}
	}
}

// outcome is what remains to do after the handler of a write.
type outcome struct {
	deletes  bool
	notifies bool
}

func (h *call) write(fn handler) (err error) {
	if err = h.open(1); err != nil {
		return err
	}
	prepared := command.PreparedValue(h.ctx)
	h.target = &h.key
	h.parsed, _ = prepared.(*parsedArgs)
	switch edited, isEdited := prepared.(*editedCopy); {
	case isEdited:
		err = h.adopt(edited)
	case h.ctx.Applying():
		h.liftLimits()
		err = fn(h)
	default:
		h.eval.Budget = inlineWork + len(h.doc)/copyPerUnit
		if err = fn(h); errors.Is(err, jsonpath.ErrTooMuchWork) {
			err = h.writeLong(fn)
		}
	}
	if h.deletes {
		h.key.Delete()
	}
	if h.notifies {
		h.key.Notify(h.ctx.Row.Event)
	}
	return err
}

func (h *call) writeLong(fn handler) error {
	c := h.ctx
	if c.Prepared == nil && c.RestartAsTransaction() {
		return nil
	}
	if c.Prepared != nil || !c.TryOffloadWrite(command.OffloadThreshold, 1, 2) {
		h.eval.Release() // the first attempt may have given up on a pattern
		h.eval.Budget = workFor(len(h.doc))
		return fn(h)
	}
	e, args := &editedCopy{Buffer: bytes.Clone(h.doc), reply: resp.Writer{Proto: h.out.Proto}}, command.CloneArgs(h.args)
	command.OffloadWrite(c, func(worker *command.Ctx) any {
		e.run(new(call).bind(worker, args), fn)
		return e
	})
	return nil
}

// editedCopy is a copy of a document, and the result of a write on it.
type editedCopy struct {
	jsondoc.Buffer
	outcome
	changed bool
	text    []byte // of the document, if replicas are to get that
	reply   resp.Writer
	err     error
}

func (e *editedCopy) Splice(from, to, n int) []byte {
	e.changed = true
	return e.Buffer.Splice(from, to, n)
}

func (e *editedCopy) Replace(b []byte) {
	e.changed = true
	e.Buffer.Replace(b)
}

func (e *editedCopy) run(h *call, fn handler) {
	budget := workFor(len(e.Buffer))
	h.out, h.doc, h.target, h.eval.Budget = &e.reply, e.Bytes(), e, budget
	e.err = fn(h)
	if e.outcome = h.outcome; e.changed && budget-h.eval.Budget > maxReplicaWork {
		e.text = textOf(e.Bytes())
	}
}

func textOf(doc jsondoc.Value) []byte {
	p := jsondoc.Printer{B: make([]byte, 0, len(doc)+len(doc)/2), Limit: math.MaxInt}
	p.Value(doc)
	return p.B
}

func (h *call) adopt(e *editedCopy) error {
	if e.deletes {
		h.key.Delete()
		h.key.Replicate([]byte("DEL"), h.args[1])
	} else if e.changed {
		if h.key.Replace(e.Buffer); e.text != nil {
			h.key.Replicate(setName, h.args[1], legacyRoot, e.text)
		}
	}
	h.notifies = e.notifies
	h.out.Raw(e.reply.B)
	return e.err
}

// open makes argument i the current key.
func (h *call) open(i int) error {
	var ok bool
	if h.key, ok = h.ctx.WriteValue(i); !ok {
		return errKeyType
	}
	if h.doc = nil; h.key.Exists() {
		h.doc = h.key.Bytes()
	}
	return nil
}

// parsedArgs is the result of a command.Row.Parse.
type parsedArgs struct {
	values jsondoc.Parsed
	err    error
}

// parseOnWorker adapts a function that parses the values of a write. The worker may be a replica's, so the handler
// checks the exact size.
func parseOnWorker(parse func(*call) (jsondoc.Parsed, error)) func([][]byte) any {
	return func(args [][]byte) any {
		values, err := parse(&call{args: args, maxSize: maxDecodedSize})
		return &parsedArgs{values, err}
	}
}

// parsedOr returns the values that a worker has parsed, or else those of parse.
func (h *call) parsedOr(parse func(*call) (jsondoc.Parsed, error)) (jsondoc.Parsed, error) {
	if h.parsed != nil {
		return h.parsed.values, h.parsed.err
	}
	return parse(h)
}
