package json

import (
	"bytes"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/json/jsondoc"
)

const (
	triplet  = 3       // arguments: key, path and value
	maxMoved = 1 << 30 // bytes that the edits of repeated keys may move
)

var setName, delName = []byte("JSON.SET"), []byte("DEL")

// inline adapts a handler that opens its keys itself, and is never offloaded.
func inline(fn handler) command.Func {
	return func(c *command.Ctx) {
		h := newCall().bind(c, c.Args)
		h.finish(fn(h))
	}
}

// mset sets its paths in order, like as many JSON.SET, once a dry run has shown that none fails.
func (h *call) mset() error {
	values, err := h.dryRun()
	if err != nil {
		return err
	}
	h.liftLimits()
	for n, value := range values {
		i := 1 + n*triplet
		if err := h.open(i); err != nil {
			return err
		}
		a, err := h.planSet(h.args[i+1], value, setOptions{})
		if err != nil {
			return err
		}
		if !a.applies() {
			continue
		}
		if h.commitSet(a, &h.key) {
			h.key.Replicate(setName, h.args[i], h.args[i+1], h.args[i+2])
		}
		h.key.Notify("json.mset")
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
	remaining int             // triplets
	doc       *jsondoc.Buffer // a copy with the earlier triplets applied, or nil before the first
}

// dryRun returns the values of a JSON.MSET, or its first error. It copies only the documents of repeated keys.
func (h *call) dryRun() ([]jsondoc.Parsed, error) {
	if len(h.args)%triplet != 1 {
		return nil, errArity
	}
	drafts, size := make(map[string]*draft), 0
	for i := 1; i < len(h.args); i += triplet {
		d := drafts[string(h.args[i])]
		if d == nil {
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
	values, repeated, moved := make([]jsondoc.Parsed, 0, len(h.args)/triplet), 0, 0
	for i := 1; i < len(h.args); i += triplet {
		value, err := h.parse(jsondoc.AsWritten, h.args[i+2])
		if err != nil {
			return nil, err
		}
		d := drafts[string(h.args[i])]
		growth, err := h.dryRunOne(i, d, value)
		if err != nil {
			return nil, err
		}
		if repeated += max(growth-len(value.Value), 0); repeated > jsondoc.MaxSize {
			return nil, errGrowth
		}
		if growth != 0 && d.remaining > 0 {
			if moved += len(*d.doc); moved > maxMoved {
				return nil, errMoves
			}
		}
		values = append(values, value)
	}
	return values, nil
}

// dryRunOne plans the triplet at argument i, and returns the bytes that it adds.
func (h *call) dryRunOne(i int, d *draft, value jsondoc.Parsed) (growth int, err error) {
	if d.doc != nil {
		h.doc = d.doc.Bytes()
	} else if err = h.open(i); err != nil {
		return 0, err
	}
	a, err := h.planSet(h.args[i+1], value, setOptions{})
	if d.remaining--; err != nil || !a.applies() {
		return 0, err
	}
	if d.remaining > 0 {
		if d.doc == nil {
			d.doc = new(jsondoc.Buffer(bytes.Clone(h.doc)))
		}
		h.commitSet(a, d.doc)
	}
	return a.size - len(h.doc), nil
}
