package json

import (
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/json/jsondoc"
	"github.com/ringcache/ringcache/server/internal/command/json/jsonpath"
)

// getOptions applies the options of JSON.GET, which may stand anywhere, and appends the other arguments to paths.
func (h *call) getOptions(paths [][]byte) (_ [][]byte, f format, err error) {
	for i := 2; i < len(h.args) && err == nil; i++ {
		var text *[]byte
		switch arg := h.args[i]; {
		case command.IsWord(arg, "noescape"):
			continue
		case command.IsWord(arg, "indent"):
			text = &h.printer.Indent
		case command.IsWord(arg, "newline"):
			text = &h.printer.Newline
		case command.IsWord(arg, "space"):
			text = &h.printer.Space
		case !command.IsWord(arg, "format"):
			paths = append(paths, arg)
			continue
		case h.out.Proto != 3:
			return nil, 0, errFormatRESP2
		}
		switch i++; {
		case i == len(h.args):
			err = errArity
		case text != nil:
			*text = h.args[i]
		default:
			f, err = parseFormat(h.args[i], formatStrings)
		}
	}
	if len(paths) == 0 {
		paths = append(paths, legacyRoot)
	}
	return paths, f, err
}

func (h *call) get() error {
	var buf [4][]byte
	paths, f, err := h.getOptions(buf[:0])
	if err != nil || h.doc == nil {
		return h.nullOr(err)
	}
	h.legacy = !slices.ContainsFunc(paths, func(path []byte) bool { return !jsonpath.IsLegacy(path) })
	switch {
	case f != formatString:
		return h.getExpanded(paths, f)
	case len(paths) > 1:
		return h.getObject(paths)
	}
	matches, err := h.find(paths[0])
	if err != nil {
		return err
	}
	return h.replyText(matches)
}

func (h *call) replyText(matches []jsondoc.Offset) error {
	start := h.beginText(h.out)
	if err := h.printMatches(matches); err != nil {
		return err
	}
	h.endText(h.out, start)
	return nil
}

// printMatches prints an array of the matches, or the first match of a legacy path.
func (h *call) printMatches(matches []jsondoc.Offset) error {
	p := &h.printer
	if h.legacy {
		if len(matches) == 0 {
			return errNoPath
		}
		matches = matches[:1]
	}
	size := 0
	for _, at := range matches {
		size += len(h.doc.At(at))
	}
	if len(p.B)+size > p.Limit { // the text is about as long, or longer
		return errLongReply
	}
	if p.B = slices.Grow(p.B, max(0, min(size+size/4, jsondoc.MeteredLen-len(p.B)))); h.legacy {
		p.Value(h.doc.At(matches[0]))
		return nil
	}
	p.Open('[')
	for i := 0; i < len(matches) && !p.Full(); i++ {
		p.Child(i)
		p.Value(h.doc.At(matches[i]))
	}
	p.Close(']', len(matches))
	return nil
}

// findOneOfMany is find for a command with any number of paths, which pays for compiling them.
func (h *call) findOneOfMany(path []byte) ([]jsondoc.Offset, error) {
	if err := h.spend(len(path)); err != nil {
		return nil, err
	}
	return h.find(path)
}

// getObject replies with an object that has a member for each distinct and well-formed path.
func (h *call) getObject(paths [][]byte) error {
	p, start, seen := &h.printer, h.beginText(h.out), make(map[string]bool)
	p.Open('{')
	for _, path := range paths {
		if seen[string(path)] {
			continue
		}
		matches, err := h.findOneOfMany(path)
		if isMalformedPath(err) {
			continue
		}
		if err != nil {
			return err
		}
		p.Child(len(seen))
		seen[string(path)], h.values = true, jsondoc.AppendEscaped(h.values[:0], path)
		p.Name(h.values)
		if err = h.printMatches(matches); err != nil {
			return err
		}
	}
	p.Close('}', len(seen))
	h.endText(h.out, start)
	return nil
}

func (h *call) getExpanded(paths [][]byte, f format) error {
	h.out.Array(len(paths))
	for _, path := range paths {
		matches, err := h.findOneOfMany(path)
		if err == nil || isMalformedPath(err) {
			err = h.replyArray(matches, func(v jsondoc.Value) bool {
				h.writeValue(h.out, v, f)
				return true
			})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (h *call) mget() error {
	err := h.path.Compile(h.pathArg(len(h.args) - 1))
	malformed := isMalformedPath(err)
	if err != nil && !malformed {
		return err
	}
	h.out.Array(len(h.docs))
	for _, h.doc = range h.docs {
		if h.doc == nil || malformed {
			h.out.Null()
			continue
		}
		matches, err := h.eval.Find(h.doc, &h.path)
		if err != nil {
			return err
		}
		if h.legacy && len(matches) == 0 {
			h.out.Null()
		} else if err = h.replyText(matches); err != nil {
			return err
		}
	}
	return nil
}
