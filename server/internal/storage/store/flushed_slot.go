package store

// A FlushedSlot holds the keys of a flushed slot, which can be brought back until they are freed. Like all flushed
// keys, they do not count in MemoryUsed. The methods need the slot's latch, without an undo log.
type FlushedSlot struct {
	ks    *Keyspace
	slot  uint16
	bytes int64
	dbs   [Databases]*flushedTable
}

// FlushSlotAndKeep is like FlushSlot, but the caller must end with Restore or Free.
func (ks *Keyspace) FlushSlotAndKeep(slot uint16) *FlushedSlot {
	f := &FlushedSlot{ks: ks, slot: slot, bytes: ks.SlotBytes(slot)}
	for db := range Databases {
		if n := ks.SlotLen(slot, db); n > 0 {
			d := ks.dbs[db].Load()
			f.dbs[db], d.tables[slot] = &flushedTable{d.tables[slot], d.info[slot]}, table{}
			ks.noteFlush(slot, db, n)
		}
	}
	return f
}

// Bytes returns what SlotBytes was before the flush. It needs no latch.
func (f *FlushedSlot) Bytes() int64 { return f.bytes }

// CrowdsShard reports whether the slot's shard has used three quarters of its arena, and may soon need the memory.
func (f *FlushedSlot) CrowdsShard() bool {
	p := &f.ks.shardOf(f.slot).mu.pool
	return p.freePages() < p.limit/4
}

// Restore replaces the slot's present keys with the flushed ones. It emits no effect.
func (f *FlushedSlot) Restore() {
	f.ks.FlushSlot(f.slot)
	for db, kept := range f.dbs {
		if kept != nil {
			f.ks.restoreTable(f.ks.shardOf(f.slot), f.slot, db, kept)
		}
	}
	clear(f.dbs[:])
}

// Free leaves the keys to MaintainSlice.
func (f *FlushedSlot) Free() {
	for _, kept := range f.dbs {
		if kept != nil {
			f.ks.shardOf(f.slot).detach(&kept.table, kept.info.bytes)
		}
	}
	clear(f.dbs[:])
}
