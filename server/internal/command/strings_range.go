package command

import (
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

func stringStrlen(c *Ctx) {
	switch it := c.lookupRead(c.ref(1)); {
	case wrongType(c, it, store.TypeString):
	case it.Exists():
		c.Out.Int(int64(it.Len()))
	default:
		c.Out.Int(0)
	}
}

func stringAppend(c *Ctx) {
	r := c.ref(1)
	it := c.lookupWrite(r)
	if wrongType(c, it, store.TypeString) {
		return
	}
	if !it.Exists() {
		c.set(r, it, c.Args[2], 0)
		notifyWrite(c, store.EventString, "append", r, it)
		c.Out.Int(int64(len(c.Args[2])))
		return
	}
	size := it.Len()
	if !stringFits(c, int64(size), int64(len(c.Args[2]))) {
		return
	}
	notify(c, store.EventString, "append", r)
	saveRangeForUndo(c, it, size, size)
	if size == 0 && len(c.Args[2]) >= longArgument { // SetAs can adopt a store.StagedValue without copying
		c.eff.changed = true
		c.KS.SetAs(r, it, c.Args[2], store.EncRaw, it.ExpireAt(), c.Now)
		c.Out.Int(int64(len(c.Args[2])))
		return
	}
	_, value := c.resize(r, it, size+len(c.Args[2]))
	longcopy.Copy(value[size:], c.Args[2])
	c.Out.Int(int64(len(value)))
}

// stringGetrange implements GETRANGE and SUBSTR.
func stringGetrange(c *Ctx) {
	start, ok := IntArg(c, 2)
	if !ok {
		return
	}
	end, ok := IntArg(c, 3)
	if !ok {
		return
	}
	it := c.lookupRead(c.ref(1))
	if wrongType(c, it, store.TypeString) {
		return
	}
	if !it.Exists() || start < 0 && end < 0 && start > end {
		c.Out.Bulk(nil)
		return
	}
	value := it.Value()
	size := int64(len(value))
	start, end = fromStart(start, size), min(fromStart(end, size), size-1)
	if start > end {
		c.Out.Bulk(nil)
		return
	}
	c.Out.Bulk(value[start : end+1])
}

// fromStart resolves a negative index, and clamps the result at 0.
func fromStart(i, size int64) int64 {
	if i < 0 {
		i += size
	}
	return max(i, 0)
}

func stringSetrange(c *Ctx) {
	offset, ok := IntArg(c, 2)
	if !ok {
		return
	}
	if offset < 0 {
		c.Out.Error(resp.ErrOffsetRange)
		return
	}
	r, part := c.ref(1), c.Args[3]
	it := c.lookupWrite(r)
	if wrongType(c, it, store.TypeString) {
		return
	}
	size := 0
	if it.Exists() {
		size = it.Len()
	}
	if len(part) == 0 {
		c.Out.Int(int64(size))
		return
	}
	if !stringFits(c, offset, int64(len(part))) {
		return
	}
	notifyWrite(c, store.EventString, "setrange", r, it)
	if !it.Exists() {
		it = c.setAs(r, it, nil, store.EncRaw, 0)
	}
	saveRangeForUndo(c, it, int(offset), int(offset)+len(part))
	_, value := c.resize(r, it, max(size, int(offset)+len(part)))
	copy(value[offset:], part)
	c.Out.Int(int64(len(value)))
}
