package json

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"unicode/utf8"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/json/jsondoc"
	"github.com/ringcache/ringcache/server/internal/command/json/jsonpath"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// The work of one command, in the units of jsonpath.Evaluator, grows with its documents like that of reading them.
const (
	baseWork    = 1 << 20
	workPerByte = 8
	maxWork     = 1 << 26
)

func workFor(size int) int { return min(baseWork+workPerByte*size, maxWork) }

// maxPooledBytes limits the buffers that a call keeps for the next one.
const maxPooledBytes = 2 << 20

// call is the state of one command. Its buffers are pooled, so that most commands allocate nothing.
type call struct {
	ctx    *command.Ctx
	args   [][]byte
	out    *resp.Writer
	doc    jsondoc.Value // of the current key; nil if that is missing
	legacy bool          // the path has the legacy syntax

	path    jsonpath.Path
	eval    jsonpath.Evaluator
	parser  jsondoc.Parser
	values  []byte // parsed arguments
	printer jsondoc.Printer

	docs []jsondoc.Value // of all keys of a read

	// Writes.
	key     command.Value
	target  jsondoc.Storage // the key, or a copy of its document
	parsed  *parsedArgs     // by a worker, or nil
	maxSize int
	editor  jsondoc.Editor
	scalar  []byte      // the new value of the current match
	replies resp.Writer // for the matches, in the order of their edits
	spans   []span      // in replies, for each match

	deletes, notifies bool // what remains to do after the handler

	unlatches bool // JSON.MSET may release the latches
	sliced    int  // its work since it last did, in bytes
}

// handler replies, or returns an error that replaces what it has replied.
type handler func(h *call) error

var calls = sync.Pool{New: func() any { return new(call) }}

func newCall() *call { return calls.Get().(*call) }

func (h *call) bind(c *command.Ctx, args [][]byte) *call {
	h.ctx, h.args, h.out, h.maxSize = c, args, &c.Out, jsondoc.MaxSize
	return h
}

func (h *call) release() {
	clear(h.docs)
	h.ctx, h.args, h.out, h.doc, h.docs = nil, nil, nil, nil, h.docs[:0]
	h.key, h.printer, h.values = command.Value{}, jsondoc.Printer{}, h.values[:0]
	h.deletes, h.notifies, h.target, h.parsed = false, false, nil, nil
	own := cap(h.values) + cap(h.replies.B) + 8*cap(h.spans) + 24*cap(h.docs)
	if own+h.eval.Release()+h.editor.Release()+h.parser.Retained() <= maxPooledBytes {
		calls.Put(h)
	}
}

// finish replies with err, if any, and releases the call.
func (h *call) finish(err error) {
	switch {
	case err == nil:
	case errors.Is(err, errArity):
		h.out.Error(fmt.Sprintf("%s for '%s' command", err, h.ctx.Row.FullName()))
	default:
		h.out.Error(err.Error())
	}
	h.release()
}

const unlimitedSize = math.MaxInt32

// liftLimits is for writes that have been accepted already.
func (h *call) liftLimits() { h.eval.Budget, h.maxSize = math.MaxInt, unlimitedSize }

func (h *call) spend(units int) error {
	if !h.eval.Spend(units) {
		return jsonpath.ErrTooMuchWork
	}
	return nil
}

var legacyRoot = []byte(".")

// pathArg returns the path in argument i, or else the root, and records its syntax.
func (h *call) pathArg(i int) []byte {
	path := legacyRoot
	if i < len(h.args) {
		path = h.args[i]
	}
	h.legacy = jsonpath.IsLegacy(path)
	return path
}

// find returns the matches of a path in h.doc. They are valid until the next evaluation.
func (h *call) find(path []byte) ([]jsondoc.Offset, error) {
	if h.doc == nil {
		return nil, errNoKey
	}
	if err := h.path.Compile(path); err != nil {
		return nil, err
	}
	return h.eval.Find(h.doc, &h.path)
}

// parse returns the values of texts, one after the other.
func (h *call) parse(precision jsondoc.Precision, texts ...[]byte) (jsondoc.Parsed, error) {
	start, depth := len(h.values), 0
	for _, text := range texts {
		v, err := h.parser.Append(h.values, text, jsondoc.ParseOptions{MaxSize: h.maxSize - len(h.values) + start, Precision: precision})
		if err != nil {
			if !utf8.Valid(text) {
				err = errUTF8
			}
			return jsondoc.Parsed{}, err
		}
		h.values, depth = v.Value, max(depth, v.Depth)
	}
	return jsondoc.Parsed{Value: h.values[start:], Depth: depth}, nil
}

// operand parses argument i for the commands whose syntax errors have an error code.
func (h *call) operand(i int) (jsondoc.Value, error) {
	v, err := h.parse(jsondoc.AsWritten, h.args[i])
	if err != nil && !errors.Is(err, errUTF8) && !errors.Is(err, jsondoc.ErrTooLarge) {
		err = fmt.Errorf("ERR %w", err)
	}
	return v.Value, err
}

// intArg parses argument i, and returns 0 if it is missing.
func (h *call) intArg(i int) (int, error) {
	if i >= len(h.args) {
		return 0, nil
	}
	n, ok := store.ParseInt(h.args[i])
	if !ok {
		return 0, errInteger
	}
	return int(n), nil
}

func (h *call) rangeArgs(i int) (start, stop int, err error) {
	if start, err = h.intArg(i); err == nil {
		stop, err = h.intArg(i + 1)
	}
	return start, stop, err
}
