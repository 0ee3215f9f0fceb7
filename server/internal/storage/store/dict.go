package store

// Dict is the dictionary inside an Object: the members of a set, or the fields of a hash. Like a slot, it is a table of
// entries in the shard's pool. So a member costs as much as a key, SSCAN is Walk, SPOP is Random, and freeing and
// compaction work the same way. Its Items are valid until its next change. The caller must hold the shard's latch.
type Dict struct {
	allocator
	t         table
	volatile  int  // members with an expiry
	releasing bool // the dictionary is being freed, and is no longer reachable
}

func (ks *Keyspace) newDict(slot uint16) Dict { return Dict{allocator: ks.newAllocator(slot)} }

// Len returns the number of members.
func (d *Dict) Len() int { return int(d.t.keys) }

// Volatile returns the number of members with an expiry.
func (d *Dict) Volatile() int { return d.volatile }

// Hash returns the hash of a member's name, which the other methods take as an argument.
func (d *Dict) Hash(key []byte) uint64 { return d.ks.hash(key) }

// Find looks up a member. If it is absent, the item's Exists returns false.
func (d *Dict) Find(hash uint64, key []byte) Item {
	p := &d.sh.mu.pool
	r := d.t.find(p, hash, key)
	if r == 0 {
		return Item{}
	}
	return Item{e: entry{p.at(r)}, sh: d.sh, r: r}
}

// Put sets a member's value and expiry (unix ms, 0 = none). The item must come from Find. val may alias another item.
func (d *Dict) Put(hash uint64, it Item, key, val []byte, at int64) Item {
	v := value{layout: layoutOf(len(key), len(val), 0, expiryFlag(at)), bytes: val, at: at}
	d.report(func(c *Cursor) { c.putMember(hash, key, val, at) })
	if d.log != nil {
		d.log.recordMember(it, key)
	}
	if it.r == 0 {
		it = d.ks.newEntry(d.sh, key, &v)
		it.e.setAccess(0)
		d.bytes += d.sh.entryBytes(it.r) + d.t.insert(d.ks, &d.sh.mu.pool, hash, it.r)
		d.updateVolatile(0, at)
		return it
	}
	was := it.e.expiry()
	if d.ks.fits(it, &v.layout) {
		d.bytes += d.ks.overwrite(it, &v)
	} else {
		old := it
		it = d.ks.newEntry(d.sh, key, &v)
		it.e.setAccess(0)
		d.t.replace(&d.sh.mu.pool, hash, old.r, it.r)
		d.bytes += d.sh.entryBytes(it.r) - d.ks.freeBlocks(old)
	}
	d.updateVolatile(was, at)
	return it
}

func (d *Dict) updateVolatile(was, at int64) {
	if was != 0 {
		d.volatile--
	}
	if at != 0 {
		d.volatile++
	}
}

// Delete removes a member that Find returned.
func (d *Dict) Delete(hash uint64, it Item) {
	d.report(func(c *Cursor) { c.deleteMember(hash, it) })
	if d.log != nil {
		d.log.recordMember(it, it.Key())
	}
	d.updateVolatile(it.e.expiry(), 0)
	d.bytes += d.t.remove(&d.sh.mu.pool, hash, it.r)
	d.bytes -= d.ks.freeBlocks(it)
}

// SetExpire sets the expiry (0 = none) of a member that Find returned, and returns the member's new handle.
func (d *Dict) SetExpire(hash uint64, it Item, at int64) Item {
	if it.e.flags()&flagExpiry == 0 {
		if at == 0 {
			return it
		}
		return d.Put(hash, it, it.Key(), it.e.stored(), at)
	}
	if d.log != nil {
		d.log.recordMember(it, it.Key())
	}
	d.report(func(c *Cursor) { c.putMember(hash, it.Key(), it.e.stored(), at) })
	d.updateVolatile(it.e.expiry(), at)
	it.e.putExpiry(at)
	return it
}

// Walk is [Keyspace.Walk] over the members. fn must not change the dictionary.
func (d *Dict) Walk(from uint64, limit int, now int64, fn func(Item)) (next uint64, done bool) {
	if d.t.keys == 0 {
		return 0, true
	}
	return d.ks.walk(d.sh, &d.t, from, limit, now, fn)
}

// Random returns a uniformly chosen unexpired member, or the zero Item if there is none.
func (d *Dict) Random(now int64) Item {
	if d.t.keys == 0 {
		return Item{}
	}
	return d.ks.random(d.sh, &d.t, now, d.ks.rand)
}

// Release implements [Object] for types whose only memory is the dictionary.
func (d *Dict) Release(budget int) (done bool) {
	if !d.releasing {
		d.releasing = true
		if d.t.depth > 0 {
			d.bytes -= dirEntry << d.t.depth
			d.t.root.n = 1 << d.t.depth
		}
	}
	d.bytes -= d.ks.releaseTable(d.sh, &d.t, budget)
	return d.t.released()
}

// Evacuate implements [Object] for types in which only the dictionary refers to the members.
func (d *Dict) Evacuate(from uint64, budget int) (looked int, next uint64) {
	return d.evacuateMembers(from, budget, nil)
}

// evacuateMembers is Evacuate that also calls moved, if not nil, for each member that moves.
func (d *Dict) evacuateMembers(from uint64, budget int, moved func(from, to ref)) (looked int, next uint64) {
	if d.t.keys == 0 {
		return 0, 0
	}
	for {
		n, next := d.t.evacuate(&d.sh.mu.pool, from, moved)
		looked += n + 1
		if from = next; next == 0 || looked >= budget {
			return looked, next
		}
	}
}
