package json

import "github.com/ringcache/ringcache/server/internal/command/json/jsondoc"

func (h *call) del() error {
	if h.doc == nil {
		h.out.Int(0)
		return nil
	}
	matches, err := h.find(h.pathArg(2))
	if err != nil {
		return err
	}
	if jsondoc.RepeatsElement(h.doc, matches) { // Redis would also delete its successor
		return errRepeated
	}
	if matches = jsondoc.Outermost(h.doc, matches); len(matches) > 0 {
		if err = h.remove(matches); err != nil {
			return err
		}
		h.notifies = true
	}
	h.out.Int(int64(len(matches)))
	return nil
}

// remove removes values. It deletes the key with the root, or with the root's last child.
func (h *call) remove(matches []jsondoc.Offset) error {
	if matches[0] != 0 {
		err := h.edit(matches, func(_ int, v jsondoc.Value) (jsondoc.Edit, error) { return jsondoc.Remove(v), nil })
		if err != nil || jsondoc.Value(h.target.Bytes()).Len() > 0 {
			return err
		}
	}
	h.deletes = true
	return nil
}

var zero = jsondoc.Parsed{Value: jsondoc.AppendInt(nil, 0)}

func (h *call) clearValues() error {
	if len(h.args) > 3 {
		return errArity
	}
	matches, err := h.find(h.pathArg(2))
	if err != nil {
		return err
	}
	var cleared int64
	err = h.edit(jsondoc.Outermost(h.doc, matches), func(_ int, v jsondoc.Value) (edit jsondoc.Edit, _ error) {
		switch {
		case v.Len() > 0:
			edit, cleared = jsondoc.Cut(v, 0, v.Len()), cleared+1
		case v.IsNumber() && v.Float() != 0:
			edit, cleared = jsondoc.Replace(v, zero), cleared+1
		}
		return edit, nil
	})
	if err != nil {
		return err
	}
	h.notifies = cleared > 0
	h.out.Int(cleared)
	return nil
}
