package store

import "unsafe"

// keyUndo is the saved state of one key.
type keyUndo struct {
	hash   uint64
	at     int64  // expiry in unix ms, unless the entry is copied
	object Object // the large collection, for savedObject
	key, n int    // offset and length of the key's name in slotUndo.text
	entry  int    // offset of the copied entry
	size   int    // length of the copied entry, or of the value that follows the name
	access uint32
	db     uint8
	form   savedForm
	class  uint8 // size class of the entry's block
	kind   uint8 // type and encoding
	flags  uint8 // flagKind and flagRaw
}

const keyUndoSize = int(unsafe.Sizeof(keyUndo{}))

// savedForm says what a [keyUndo] has saved.
type savedForm uint8

const (
	savedAbsent savedForm = iota // the key did not exist
	savedEntry                   // a copy of the entry, including the value
	savedLong                    // a copy of the entry, whose value stays in its large block
	savedValue                   // the name, followed by the value
	savedObject                  // the name, and the collection itself
)

func (s *slotUndo) keyOf(k *keyUndo) []byte { return s.text[k.key:][:k.n:k.n] }

func (s *slotUndo) ref(k *keyUndo) Ref {
	return NewRef(s.slot, int(k.db), k.hash, s.keyOf(k))
}

func (u *UndoLog) recordExisting(s *slotUndo, k *keyUndo, it Item) {
	e := it.e
	f := e.flags()
	_, enc := e.kind()
	k.entry, k.n = len(s.text), e.keyLen()
	k.class, k.access = it.sh.mu.pool.classAt(it.r), e.access()
	long := f&formMask == formLarge
	if enc.isObject() || long && (enc.isPacked() || f&flagExternalKey != 0) {
		k.key, k.at = k.entry, e.expiry()
		s.text = u.save(s.text, e.key())
		if enc.isObject() {
			k.form, k.object = savedObject, it.Object()
			beginObjectUndo(u, k.object)
			return
		}
		k.form, k.size, k.flags = savedValue, e.valueLen(), f&(flagKind|flagRaw)
		if f&flagKind != 0 {
			k.kind = kindOf(e.kind())
		}
		s.text = u.save(s.text, e.stored())
		return
	}
	k.form, k.size = savedEntry, int(keyStart[f])+k.n
	k.key = k.entry + int(keyStart[f])
	if long {
		k.form = savedLong
		u.recordBlock(it.sh, e)
	} else {
		k.size += e.valueLen()
	}
	s.text = u.save(s.text, bytesAt(e.p, k.size))
}

// restoreKey recreates a key from its record. The key must have been deleted first.
func (u *UndoLog) restoreKey(s *slotUndo, k *keyUndo, now int64) {
	r, ks := s.ref(k), u.ks
	var it Item
	switch k.form {
	case savedAbsent:
		return
	case savedEntry, savedLong:
		sh := ks.shardOf(r.Slot)
		if k.form == savedLong && !u.restoreBlock(sh, entry{unsafe.Pointer(&s.text[k.entry])}) {
			return
		}
		it = Item{sh: sh, r: sh.mu.pool.alloc(k.class)}
		it.e = entry{sh.mu.pool.at(it.r)}
		copy(bytesAt(it.e.p, k.size), s.text[k.entry:])
		ks.insertEntry(r, it)
		return
	case savedObject:
		if !rollBackObject(k.object) {
			return
		}
		it = ks.SetObject(r, Item{}, k.object, k.at, now)
		allocatorOf(k.object).markAccounted()
	case savedValue:
		val := s.text[k.key+k.n:][:k.size]
		it = ks.store(r, Item{}, value{
			layout: layoutOf(k.n, k.size, 0, k.flags|expiryFlag(k.at)), bytes: val, kind: k.kind, at: k.at,
		}, now)
	}
	it.e.setAccess(k.access)
}

// insertEntry adds an already allocated entry to the index. Its key must not exist.
func (ks *Keyspace) insertEntry(r Ref, it Item) {
	bytes := it.sh.entryBytes(it.r) + ks.database(r.DB).tables[r.Slot].insert(ks, &it.sh.mu.pool, r.Hash, it.r)
	ks.addSlotBytes(it.sh, r.Slot, r.DB, bytes)
	ks.addSlotKeys(r.Slot, r.DB, 1)
	ks.countSaved(r.Slot, r.DB, it, 1)
	if at := it.e.expiry(); at != 0 {
		ks.trackExpiry(r.Slot, r.DB, 0, at)
	}
	if it.sh.mu.watched {
		ks.watcher.KeyChanged(r.Slot, r.DB, r.Key())
	}
}

// discardKey frees whatever a key's record has retained.
func (u *UndoLog) discardKey(s *slotUndo, k *keyUndo) {
	switch k.form {
	case savedObject:
		discardObjectUndo(k.object)
	case savedLong:
		u.releaseBlock(u.ks.shardOf(s.slot), entry{unsafe.Pointer(&s.text[k.entry])})
	}
}
