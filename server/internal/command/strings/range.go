package strings

import (
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

func strlen(c *command.Ctx) {
	switch it := c.LookupRead(c.Ref(1)); {
	case command.RejectWrongType(c, it, store.TypeString):
	case it.Exists():
		c.Out.Int(int64(it.Len()))
	default:
		c.Out.Int(0)
	}
}

func appendString(c *command.Ctx) {
	r := c.Ref(1)
	it := c.LookupWrite(r)
	if command.RejectWrongType(c, it, store.TypeString) {
		return
	}
	if !it.Exists() {
		c.SetString(r, it, c.Args[2], 0)
		command.NotifyWrite(c, store.EventString, "append", r, it)
		c.Out.Int(int64(len(c.Args[2])))
		return
	}
	size := it.Len()
	if !stringFits(c, int64(size), int64(len(c.Args[2]))) {
		return
	}
	command.Notify(c, store.EventString, "append", r)
	command.SaveRangeForUndo(c, it, size, size)
	if size == 0 && len(c.Args[2]) >= command.LongArgument { // SetAs can adopt a store.StagedValue without copying
		command.MarkChanged(c)
		c.KS.SetAs(r, it, c.Args[2], store.EncRaw, it.ExpireAt(), c.Now)
		c.Out.Int(int64(len(c.Args[2])))
		return
	}
	_, value := c.Resize(r, it, size+len(c.Args[2]))
	longcopy.Copy(value[size:], c.Args[2])
	c.Out.Int(int64(len(value)))
}

// getrange implements GETRANGE and SUBSTR.
func getrange(c *command.Ctx) {
	start, ok := command.IntArg(c, 2)
	if !ok {
		return
	}
	end, ok := command.IntArg(c, 3)
	if !ok {
		return
	}
	it := c.LookupRead(c.Ref(1))
	if command.RejectWrongType(c, it, store.TypeString) {
		return
	}
	if !it.Exists() || start < 0 && end < 0 && start > end {
		c.Out.Bulk(nil)
		return
	}
	value := it.Value()
	size := int64(len(value))
	start, end = command.FromStart(start, size), min(command.FromStart(end, size), size-1)
	if start > end {
		c.Out.Bulk(nil)
		return
	}
	c.Out.Bulk(value[start : end+1])
}

func setrange(c *command.Ctx) {
	offset, ok := command.IntArg(c, 2)
	if !ok {
		return
	}
	if offset < 0 {
		c.Out.Error(resp.ErrOffsetRange)
		return
	}
	r, part := c.Ref(1), c.Args[3]
	it := c.LookupWrite(r)
	if command.RejectWrongType(c, it, store.TypeString) {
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
	command.NotifyWrite(c, store.EventString, "setrange", r, it)
	if !it.Exists() {
		it = c.SetAs(r, it, nil, store.EncRaw, 0)
	}
	command.SaveRangeForUndo(c, it, int(offset), int(offset)+len(part))
	_, value := c.Resize(r, it, max(size, int(offset)+len(part)))
	copy(value[offset:], part)
	c.Out.Int(int64(len(value)))
}

func appendGrowth(g command.GrowthCall) command.Growth {
	it, more := g.Item(1), len(g.Args[2])
	if !it.Exists() || it.Type() != store.TypeString || it.Len() == 0 || it.Len() > command.MaxString-more {
		return command.Growth{} // the call is like a SET, or fails
	}
	return command.StringGrowth(it, it.Len()+more, more)
}

func setrangeGrowth(g command.GrowthCall) command.Growth {
	offset, ok := store.ParseInt(g.Args[2])
	if more := len(g.Args[3]); ok && more > 0 && offset >= 0 && offset <= command.MaxString {
		return g.Extend(offset+int64(more), more)
	}
	return command.Growth{}
}

// stringFits replies with an error and returns false if size+more exceeds MaxString.
func stringFits(c *command.Ctx, size, more int64) bool {
	if size > command.MaxString-more {
		c.Out.Error(resp.ErrStringTooLong)
		return false
	}
	return true
}
