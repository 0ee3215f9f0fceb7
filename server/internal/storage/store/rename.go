package store

// RenameLong moves a long string or opaque value to another key of its slot, whose current item is old, in constant
// time. It returns false, with nothing changed, unless the value has a large block to itself under both names. Pins and
// undo records refer to the block, and so stay valid. The caller must hold the latch.
func (ks *Keyspace) RenameLong(from Ref, it Item, to Ref, old Item) bool {
	const placement = formMask | flagExternalKey
	e := it.e
	if e.flags()&placement != formLarge || it.Encoding() != EncRaw {
		return false
	}
	p, n, class := e.large()
	l := layoutOf(len(to.Key()), n, 0, e.flags()&(flagKind|flagRaw|flagExpiry))
	if l.flags&placement != formLarge {
		return false
	}
	pool := &it.sh.mu.pool
	moved := Item{sh: it.sh, r: pool.alloc(classOf(l.size))}
	moved.e = entry{pool.at(moved.r)}
	l.write(moved.e, to.Key(), nil, kindOf(e.kind()), e.expiry())
	moved.e.putLarge(p, n, class)
	moved.e.setAccess(e.access())
	if old.Exists() {
		ks.Delete(to, old)
	}
	ks.insertEntry(to, moved)
	ks.unlink(from, it, it.sh.entryBytes(it.r))
	pool.free(it.r)
	return true
}

// unlink removes an item of that many bytes from the index and the statistics, but frees nothing of it.
func (ks *Keyspace) unlink(r Ref, it Item, bytes int) {
	if it.sh.mu.watched {
		ks.watcher.KeyChanged(r.Slot, r.DB, r.Key())
	}
	if at := it.e.expiry(); at != 0 {
		ks.trackExpiry(r.Slot, r.DB, at, 0)
	}
	index := ks.dbs[r.DB].Load().tables[r.Slot].remove(&it.sh.mu.pool, r.Hash, it.r)
	ks.addSlotBytes(it.sh, r.Slot, r.DB, index-bytes)
	ks.addSlotKeys(r.Slot, r.DB, -1)
}
