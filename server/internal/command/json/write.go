package json

import (
	"bytes"
	"errors"
	"math"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/json/jsondoc"
	"github.com/ringcache/ringcache/server/internal/command/json/jsonpath"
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

func (h *call) write(fn handler) (err error) {
	if err = h.open(1); err != nil {
		return err
	}
	h.target = &h.key
	h.parsed, _ = command.PreparedValue(h.ctx).(*parsedArgs)
	if h.ctx.Applying() {
		h.liftLimits()
		err = fn(h)
	} else {
		h.eval.Budget = inlineWork + len(h.doc)/copyPerUnit
		if err = fn(h); errors.Is(err, jsonpath.ErrTooMuchWork) {
			err = h.writeLong(fn)
		}
	}
	if h.deletes {
		h.key.Delete()
		h.key.Replicate(delName, h.args[1])
	}
	if h.notifies {
		h.key.Notify(h.ctx.Row.Event)
	}
	return err
}

func (h *call) writeLong(fn handler) (err error) {
	if h.ctx.RestartAsTransaction() {
		return nil
	}
	budget := workFor(len(h.doc))
	h.eval.Release() // the first attempt may have given up on a pattern
	if h.eval.Budget = budget; !h.ctx.MayUnlatch() {
		return fn(h)
	}
	e := &editedCopy{Buffer: bytes.Clone(h.doc)}
	h.doc, h.target = e.Bytes(), e
	var text []byte
	h.ctx.Unlatched(func() {
		if err = fn(h); e.changed && budget-h.eval.Budget > maxReplicaWork {
			text = textOf(e.Bytes())
		}
	})
	if err == nil {
		err = h.open(1)
	}
	if err == nil && e.changed && !h.deletes {
		if h.key.Replace(e.Buffer); text != nil {
			h.key.Replicate(setName, h.args[1], legacyRoot, text)
		}
	}
	return err
}

// editedCopy is a copy of a document that records whether it has changed.
type editedCopy struct {
	jsondoc.Buffer
	changed bool
}

func (e *editedCopy) Splice(from, to, n int) []byte {
	e.changed = true
	return e.Buffer.Splice(from, to, n)
}

func (e *editedCopy) Replace(b []byte) {
	e.changed = true
	e.Buffer.Replace(b)
}

func textOf(doc jsondoc.Value) []byte {
	p := jsondoc.Printer{B: make([]byte, 0, len(doc)+len(doc)/2), Limit: math.MaxInt}
	p.Value(doc)
	return p.B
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
