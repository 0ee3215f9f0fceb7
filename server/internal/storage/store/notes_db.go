package store

// dbNotes are what has happened to the databases of a slot as a whole. Notes of keys name the database in which they were at the beginning.
type dbNotes struct {
	was  [Databases]uint8      // what a database is now, it was at the beginning
	kept [Databases]*keptTable // those that were emptied, with what they had then, by what they were at the beginning
}

// keptTable is what a database of a slot held.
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

// swapped notes that two databases of a slot were exchanged.
func (n *Notes) swapped(slot uint16, a, b int) {
	d := n.of(slot).databases()
	d.was[a], d.was[b] = d.was[b], d.was[a]
}

// emptied takes what a database of a slot holds, which is about to be emptied. It answers false where all of that has come later.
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

// clear removes the keys of a slot and database, one by one: what notes want back is aside then.
func (ks *Keyspace) clear(slot uint16, db int) {
	for ks.SlotLen(slot, db) > 0 {
		var some []Item
		ks.Walk(slot, db, 0, expireStep, 0, func(it Item) { some = append(some, it) })
		for _, it := range some {
			ks.drop(slot, db, ks.HashOf(it), it)
		}
	}
}

// restore brings the databases back to their places, and to what they held when they were emptied.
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

// refill gives an empty database of a slot what it held.
func (ks *Keyspace) refill(sh *shard, slot uint16, db int, kept *keptTable) {
	d := ks.dbs[db].Load()
	d.tables[slot], d.info[slot] = kept.table, kept.info
	info := &d.info[slot]
	ks.account(sh, info.bytes)
	sh.volatile[db].Add(int32(info.volatile)) //nolint:gosec // a pool has room for fewer
	ks.counted(slot, db, int32(kept.keys))    //nolint:gosec // as above
	if info.volatile > 0 {
		info.due, info.first = 1, 1
		ks.refreshDue(slot)
	}
	ks.Walk(slot, db, 0, everyMember, 0, func(it Item) { // whoever looked for expired fields meanwhile has not found its key
		if t, ok := it.Object().(*hashTable); ok {
			t.index()
		}
	})
	if sh.mu.watched {
		ks.watcher.SlotChanged(slot, db)
	}
}

// forget has what was emptied released.
func (d *dbNotes) forget(n *Notes, slot uint16) {
	for _, kept := range d.kept {
		if kept != nil {
			n.bytes -= kept.info.bytes
			n.ks.detach(n.ks.shardOf(slot), &kept.table, kept.info.bytes)
		}
	}
}
