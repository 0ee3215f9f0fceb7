package store

// dbUndo records swaps and flushes of a slot's databases. Key records use the original database numbers.
type dbUndo struct {
	original [Databases]uint8         // maps current database numbers to original ones
	flushed  [Databases]*flushedTable // contents at the first flush, by original number
}

type flushedTable struct {
	table
	info slotInfo
}

func (s *slotUndo) databases() *dbUndo {
	if s.dbs == nil {
		s.dbs = new(dbUndo)
		for db := range s.dbs.original {
			s.dbs.original[db] = uint8(db)
		}
	}
	return s.dbs
}

func (u *UndoLog) recordSwap(slot uint16, a, b int) {
	d := u.findOrAdd(slot).databases()
	d.original[a], d.original[b] = d.original[b], d.original[a]
}

// recordFlush takes over a table that is being flushed. It returns false if an earlier flush was already recorded.
func (u *UndoLog) recordFlush(slot uint16, db int, t *table, info *slotInfo) bool {
	d := u.findOrAdd(slot).databases()
	kept := &d.flushed[d.original[db]]
	if *kept != nil {
		return false
	}
	*kept = &flushedTable{*t, *info}
	*t = table{}
	u.bytes += info.bytes
	return true
}

// clear deletes the keys of a table one by one, so that the undo log can retain their values.
func (ks *Keyspace) clear(slot uint16, db int) {
	for ks.SlotLen(slot, db) > 0 {
		var some []Item
		ks.Walk(slot, db, 0, expireStep, 0, func(it Item) { some = append(some, it) })
		for _, it := range some {
			ks.drop(slot, db, ks.HashOf(it), it)
		}
	}
}

// restore undoes the swaps, and then the flushes.
func (d *dbUndo) restore(u *UndoLog, slot uint16) {
	ks := u.ks
	for db := range d.original {
		for int(d.original[db]) != db {
			to := int(d.original[db])
			ks.SwapSlot(slot, db, to)
			d.original[db], d.original[to] = d.original[to], d.original[db]
		}
	}
	sh := ks.shardOf(slot)
	for db, kept := range d.flushed {
		if kept == nil {
			continue
		}
		sh.mu.undo = u
		ks.clear(slot, db)
		sh.mu.undo = nil
		u.bytes -= kept.info.bytes
		ks.restoreTable(sh, slot, db, kept)
	}
}

// restoreTable reinstalls a flushed table. The slot must be empty in db.
func (ks *Keyspace) restoreTable(sh *shard, slot uint16, db int, kept *flushedTable) {
	d := ks.dbs[db].Load()
	d.tables[slot], d.info[slot] = kept.table, kept.info
	info := &d.info[slot]
	ks.account(sh, info.bytes)
	sh.saved.Add(int64(info.saved))
	sh.volatile[db].Add(int32(info.volatile))
	ks.addSlotKeys(slot, db, int32(kept.keys))
	if info.volatile > 0 {
		info.due, info.first = 1, 1
		ks.refreshDue(slot)
	}
	ks.Walk(slot, db, 0, noLimit, 0, func(it Item) { // field expiry may have unscheduled hashes meanwhile
		if t, ok := it.Object().(*hashTable); ok {
			t.schedule()
		}
	})
	if sh.mu.watched {
		ks.watcher.SlotChanged(slot, db)
	}
}

// discard frees the flushed tables.
func (d *dbUndo) discard(u *UndoLog, slot uint16) {
	for _, kept := range d.flushed {
		if kept != nil {
			u.bytes -= kept.info.bytes
			u.ks.shardOf(slot).detach(&kept.table, kept.info.bytes)
		}
	}
}
