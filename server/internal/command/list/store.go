package list

import (
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Build builds a list on a worker, and returns a *BuiltValue, or nil if the shard is full. It returns elems instead
// if the list is small, or does not fit: it is then built or refused when it is stored.
func Build(c *command.Ctx, slot uint16, elems [][]byte) any {
	if len(elems) < command.OffloadThreshold || !c.KS.IsLargeList(len(elems), len(elems)) || c.ExceedsResult(listBytes(elems)) {
		return elems
	}
	b := command.BuildValue(c, slot, store.TypeList, len(elems), func(i int) int { return store.BlocksFor(len(elems[i])) },
		func(to *store.Builder, i int) { to.Push(elems[i]) })
	if b == nil {
		return nil
	}
	if c.KS.HasSink() {
		var runs restored
		for _, e := range elems {
			runs = runs.add(e)
		}
		p := beginList(longcopy.Alloc(runs.bytes()), len(runs))
		for _, run := range runs {
			p = appendListNode(p, run)
		}
		b.SetEncoded(p)
	}
	return b
}

// Store overwrites the key with elems, or deletes it if there are none. elems must not point into the keyspace.
func Store(c *command.Ctx, r store.Ref, elems [][]byte) {
	it := c.LookupWrite(r)
	command.NotifyStore(c, c.Row, r, it, len(elems) == 0)
	if len(elems) == 0 {
		if it.Exists() {
			c.Del(r, it)
		}
		return
	}
	if it.Exists() {
		c.KS.Delete(r, it)
		it = c.LookupWrite(r)
	}
	l := c.KS.List(r, it, c.Now)
	l.Push(false, elems...)
	command.EmitValue(c, r, l.Item())
}

// CheckCapacity reports whether a new list of these elements fits, and replies with an error if not.
func CheckCapacity(c *command.Ctx, r store.Ref, elements [][]byte) bool {
	if command.RejectResult(c, listBytes(elements)) {
		return false
	}
	n := 0
	for _, e := range elements {
		n += store.BlocksFor(len(e))
	}
	if c.KS.HasCapacity(c.KS.SetOf(r.Slot), n) {
		return true
	}
	c.Out.Error(resp.ErrOOM)
	return false
}

func listBytes(elements [][]byte) (n int) {
	for _, e := range elements {
		n += len(e) + 2
	}
	return n
}
