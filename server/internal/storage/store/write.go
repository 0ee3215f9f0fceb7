package store

import (
	"encoding/binary"
	"strconv"
	"unsafe"

	"github.com/ringcache/ringcache/internal/decimal"
	"github.com/ringcache/ringcache/internal/longcopy"
)

// value describes a value that is about to be written.
type value struct {
	layout
	bytes []byte // a string or a packed collection
	n     int64  // an integer or an Object's handle, if the layout has an integer form
	kind  uint8
	at    int64 // expiry in unix ms; 0 = none
}

// Set stores the string val under r, with expiry at (0 = none). As for all writes, the item must be the result of
// Lookup for r, and the caller must hold the latch.
func (ks *Keyspace) Set(r Ref, it Item, val []byte, at, now int64) Item {
	return ks.SetAs(r, it, val, EncodingOf(val), at, now)
}

// SetAs is Set with an explicit encoding. val may alias another item.
func (ks *Keyspace) SetAs(r Ref, it Item, val []byte, enc Encoding, at, now int64) Item {
	if it.r != 0 && at == 0 && enc == EncEmbstr && it.e.flags() == formShort && int(it.e.u8(5)) == len(val) {
		// Fast path: a plain short string of the same length is overwritten in place.
		copy(bytesAt(unsafe.Add(it.e.p, int(keyStart[formShort])+int(it.e.u8(4))), len(val)), val)
		ks.touch(it.e, now)
		return it
	}
	flags := expiryFlag(at)
	switch {
	case enc == EncInt:
		if n, ok := decimal.ParseInt(val); ok {
			return ks.SetInt(r, it, n, at, now)
		}
	case enc == EncRaw && len(val) <= EmbstrMax:
		flags |= flagRaw
	case hasCompressibleLen(len(val)) && ks.compresses():
		if stored, ok := ks.setCompressed(r, it, val, at, now); ok {
			return stored
		}
	}
	return ks.store(r, it, value{layout: layoutOf(len(r.Key()), len(val), 0, flags), bytes: val, at: at}, now)
}

// maxIntKey is the longest key whose integer value is stored in binary. For longer keys the saving is negligible.
const maxIntKey = 4096

// SetInt is Set for the decimal form of n.
func (ks *Keyspace) SetInt(r Ref, it Item, n int64, at, now int64) Item {
	if form := intForm(n); it.r != 0 && at == 0 && it.e.flags() == form {
		it.e.putInt(n)
		ks.touch(it.e, now)
		return it
	}
	if len(r.Key()) > maxIntKey {
		var digits [maxIntLen]byte
		val := strconv.AppendInt(digits[:0], n, 10)
		l := layoutOf(len(r.Key()), len(val), 0, flagKind|expiryFlag(at))
		return ks.store(r, it, value{layout: l, bytes: val, kind: kindOf(TypeString, EncInt), at: at}, now)
	}
	return ks.store(r, it, value{layout: layoutOf(len(r.Key()), 0, intForm(n), expiryFlag(at)), n: n, at: at}, now)
}

// SetPacked is Set for a small collection of type t, whose encoding is reported as enc.
func (ks *Keyspace) SetPacked(r Ref, it Item, t Type, enc Encoding, packed []byte, at, now int64) Item {
	l := layoutOf(len(r.Key()), len(packed), 0, flagKind|expiryFlag(at))
	return ks.store(r, it, value{layout: l, bytes: packed, kind: packedKind(t, enc), at: at}, now)
}

// SetObject is Set for a large collection. The keyspace takes ownership of o, and frees it with the key.
func (ks *Keyspace) SetObject(r Ref, it Item, o Object, at, now int64) Item {
	h := ks.shardOf(r.Slot).mu.objects.add(o)
	v := value{n: int64(h), kind: kindOf(o.Type(), o.Encoding()), at: at}
	if len(r.Key()) <= maxIntKey {
		v.layout = layoutOf(len(r.Key()), 0, formInt8+2, flagKind|expiryFlag(at))
	} else {
		v.bytes = binary.LittleEndian.AppendUint64(nil, uint64(h))
		v.layout = layoutOf(len(r.Key()), len(v.bytes), 0, flagKind|expiryFlag(at))
	}
	it = ks.store(r, it, v, now)
	ks.addSlotBytes(it.sh, r.Slot, r.DB, o.Size())
	if t, ok := o.(*hashTable); ok {
		t.attach(r, h)
	}
	return it
}

// TakeObject deletes a key and returns its Object, for SetObject within the same shard. The caller must hold the latch.
func (ks *Keyspace) TakeObject(r Ref, it Item) Object {
	o := it.sh.mu.objects.remove(it.handle())
	ks.unlink(r, it, it.sh.entryBytes(it.r)+o.Size())
	ks.freeBlocks(it)
	return o
}

// ObjectGrew accounts for r's Object having grown by delta bytes. The caller must hold the latch.
func (ks *Keyspace) ObjectGrew(r Ref, delta int) {
	ks.addSlotBytes(ks.shardOf(r.Slot), r.Slot, r.DB, delta)
}

func expiryFlag(at int64) uint8 {
	if at != 0 {
		return flagExpiry
	}
	return 0
}

// store writes a key's value, in place if the existing block fits.
func (ks *Keyspace) store(r Ref, it Item, v value, now int64) Item {
	if it.r == 0 {
		return ks.create(r, &v, now)
	}
	was := it.e.expiry()
	if it.changesType(&v) {
		ks.watcher.KeyChanged(r.Slot, r.DB, r.Key())
	}
	ks.countSaved(r.Slot, r.DB, it, -1)
	if ks.fits(it, &v.layout) {
		ks.addSlotBytes(it.sh, r.Slot, r.DB, ks.overwrite(it, &v))
	} else {
		old := it
		it = ks.newEntry(it.sh, r.Key(), &v)
		it.e.setAccess(old.e.access())
		ks.replace(r, old, it)
		ks.addSlotBytes(it.sh, r.Slot, r.DB, it.sh.entryBytes(it.r)-ks.freeEntry(old))
	}
	ks.touch(it.e, now)
	if was != v.at {
		ks.trackExpiry(r.Slot, r.DB, was, v.at)
	}
	return it
}

func (ks *Keyspace) create(r Ref, v *value, now int64) Item {
	sh := ks.shardOf(r.Slot)
	d := ks.database(r.DB)
	it := ks.newEntry(sh, r.Key(), v)
	it.e.setAccess(ks.initialAccess(now))
	bytes := sh.entryBytes(it.r)
	if sh.mu.sizeHint.keys > 0 {
		bytes += ks.applySizeHint(sh, r)
	}
	bytes += d.tables[r.Slot].insert(ks, &sh.mu.pool, r.Hash, it.r)
	ks.addSlotBytes(sh, r.Slot, r.DB, bytes)
	ks.addSlotKeys(r.Slot, r.DB, 1)
	if v.at != 0 {
		ks.trackExpiry(r.Slot, r.DB, 0, v.at)
	}
	if sh.mu.watched {
		ks.watcher.KeyChanged(r.Slot, r.DB, r.Key())
	}
	return it
}

// sizeHint is the number of keys expected in database 0 of a slot. It is applied when the first key is added.
type sizeHint struct {
	slot uint16
	keys uint32
}

// Reserve hints that an empty slot will soon have this many keys in database 0. Presizing the table halves the cost of
// filling it. Each shard remembers only the latest hint. The caller must hold the latch.
func (ks *Keyspace) Reserve(slot uint16, keys int) {
	ks.shardOf(slot).mu.sizeHint = sizeHint{slot, uint32(min(keys, maxReserved))}
}

// applySizeHint presizes an empty table as Reserve requested, and returns the bytes allocated.
func (ks *Keyspace) applySizeHint(sh *shard, r Ref) (bytes int) {
	t, a := &ks.dbs[r.DB].Load().tables[r.Slot], &sh.mu.sizeHint
	if a.slot != r.Slot || r.DB != 0 || t.keys > 0 {
		return 0
	}
	keys := a.keys
	*a = sizeHint{}
	return t.reserve(&sh.mu.pool, keys)
}

// newEntry allocates and writes an entry, without adding it to a table.
func (ks *Keyspace) newEntry(sh *shard, key []byte, v *value) Item {
	r := sh.mu.pool.alloc(classOf(v.size))
	e := entry{sh.mu.pool.at(r)}
	v.write(e, key, v.bytes, v.kind, v.at)
	switch form := v.flags & formMask; {
	case form == formLarge:
		p := ks.takeStaged(v)
		if p != nil {
			e.putLarge(p, v.vlen, ks.maps.largeClass(v.external))
			break
		}
		p = ks.large.alloc(v.external)
		e.putLarge(p, v.vlen, ks.maps.largeClass(v.external))
		if v.flags&flagExternalKey != 0 {
			copy(bytesAt(p, v.klen), key)
			p = unsafe.Add(p, v.klen)
		}
		longcopy.Copy(bytesAt(p, v.vlen), v.bytes)
	case form >= formInt8:
		e.putInt(v.n)
	}
	return Item{e: e, sh: sh, r: r}
}

// replace points the index at the new entry instead of old.
func (ks *Keyspace) replace(r Ref, old, it Item) {
	ks.dbs[r.DB].Load().tables[r.Slot].replace(&it.sh.mu.pool, r.Hash, old.r, it.r)
}

// freeEntry frees an entry and its Object, and returns their size in bytes.
func (ks *Keyspace) freeEntry(it Item) (bytes int) {
	if it.e.flags()&flagKind != 0 {
		if _, enc := it.e.kind(); enc.isObject() {
			bytes = it.sh.freeObject(it.handle())
		}
	}
	return bytes + ks.freeBlocks(it)
}

// freeBlocks frees an entry's blocks, but not its Object.
func (ks *Keyspace) freeBlocks(it Item) (bytes int) {
	bytes = it.sh.entryBytes(it.r)
	if it.e.flags()&formMask == formLarge {
		if n := it.sh.mu.undo; n == nil || !n.retainBlock(it.e) {
			ks.freeLarge(it.sh, it.e, it.e.externalLen())
		}
	}
	it.sh.mu.pool.free(it.r)
	return bytes
}

// fits reports whether a value can overwrite an item: same size class and same fields, except for an unused expiry.
func (ks *Keyspace) fits(it Item, l *layout) bool {
	f := it.e.flags()
	if (f|l.flags)&flagKind != 0 || (f^l.flags)&^(flagRaw|flagExpiry) != 0 || l.flags&flagExpiry > f&flagExpiry {
		return false
	}
	if f&formMask == formLarge {
		p, _, class := it.e.large()
		// The block must not be overwritten while a rollback or a zero-copy reader may need it.
		return ks.maps.suits(class, it.e.externalLen(), l.external) && it.sh.mu.undo == nil && !ks.large.isPinned(p)
	}
	size := l.size
	if f&flagExpiry > l.flags&flagExpiry {
		size += expirySize
	}
	return size <= maxBlock && classOf(size) == it.sh.mu.pool.classAt(it.r)
}

// overwrite writes a value that fits, and returns the change in memory usage. v may overlap the current value.
func (ks *Keyspace) overwrite(it Item, v *value) (bytes int) {
	e := it.e
	f := e.flags()&^flagRaw | v.flags&flagRaw
	*(*uint8)(e.p) = f
	if f&flagExpiry != 0 {
		e.putExpiry(v.at)
	}
	switch f & formMask {
	case formShort, formMedium:
		copy(bytesAt(unsafe.Add(e.p, int(keyStart[f])+v.klen), v.vlen), v.bytes)
		v.putLen(e, lengthAt(f))
	case formLarge:
		was := e.externalLen()
		p, _, class := e.large()
		if staged := ks.takeStaged(v); staged != nil {
			e.putLarge(staged, v.vlen, class)
			ks.large.free(p, class, was)
		} else {
			longcopy.Copy(bytesAt(unsafe.Add(p, v.external-v.vlen), v.vlen), v.bytes)
			e.putLarge(p, v.vlen, class)
			ks.large.trim(p, v.external, was)
		}
		return ks.maps.largeSize(v.external) - ks.maps.largeSize(was)
	default:
		e.putInt(v.n)
	}
	return 0
}

// Resize truncates or zero-extends an existing string to n bytes, and returns them for in-place editing. Capacity grows
// geometrically, so appends take amortized constant time. The caller must hold the latch.
func (ks *Keyspace) Resize(r Ref, it Item, n int, now int64) (Item, []byte) {
	f := it.e.flags()
	l := layoutOf(len(r.Key()), n, 0, f&flagExpiry|flagRaw)
	was := it.Len()
	switch {
	case (f^l.flags)&^flagRaw != 0: // as for a compressed string, which becomes plain
		ks.countSaved(r.Slot, r.DB, it, -1)
		it = ks.rewrite(r, it, l, it.Value())
	case l.flags&formMask == formLarge:
		p, _, class := it.e.large()
		if undo := it.sh.mu.undo; l.external > 1<<class || ks.maps.largeClass(l.external) < class-1 || undo != nil && !undo.mayChangeInPlace(it.e) || ks.large.isPinned(p) {
			it = ks.rewrite(r, it, l, it.Value())
			break
		}
		ks.setLen(r, it, &l)
	default:
		if blockSize := classSize(it.sh.mu.pool.classAt(it.r)); l.size > blockSize || blockSize > 2*l.size+wasteMin {
			it = ks.rewrite(r, it, l, it.Value())
			break
		}
		l.putLen(it.e, lengthAt(f))
	}
	*(*uint8)(it.e.p) = it.e.flags() | flagRaw
	ks.touch(it.e, now)
	val := it.e.stored()
	if n > was {
		clear(val[was:])
	}
	return it, val
}

// ResizeCost returns the bytes that Resize allocates to extend a string to n bytes. A value that outgrows its block is
// copied before the block is freed.
func (it Item) ResizeCost(n int) int {
	if it.e.flags()&formMask == formLarge {
		if _, was, class := it.e.large(); it.e.externalLen()+n-was <= 1<<class {
			return n - was
		}
	}
	return n
}

// wasteMin is the number of bytes by which a block may exceed twice its content before it is reallocated.
const wasteMin = 64

// rewrite moves an item, whose current value is val, to a new block with layout l. A growing value gets spare capacity.
func (ks *Keyspace) rewrite(r Ref, it Item, l layout, val []byte) Item {
	old := it
	v := value{layout: l, bytes: val[:min(len(val), l.vlen)], at: old.e.expiry()}
	if l.flags&flagKind != 0 {
		v.kind = kindOf(old.e.kind())
	}
	if l.vlen > len(val) && len(val) > 0 && l.flags&formMask != formLarge {
		v.size = min(l.size+l.size/2, maxBlock)
	}
	it = ks.newEntry(it.sh, r.Key(), &v)
	ks.supersede(r, old, it)
	return it
}

// supersede makes a new entry take the place and the access history of old, and frees old's blocks.
func (ks *Keyspace) supersede(r Ref, old, it Item) {
	it.e.setAccess(old.e.access())
	ks.replace(r, old, it)
	ks.addSlotBytes(it.sh, r.Slot, r.DB, it.sh.entryBytes(it.r)-ks.freeBlocks(old))
}

// setLen gives a value the length of the layout, which must fit its block and have its form.
func (ks *Keyspace) setLen(r Ref, it Item, l *layout) {
	if l.flags&formMask != formLarge {
		l.putLen(it.e, lengthAt(l.flags))
		return
	}
	p, _, class := it.e.large()
	old := it.e.externalLen()
	it.e.putLarge(p, l.vlen, class)
	ks.large.trim(p, l.external, old)
	ks.addSlotBytes(it.sh, r.Slot, r.DB, ks.maps.largeSize(l.external)-ks.maps.largeSize(old))
}

// Delete removes a key that Lookup found. The caller must hold the latch.
func (ks *Keyspace) Delete(r Ref, it Item) { ks.drop(r.Slot, r.DB, r.Hash, it) }

func (ks *Keyspace) drop(slot uint16, db int, hash uint64, it Item) {
	if it.sh.mu.watched {
		ks.watcher.KeyChanged(slot, db, it.Key())
	}
	if at := it.e.expiry(); at != 0 {
		ks.trackExpiry(slot, db, at, 0)
	}
	ks.countSaved(slot, db, it, -1)
	bytes := ks.dbs[db].Load().tables[slot].remove(&it.sh.mu.pool, hash, it.r)
	ks.addSlotBytes(it.sh, slot, db, bytes-ks.freeEntry(it))
	ks.addSlotKeys(slot, db, -1)
}

// SetExpire sets an existing key's expiry (0 = none), and returns its new handle. The caller must hold the latch.
func (ks *Keyspace) SetExpire(r Ref, it Item, at int64) Item {
	was := it.e.expiry()
	if at == was {
		return it
	}
	if it.e.flags()&flagExpiry == 0 {
		it = ks.addExpiryField(r, it)
	}
	it.e.putExpiry(at)
	ks.trackExpiry(r.Slot, r.DB, was, at)
	return it
}

// addExpiryField inserts an empty expiry field into an entry, moving the entry if its block is too small.
func (ks *Keyspace) addExpiryField(r Ref, it Item) Item {
	p := &it.sh.mu.pool
	f := it.e.flags()
	size := int(keyStart[f])
	if f&flagExternalKey == 0 {
		size += it.e.keyLen()
	}
	if f&formMask != formLarge {
		size += it.e.valueLen()
	}
	head := int(expiryAt(f | flagExpiry))
	class := p.classAt(it.r)
	if size+expirySize > maxBlock { // the value goes into a large block
		l := layoutOf(it.e.keyLen(), it.e.valueLen(), 0, f&(flagKind|flagRaw)|flagExpiry)
		return ks.rewrite(r, it, l, it.e.stored())
	}
	to := it
	if size+expirySize > classSize(class) {
		to.r = p.alloc(classOf(size + expirySize))
		to.e = entry{p.at(to.r)}
		copy(bytesAt(to.e.p, head), bytesAt(it.e.p, head))
	}
	copy(bytesAt(unsafe.Add(to.e.p, head+expirySize), size-head), bytesAt(unsafe.Add(it.e.p, head), size-head))
	*(*uint8)(to.e.p) = f | flagExpiry
	to.e.putExpiry(0)
	if to.r != it.r {
		ks.replace(r, it, to)
		ks.addSlotBytes(it.sh, r.Slot, r.DB, classSize(p.classAt(to.r))-classSize(class))
		p.free(it.r)
	}
	return to
}
