package json

import (
	"bytes"
	"runtime"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/json/jsondoc"
	"github.com/ringcache/ringcache/server/internal/command/json/jsonpath"
)

const (
	triplet  = 3       // arguments: key, path and value
	maxMoved = 1 << 30 // bytes that the edits of repeated keys may move
)

var setName, delName = []byte("JSON.SET"), []byte("DEL")

// A long JSON.MSET restarts as a transaction. It parses its long values without the latches, and releases them after
// each slice of its triplets.
const (
	longMsetBytes    = 1 << 20 // of all arguments
	longMsetTriplets = 1 << 12
	sliceBytes       = 64 << 10
	tripletBytes     = 256 // parsing that many bytes takes as long as a small triplet
)

func isLongMset(args [][]byte) bool {
	size := 0
	for _, arg := range args {
		size += len(arg)
	}
	return size >= longMsetBytes || len(args) >= longMsetTriplets*triplet
}

// pause counts work on that many bytes, and lets others take the latches after each slice. That invalidates h.doc.
func (h *call) pause(bytes int) {
	if h.sliced += bytes; h.unlatches && h.sliced >= sliceBytes {
		h.ctx.Unlatched(runtime.Gosched)
		h.sliced = 0
	}
}

// parseValue parses the value of a triplet. That invalidates h.doc.
func (h *call) parseValue(text []byte) (v jsondoc.Parsed, err error) {
	if !h.unlatches || len(text) < sliceBytes {
		h.pause(tripletBytes + len(text))
		return h.parse(jsondoc.AsWritten, text)
	}
	h.ctx.Unlatched(func() { v, err = h.parse(jsondoc.AsWritten, text) })
	return v, err
}

// multiKey adapts a handler that opens its keys itself.
func multiKey(fn handler) command.Func {
	return func(c *command.Ctx) {
		h := newCall().bind(c, c.Args)
		h.finish(fn(h))
	}
}

// All paths of a JSON.MSET refer to the old documents. A dry run finds every error, and translates the command into
// calls of JSON.SET, which the primary and its replicas then run in order and without limits.

// setCall is the translation of one triplet.
type setCall struct {
	path, text []byte // text is nil if there is no call to make
	value      jsondoc.Parsed
	notifies   bool
}

func (h *call) mset() error {
	if isLongMset(h.args) && h.ctx.RestartAsTransaction() {
		return nil
	}
	sets, err := h.dryRun()
	if err != nil {
		return err
	}
	h.liftLimits()
	for n, s := range sets {
		i := 1 + n*triplet
		h.pause(tripletBytes + len(s.text))
		if err := h.open(i); err != nil {
			return err
		}
		if s.text != nil {
			a, err := h.planSet(s.path, s.value, setOptions{})
			if err != nil {
				return err
			}
			if h.commitSet(a, &h.key) {
				h.key.Replicate(setName, h.args[i], s.path, s.text)
			}
		}
		if s.notifies {
			h.key.Notify("json.mset")
		}
	}
	h.out.OK()
	return nil
}

func (h *call) checkMset() error {
	_, err := h.dryRun()
	if err == nil {
		h.out.OK()
	}
	return err
}

// draft is the state of a key during a dry run.
type draft struct {
	remaining int            // triplets
	doc       jsondoc.Buffer // a copy with the earlier triplets applied, or nil before the first
	diverged  bool           // a path would select other values in JSON.SET, so the whole copy must be set
}

// openDrafts returns a draft for each distinct key, and sets the limit on work.
func (h *call) openDrafts() (map[string]*draft, error) {
	drafts, size := make(map[string]*draft), 0
	for i := 1; i < len(h.args); i += triplet {
		d := drafts[string(h.args[i])]
		if h.pause(tripletBytes); d == nil {
			if err := h.open(i); err != nil {
				return nil, err
			}
			d = new(draft)
			drafts[string(h.args[i])], size = d, size+len(h.doc)
		}
		d.remaining++
		size += len(h.args[i+1]) + len(h.args[i+2])
	}
	h.eval.Budget = workFor(size)
	return drafts, nil
}

// dryRun translates a JSON.MSET, or returns its first error. It copies only the documents of repeated keys.
func (h *call) dryRun() ([]setCall, error) {
	if len(h.args)%triplet != 1 {
		return nil, errArity
	}
	h.unlatches, h.sliced = isLongMset(h.args) && h.ctx.MayUnlatch(), 0
	drafts, err := h.openDrafts()
	if err != nil {
		return nil, err
	}
	sets, repeated, moved := make([]setCall, len(h.args)/triplet), 0, 0
	for n := range sets {
		i := 1 + n*triplet
		d := drafts[string(h.args[i])]
		s, growth, err := h.dryRunOne(i, d)
		if err != nil {
			return nil, err
		}
		if repeated += max(growth-len(s.value.Value), 0); repeated > jsondoc.MaxSize {
			return nil, errGrowth
		}
		if growth != 0 && d.remaining > 0 {
			if moved += len(d.doc); moved > maxMoved {
				return nil, errMoves
			}
		}
		if d.diverged && d.remaining == 0 {
			s.path, s.text, s.value = legacyRoot, textOf(d.doc.Bytes()), jsondoc.Parsed{Value: d.doc.Bytes()}
		}
		sets[n] = s
	}
	if h.ctx.ExceedsMaxMemory(repeated) { // each document may fit alone
		return nil, errOOM
	}
	return sets, nil
}

// dryRunOne plans the triplet at argument i, and also returns the bytes that it adds.
func (h *call) dryRunOne(i int, d *draft) (s setCall, growth int, err error) {
	if s.value, err = h.parseValue(h.args[i+2]); err != nil {
		return s, 0, err
	}
	if err = h.open(i); err != nil {
		return s, 0, err
	}
	a, err := h.planOnDraft(d, h.args[i+1], s.value)
	if d.remaining--; err != nil || !a.applies() {
		return s, 0, err
	}
	if d.remaining > 0 || d.diverged {
		if d.doc == nil {
			d.doc = jsondoc.Buffer(bytes.Clone(h.doc))
		}
		h.commitSet(a, &d.doc)
	}
	if s.notifies = true; !d.diverged {
		s.path, s.text = h.args[i+1], h.args[i+2]
	}
	return s, a.size - len(h.doc), nil
}

// planOnDraft evaluates a path in h.doc, and plans the change of the draft, which becomes h.doc. It skips a match that
// the draft has lost, and a new member that the draft has gained.
func (h *call) planOnDraft(d *draft, path []byte, value jsondoc.Parsed) (a assignment, err error) {
	switch {
	case d.doc == nil:
		return h.planSet(path, value, setOptions{})
	case jsonpath.IsRoot(path):
		h.doc = d.doc.Bytes()
		return h.planSet(path, value, setOptions{})
	case h.doc == nil:
		return a, errNotAtRoot
	}
	var name []byte
	matches, err := h.find(path)
	isNew := err == nil && len(matches) == 0
	if isNew {
		matches, name, err = h.findParent()
	}
	if err != nil {
		return a, err
	}
	targets, work := jsondoc.Relocate(h.doc, d.doc.Bytes(), jsondoc.Outermost(h.doc, matches))
	if h.doc, err = d.doc.Bytes(), h.spend(work); err != nil || len(targets) == 0 {
		return a, err
	}
	if matches, err = h.eval.Find(h.doc, &h.path); err != nil {
		return a, err
	}
	d.diverged = d.diverged || !slices.Equal(targets, jsondoc.Outermost(h.doc, matches))
	switch first := h.doc.At(targets[0]); {
	case !isNew:
		a.size, err = h.planReplace(targets, value)
	case first.Kind() == jsondoc.Object && first.Member(name) == nil:
		a.size, err = h.planAddMember(targets, name, value)
	}
	return a, err
}
