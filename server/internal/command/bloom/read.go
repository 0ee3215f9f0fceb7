package bloom

import (
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// lookup returns the key's filter, or nil. ok is false if the key has another type.
func lookup(c *command.Ctx) (f filter, ok bool) {
	v, ok := c.ReadValue(1)
	if ok && v.Exists() {
		f = v.Bytes()
	}
	return f, ok
}

// existing returns the key's filter, or nil after an error reply.
func existing(c *command.Ctx) filter {
	f, ok := lookup(c)
	if !ok {
		c.Out.Error(resp.ErrWrongType)
	} else if f == nil {
		failed(c, errNotFound)
	}
	return f
}

// exists treats a key of another type as missing, as Redis does. So does mexists.
func exists(c *command.Ctx) {
	f, _ := lookup(c)
	c.Out.Bool(f != nil && f.contains(f.hash(c.Args[2])))
}

func mexists(c *command.Ctx) {
	v, _ := c.ReadValue(1)
	items := c.Args[2:]
	if !v.Exists() {
		c.Out.Array(len(items))
		for range items {
			c.Out.Bool(false)
		}
		return
	}
	if len(items) > fewItems && failed(c, filter(v.Bytes()).shape().checkProbes(len(items))) {
		return
	}
	work := workFor(&v, items)
	if c.RestartIfLong(work) {
		return
	}
	c.Out.Array(len(items))
	v.InSlices(items, work, func(part [][]byte, _ bool) bool {
		f := filter(v.Bytes())
		for _, item := range part {
			c.Out.Bool(f.contains(f.hash(item)))
		}
		return true
	})
}

func card(c *command.Ctx) {
	switch f, ok := lookup(c); {
	case !ok:
		c.Out.Error(resp.ErrWrongType)
	case f == nil:
		c.Out.Int(0)
	default:
		c.Out.Int(int64(f.header().items))
	}
}

// infoField is one field of BF.INFO.
type infoField struct {
	option, label string
	value         uint64
	null          bool
}

func (f filter) infoFields() []infoField {
	const redisHeaderBytes, redisParamsBytes = 32, 64 // the size is the one that the filter has in Redis
	h := f.header()
	capacity, _ := f.totals()
	size := uint64(len(f)) + redisHeaderBytes - headerBytes + h.subFilters*(redisParamsBytes-paramsBytes)
	return []infoField{
		{option: "capacity", label: "Capacity", value: capacity},
		{option: "size", label: "Size", value: size},
		{option: "filters", label: "Number of filters", value: h.subFilters},
		{option: "items", label: "Number of items inserted", value: h.items},
		{option: "expansion", label: "Expansion rate", value: h.expansion, null: h.has(nonScaling)},
	}
}

func (field infoField) writeValue(w *resp.Writer) {
	if field.null {
		w.Null()
	} else {
		w.Int(int64(field.value))
	}
}

func info(c *command.Ctx) {
	if len(c.Args) > 3 {
		c.Out.Error(arityError(c))
		return
	}
	f := existing(c)
	if f == nil {
		return
	}
	fields := f.infoFields()
	if len(c.Args) == 3 {
		fields = slices.DeleteFunc(fields, func(field infoField) bool { return !command.IsWord(c.Args[2], field.option) })
	}
	switch {
	case len(fields) == 0:
		c.Out.Error("Invalid information value")
	case len(fields) == 1 && c.Out.Proto != 3:
		c.Out.Array(1)
		fields[0].writeValue(&c.Out)
	default:
		c.Out.Map(len(fields))
		for _, field := range fields {
			c.Out.Simple(field.label)
			field.writeValue(&c.Out)
		}
	}
}

func debug(c *command.Ctx) {
	f := existing(c)
	if f == nil {
		return
	}
	h, width := f.header(), 32
	if h.has(wideHash) {
		width = 64
	}
	c.Out.Array(1 + int(h.subFilters))
	c.Out.BulkString(fmt.Sprintf("size:%d", h.items))
	for _, s := range f.oldestFirst() {
		p := s.params()
		c.Out.BulkString(fmt.Sprintf("bytes:%d bits:%d hashes:%d hashwidth:%d capacity:%d size:%d ratio:%.6g",
			p.bytes, p.bits, p.hashes, width, p.capacity, p.items, p.errorRate))
	}
}
