package store

// dbUndo records swaps and flushes of a slot's databases. Key records use the original database numbers.
type dbNotes struct {
	was  [Databases]uint8      // maps current database numbers to original ones
	kept [Databases]*keptTable // contents at the first flush, by original number
}

type keptTable struct {
	table
	info slotInfo
}

func (s *slotNotes) databases() *dbNotes {
	if s.dbs == nil {
		s.dbs = new(dbNotes)
		for db := range s.dbs.was {
			s.dbs.was[db] = uint8(db) //nolint:gosec // 0..15
		}
	}
	return s.dbs
}

func (n *Notes) swapped(slot uint16, a, b int) {
	d := n.of(slot).databases()
	d.was[a], d.was[b] = d.was[b], d.was[a]
}

// recordFlush takes over a table that is being flushed. It returns false if an earlier flush was already recorded.
func (n *Notes) emptied(slot uint16, db int, t *table, info *slotInfo) bool {
	d := n.of(slot).databases()
	kept := &d.kept[d.was[db]]
	if *kept != nil {
		return false
	}
	*kept = &keptTable{*t, *info}
	*t = table{}
	n.bytes += info.bytes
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
func (d *dbNotes) restore(n *Notes, slot uint16) {
	ks := n.ks
	for db := range d.was {
		for int(d.was[db]) != db {
			to := int(d.was[db])
			ks.SwapSlot(slot, db, to)
			d.was[db], d.was[to] = d.was[to], d.was[db]
		}
	}
	sh := ks.shardOf(slot)
	for db, kept := range d.kept {
		if kept == nil {
			continue
		}
		sh.mu.notes = n
		ks.clear(slot, db)
		sh.mu.notes = nil
		n.bytes -= kept.info.bytes
		ks.refill(sh, slot, db, kept)
	}
}

// restoreTable reinstalls a flushed table. The slot must be empty in db.
func (ks *Keyspace) refill(sh *shard, slot uint16, db int, kept *keptTable) {
	d := ks.dbs[db].Load()
	d.tables[slot], d.info[slot] = kept.table, kept.info
	info := &d.info[slot]
	ks.account(sh, info.bytes)
	sh.volatile[db].Add(int32(info.volatile)) //nolint:gosec // bounded by the pool size
	ks.counted(slot, db, int32(kept.keys))    //nolint:gosec // the value fits
	if info.volatile > 0 {
		info.due, info.first = 1, 1
		ks.refreshDue(slot)
	}
	ks.Walk(slot, db, 0, everyMember, 0, func(it Item) { // field expiry may have unscheduled hashes meanwhile
		if t, ok := it.Object().(*hashTable); ok {
			t.index()
		}
	})
	if sh.mu.watched {
		ks.watcher.SlotChanged(slot, db)
	}
}

// discard frees the flushed tables.
func (d *dbNotes) forget(n *Notes, slot uint16) {
	for _, kept := range d.kept {
		if kept != nil {
			n.bytes -= kept.info.bytes
			n.ks.detach(n.ks.shardOf(slot), &kept.table, kept.info.bytes)
		}
	}
}
