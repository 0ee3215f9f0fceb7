package store

import "unsafe"

// keyUndo is the saved state of one key.
type keyNote struct {
	hash   uint64
	at     int64  // expiry in unix ms, unless the entry is copied
	object Object // a large collection
	key, n int    // offset and length of the key's name in slotUndo.text
	entry  int    // offset of the copied entry
	size   int    // length of the copied entry, or of the value that follows the name
	access uint32
	db     uint8
	form   noteForm
	class  uint8 // size class of the entry's block
	kind   uint8 // type and encoding
	flags  uint8 // flagKind and flagRaw
}

const keyNoteSize = int(unsafe.Sizeof(keyNote{}))

// savedForm says what a [keyUndo] has saved.
type noteForm uint8

const (
	noteNone   noteForm = iota // nothing: the key did not exist
	noteEntry                  // a copy of the entry, including the value
	noteLong                   // a copy of the entry, whose string stays in its large block
	noteValue                  // the name, followed by the value
	noteObject                 // the name, and the collection itself
)

func (s *slotNotes) keyOf(k *keyNote) []byte { return s.text[k.key:][:k.n:k.n] }

func (s *slotNotes) ref(k *keyNote) Ref {
	return Ref{Slot: s.slot, DB: int(k.db), Hash: k.hash, Key: s.keyOf(k)}
}

func (n *Notes) keep(s *slotNotes, k *keyNote, it Item) {
	e := it.e
	f := e.flags()
	_, enc := e.kind()
	k.entry, k.n = len(s.text), e.keyLen()
	k.class, k.access = it.sh.mu.pool.classAt(it.r), e.access()
	long := f&formMask == formLarge
	if enc.structured() || long && f&(flagKind|flagFar) != 0 {
		k.key, k.at = k.entry, e.expiry()
		s.text = append(s.text, e.key()...)
		if enc.structured() {
			k.form, k.object = noteObject, it.Object()
			beginChanges(n, k.object)
			return
		}
		k.form, k.size, k.flags = noteValue, e.valueLen(), f&(flagKind|flagRaw)
		if f&flagKind != 0 {
			k.kind = kindOf(e.kind())
		}
		s.text = append(s.text, e.stored()...)
		return
	}
	k.form, k.size = noteEntry, int(keyStart[f])+k.n
	k.key = k.entry + int(keyStart[f])
	if long {
		k.form = noteLong
		n.noteBlock(e)
	} else {
		k.size += e.valueLen()
	}
	s.text = append(s.text, bytesAt(e.p, k.size)...)
}

// restoreKey recreates a key from its record. The key must have been deleted first.
func (n *Notes) restore(s *slotNotes, k *keyNote, now int64) {
	r, ks := s.ref(k), n.ks
	var it Item
	switch k.form {
	case noteNone:
		return
	case noteEntry, noteLong:
		sh := ks.shardOf(r.Slot)
		if k.form == noteLong && !n.restoreBlock(entry{unsafe.Pointer(&s.text[k.entry])}) {
			return
		}
		it = Item{sh: sh, r: sh.mu.pool.alloc(k.class)}
		it.e = entry{sh.mu.pool.at(it.r)}
		copy(bytesAt(it.e.p, k.size), s.text[k.entry:])
		ks.enter(r, it)
		return
	case noteObject:
		if !undoChanges(k.object) {
			return
		}
		it = ks.SetObject(r, Item{}, k.object, k.at, now)
		partsIn(k.object).adopted()
	case noteValue:
		val := s.text[k.key+k.n:][:k.size]
		it = ks.store(r, Item{}, value{
			layout: layoutOf(k.n, k.size, 0, k.flags|expiryFlag(k.at)), bytes: val, kind: k.kind, at: k.at,
		}, now)
	}
	it.e.setAccess(k.access)
}

// insertEntry adds an already allocated entry to the index. Its key must not exist.
func (ks *Keyspace) enter(r Ref, it Item) {
	bytes := it.sh.entryBytes(it.r) + ks.database(r.DB).tables[r.Slot].insert(ks, &it.sh.mu.pool, r.Hash, it.r)
	ks.grew(it.sh, r.Slot, r.DB, bytes)
	ks.counted(r.Slot, r.DB, 1)
	if at := it.e.expiry(); at != 0 {
		ks.noteExpiry(r.Slot, r.DB, 0, at)
	}
	if it.sh.mu.watched {
		ks.watcher.KeyChanged(r.Slot, r.DB, r.Key)
	}
}

// discardKey frees whatever a key's record has retained.
func (n *Notes) forget(s *slotNotes, k *keyNote) {
	switch k.form {
	case noteObject:
		forgetChanges(k.object)
	case noteLong:
		n.releaseBlock(entry{unsafe.Pointer(&s.text[k.entry])})
	}
}
