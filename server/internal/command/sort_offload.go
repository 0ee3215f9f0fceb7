package command

import "github.com/ringcache/ringcache/server/internal/storage/store"

// offloadStore sorts the loaded elements and builds the list on a worker. Any change to the slot invalidates the
// result, because BY may have read any of its keys.
func (s *sorter) offloadStore(c *Ctx, first, end int) {
	slot := c.SlotOf(c.Args[s.dest])
	OffloadWriteBySlot(c, func(c *Ctx) any { return s.build(c, slot, first, end) })
}

// offloadLoadAndStore is offloadStore for a SORT that reads no other keys. The worker also loads the elements.
func (s *sorter) offloadLoadAndStore(c *Ctx, size, first, end int) {
	row, args, slot := c.Row, CopyArgs(c), c.SlotOf(c.Args[s.dest])
	OffloadWrite(c, func(c *Ctx) any {
		if !s.loadIncrementally(c, SetUpWorker(c, row, args), size) {
			return nil
		}
		return s.build(c, slot, first, end)
	})
}

// loadIncrementally copies all elements, latching for one batch at a time. It returns false if the key has changed.
func (s *sorter) loadIncrementally(c *Ctx, locks store.LockSet, size int) bool {
	s.elems, s.order = make([]sortElem, 0, size), make([]int, 0, size)
	keep := func(e store.Element) {
		s.order = append(s.order, len(s.elems))
		s.elems = append(s.elems, sortElem{elem: s.Clone(e)})
	}
	for r, from := c.Ref(1), uint64(0); len(s.elems) < size; {
		exists := false
		ok := IfUnchanged(c, locks, func() {
			it := c.KS.Lookup(r, 0, store.Expired)
			switch n, _ := sortSize(it); {
			case n != size: // a handoff may delete the key without changing its version
				return
			case it.Type() == store.TypeSet:
				m := store.MembersOf(it)
				from, _ = m.Scan(from, SnapshotStep, keep)
			default:
				sortEach(it, len(s.elems), min(size, len(s.elems)+SnapshotStep), false, keep)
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
func (s *sorter) build(c *Ctx, slot uint16, first, end int) any {
	if !s.sortWindow(c, first, end) {
		return nil
	}
	if list, ok := s.list(c, s.order[first:end]); ok {
		return buildList(c, slot, list)
	}
	return nil
}

// StorePrepared stores the list that a worker has prepared, and reports whether there was one.
func (s *sorter) storePrepared(c *Ctx) bool {
	switch v := PreparedValue(c).(type) {
	case *BuiltValue:
		r := c.Ref(s.dest)
		it := c.LookupWrite(r)
		NotifyStore(c, c.Row, r, it, false)
		DeleteIfExists(c, r, it)
		PutBuilt(c, r, v, 0)
		c.Out.Int(int64(v.Len()))
	case [][]byte:
		s.store(c, v)
	default:
		return false
	}
	return true
}
