package sort

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/list"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// offloadStore sorts the loaded elements and builds the list on a worker. Any change to the slot invalidates the
// result, because BY may have read any of its keys.
func (s *sorter) offloadStore(c *command.Ctx, first, end int) {
	slot := c.SlotOf(c.Args[s.dest])
	command.OffloadWriteBySlot(c, func(c *command.Ctx) any { return s.build(c, slot, first, end) })
}

// offloadLoadAndStore is offloadStore for a SORT that reads no other keys. The worker also loads the elements.
func (s *sorter) offloadLoadAndStore(c *command.Ctx, size, first, end int) {
	row, args, slot := c.Row, command.CopyArgs(c), c.SlotOf(c.Args[s.dest])
	command.OffloadWrite(c, func(c *command.Ctx) any {
		if !s.loadIncrementally(c, command.SetUpWorker(c, row, args), size) {
			return nil
		}
		return s.build(c, slot, first, end)
	})
}

// loadIncrementally copies all elements, latching for one batch at a time. It returns false if the key has changed.
func (s *sorter) loadIncrementally(c *command.Ctx, locks store.LockSet, size int) bool {
	s.elems, s.order = make([]sortElem, 0, size), make([]int, 0, size)
	keep := func(e store.Element) {
		s.order = append(s.order, len(s.elems))
		s.elems = append(s.elems, sortElem{elem: s.Clone(e)})
	}
	for r, from := c.Ref(1), uint64(0); len(s.elems) < size; {
		exists := false
		ok := command.IfUnchanged(c, locks, func() {
			it := c.KS.Lookup(r, 0, store.Expired)
			switch n, _ := sortSize(it); {
			case n != size: // a handoff may delete the key without changing its version
				return
			case it.Type() == store.TypeSet:
				m := store.MembersOf(it)
				from, _ = m.Scan(from, command.SnapshotStep, keep)
			default:
				sortEach(it, len(s.elems), min(size, len(s.elems)+command.SnapshotStep), false, keep)
			}
			exists = true
		})
		if !ok || !exists {
			return false
		}
	}
	return true
}

// build sorts the loaded elements and builds the list for slot. On failure it returns nil, and the rerun reports why.
func (s *sorter) build(c *command.Ctx, slot uint16, first, end int) any {
	if !s.sortWindow(c, first, end) {
		return nil
	}
	if elems, ok := s.list(c, s.order[first:end]); ok {
		return list.Build(c, slot, elems)
	}
	return nil
}

// StorePrepared stores the list that a worker has prepared, and reports whether there was one.
func (s *sorter) storePrepared(c *command.Ctx) bool {
	switch v := command.PreparedValue(c).(type) {
	case *command.BuiltValue:
		r := c.Ref(s.dest)
		it := c.LookupWrite(r)
		command.NotifyStore(c, c.Row, r, it, false)
		command.DeleteIfExists(c, r, it)
		command.PutBuilt(c, r, v, 0)
		c.Out.Int(int64(v.Len()))
	case [][]byte:
		s.store(c, v)
	default:
		return false
	}
	return true
}
