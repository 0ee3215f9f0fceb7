package json

import (
	"bytes"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/json/jsondoc"
	"github.com/ringcache/ringcache/server/internal/command/json/jsonpath"
)

type setOptions struct {
	nx, xx, merge bool
	precision     jsondoc.Precision
}

var (
	precisionNames = []string{"fp16", "bf16", "fp32", "fp64"} // from jsondoc.FP16 on
	inputFormats   = []string{"json", "string"}
)

// parse reads the options of JSON.SET or JSON.MERGE.
func (o *setOptions) parse(args [][]byte) error {
	for ; len(args) > 0; args = args[1:] {
		takesCondition := !o.merge && !o.nx && !o.xx
		isPrecision := !o.merge && command.IsWord(args[0], "fpha")
		switch {
		case takesCondition && command.IsWord(args[0], "nx"):
			o.nx = true
		case takesCondition && command.IsWord(args[0], "xx"):
			o.xx = true
		case !isPrecision && !command.IsWord(args[0], "format"):
			return errSyntax
		case len(args) == 1:
			return errArity
		case isPrecision:
			i := command.IndexOfWord(precisionNames, args[1])
			if i < 0 {
				return errPrecision
			}
			o.precision, args = jsondoc.FP16+jsondoc.Precision(i), args[1:]
		case command.IndexOfWord(inputFormats, args[1]) < 0:
			return errInputFormat
		default:
			args = args[1:]
		}
	}
	return nil
}

func (h *call) parseSetValue() (jsondoc.Parsed, error) {
	var opt setOptions
	if err := opt.parse(h.args[4:]); err != nil {
		return jsondoc.Parsed{}, err
	}
	return h.parse(opt.precision, h.args[3])
}

func (h *call) set() error   { return h.setOrMerge(setOptions{}) }
func (h *call) merge() error { return h.setOrMerge(setOptions{merge: true}) }

func (h *call) setOrMerge(opt setOptions) error {
	if err := opt.parse(h.args[4:]); err != nil {
		return err
	}
	value, err := h.parsedOr((*call).parseSetValue)
	if err != nil {
		return err
	}
	a, err := h.planSet(h.args[2], value, opt)
	if err != nil || !a.applies() {
		return h.nullOr(err)
	}
	h.commitSet(a, h.target)
	h.notifies = true
	h.out.OK()
	return nil
}

// assignment is a planned JSON.SET or JSON.MERGE. The zero assignment has nothing to set.
type assignment struct {
	size int           // of the resulting document
	root jsondoc.Value // that document, or nil if h.editor has the plan
}

func (a assignment) applies() bool { return a.size > 0 }

// commitSet changes st, which holds h.doc, and reports whether that makes a difference.
func (h *call) commitSet(a assignment, st jsondoc.Storage) bool {
	switch {
	case a.root == nil:
		return h.editor.Commit(st)
	case bytes.Equal(a.root, h.doc):
		return false
	}
	st.Replace(a.root)
	return true
}

func (h *call) planSet(path []byte, value jsondoc.Parsed, opt setOptions) (a assignment, err error) {
	switch isRoot, exists := jsonpath.IsRoot(path), h.doc != nil; {
	case len(value.Value) > h.maxSize:
		return a, jsondoc.ErrTooLarge
	case !exists && opt.xx, exists && isRoot && opt.nx:
		return a, nil
	case isRoot && (!exists || !opt.merge):
		return assignment{len(value.Value), value.Value}, nil
	case !exists:
		return a, errNotAtRoot
	}
	matches, err := h.find(path)
	switch {
	case err != nil, len(matches) == 0 && opt.xx:
	case len(matches) > 1 && opt.merge:
		a, err = h.planMerges(matches, value)
	case len(matches) > 0 && opt.merge:
		a.size, err = h.planMerge(matches, value)
	case len(matches) > 0 && !opt.nx:
		a.size, err = h.planReplace(jsondoc.Outermost(h.doc, matches), value)
	case !h.path.IsSingular():
		err = errNotSingular
	case len(matches) == 0:
		a.size, err = h.planNewMember(value)
	}
	return a, err
}

func (h *call) planReplace(matches []jsondoc.Offset, value jsondoc.Parsed) (size int, err error) {
	if len(matches)*len(value.Value) > h.maxSize {
		return 0, jsondoc.ErrTooLarge
	}
	return h.plan(matches, func(_ int, v jsondoc.Value) (jsondoc.Edit, error) { return jsondoc.Replace(v, value), nil })
}

func (h *call) planMerge(matches []jsondoc.Offset, patch jsondoc.Parsed) (size int, err error) {
	return h.plan(matches, func(i int, v jsondoc.Value) (edit jsondoc.Edit, err error) {
		if i > 0 { // the request and the document bound the work of one merge
			err = h.spend(mergeCost(v, patch))
		}
		return h.editor.Merge(v, patch), err
	})
}

// planMerges merges into the outermost matches first, and then into what has taken the place of those within them.
func (h *call) planMerges(matches []jsondoc.Offset, patch jsondoc.Parsed) (a assignment, err error) {
	if err = h.spend(len(matches)); err != nil {
		return a, err
	}
	old, layers := h.doc, jsondoc.Layers(h.doc, matches)
	if len(layers) == 1 {
		a.size, err = h.planMerge(layers[0], patch)
		return a, err
	}
	defer func() { h.doc = old }()
	merged := jsondoc.Buffer(bytes.Clone(old))
	for _, layer := range layers {
		h.doc = merged.Bytes()
		targets, work := jsondoc.Relocate(old, h.doc, layer)
		if len(targets) == 0 {
			break
		}
		if err = h.spend(work + mergeCost(h.doc.At(targets[0]), patch) + len(h.doc)/copyPerUnit); err != nil {
			return a, err
		}
		if _, err = h.planMerge(targets, patch); err != nil {
			return a, err
		}
		h.editor.Commit(&merged)
	}
	return assignment{len(merged), merged.Bytes()}, nil
}

func mergeCost(v jsondoc.Value, patch jsondoc.Parsed) int { return (len(v) + len(patch.Value)) / 2 }

// findParent cuts the last name off h.path, which has no match, and returns the matches of the rest: at most one.
func (h *call) findParent() (parents []jsondoc.Offset, name []byte, err error) {
	if !h.path.IsSingular() {
		return nil, nil, errNotSingular
	}
	name, ok := h.path.CutName()
	if !ok {
		return nil, nil, errSetIndex
	}
	parents, err = h.eval.Find(h.doc, &h.path)
	return parents, name, err
}

// planNewMember adds the member that h.path names. It returns 0 if there is no object to add it to.
func (h *call) planNewMember(value jsondoc.Parsed) (size int, err error) {
	parents, name, err := h.findParent()
	if len(parents) == 0 || h.doc.At(parents[0]).Kind() != jsondoc.Object {
		return 0, err
	}
	return h.planAddMember(parents, name, value)
}

func (h *call) planAddMember(objects []jsondoc.Offset, name []byte, value jsondoc.Parsed) (size int, err error) {
	return h.plan(objects, func(_ int, v jsondoc.Value) (jsondoc.Edit, error) { return h.editor.AddMember(v, name, value), nil })
}
