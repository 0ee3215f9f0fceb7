package store

import (
	"errors"
	"unsafe"
)

// An image is the raw in-memory entry of a string key (see entry.go), with its expiry and access metadata. Images let a
// slot be copied without running commands. Collections, and strings that are compressed or in large blocks, have none.

// MaxImage is the longest image in bytes.
const MaxImage = maxBlock

// ErrImage is returned for a malformed image.
var ErrImage = errors.New("malformed key image")

// Image returns a string key's raw entry for [Keyspace.Load], or nil. It is read-only and valid under the latch.
func (it Item) Image() []byte {
	f := it.e.flags()
	if f&(flagKind|flagExternalKey) != 0 || f&formMask == formLarge {
		return nil
	}
	return bytesAt(it.e.p, int(keyStart[f])+it.e.keyLen()+it.e.valueLen())
}

// image is the parsed header of a string key's raw entry: see [Item.Image].
type image struct {
	size int
	key  []byte
	at   int64 // expiry in unix ms; 0 = none
}

// parseImage parses the image at the start of p. It accepts only what a keyspace could have produced.
func parseImage(p []byte) (im image, err error) {
	if len(p) == 0 || len(p) < int(keyStart[p[0]]) { // the header must be complete before its lengths are read
		return im, ErrImage
	}
	e := entry{unsafe.Pointer(&p[0])}
	f := e.flags()
	form := f & formMask
	if f&(flagKind|flagExternalKey) != 0 || form == 0 || form == formLarge || f&flagRaw != 0 && form > formMedium {
		return im, ErrImage
	}
	klen, vlen, start := e.keyLen(), e.valueLen(), int(keyStart[f])
	im.size = start + klen + vlen
	if im.size > min(len(p), MaxImage) || (klen > maxShort) != (f&flagLongKey != 0) || form == formMedium && vlen <= maxShort {
		return im, ErrImage
	}
	if form >= formInt8 && (klen > maxIntKey || intForm(e.int()) != form) {
		return im, ErrImage
	}
	im.key, im.at = p[start:][:klen:klen], e.expiry()
	return im, nil
}

// DensityImagesToLRU converts the access metadata of concatenated images from AccessDensity to AccessLRU, in place. It
// keeps the idle times, and stops at a malformed image.
func DensityImagesToLRU(p []byte, now int64) {
	for im, err := parseImage(p); err == nil; im, err = parseImage(p) {
		e := entry{unsafe.Pointer(&p[0])}
		idle, _ := densityFields(e.access(), now)
		e.setAccess(lruAccess(idle, now))
		p = p[im.size:]
	}
}

// imageExpansion bounds the ratio of an image's pool usage, including the index, to its length.
const imageExpansion = 4

// Load adds the concatenated images in p to a slot, replacing existing keys, and emits no effect. It converts their
// access metadata to the local mode and clock. belongs reports whether a key hashes to the slot. After ErrImage, the
// images before the bad one have been added; after ErrFull, none has. The caller must hold the latch.
func (ks *Keyspace) Load(slot uint16, db int, p []byte, from AccessOrigin, now int64, belongs func(key []byte) bool) error {
	sh, d := ks.shardOf(slot), ks.database(db)
	t, pool := &d.tables[slot], &sh.mu.pool
	if set := ks.SetOf(slot); !ks.HasAmpleCapacity(set) && !ks.HasCapacity(set, imageExpansion*len(p)) {
		return ErrFull
	}
	shift := from.shift()
	sameAccess := from.Mode == ks.AccessMode() && shift == 0
	bytes, keys := 0, int32(0)
	account := func() { // updates the slot's counters once for many keys
		if keys > 0 {
			ks.addSlotKeys(slot, db, keys)
		}
		ks.addSlotBytes(sh, slot, db, bytes)
		bytes, keys = 0, 0
	}
	defer account()
	for len(p) > 0 {
		im, err := parseImage(p)
		if err != nil || !belongs(im.key) {
			return ErrImage
		}
		hash := ks.hash(im.key)
		if sh.mu.sizeHint.keys > 0 {
			bytes += ks.applySizeHint(sh, NewRef(slot, db, hash, nil))
		}
		if old := t.find(pool, hash, im.key); old != 0 {
			account()
			ks.drop(slot, db, hash, Item{e: entry{pool.at(old)}, sh: sh, r: old})
		}
		class := classOf(im.size)
		r := pool.alloc(class)
		e := entry{pool.at(r)}
		copy(bytesAt(e.p, im.size), p)
		if !sameAccess {
			e.setAccess(ks.convertAccess((e.access()+shift)&accessMask, from.Mode, now))
		}
		bytes += classSize(class) + t.insert(ks, pool, hash, r)
		keys++
		if im.at != 0 {
			ks.trackExpiry(slot, db, 0, im.at)
		}
		if sh.mu.watched {
			ks.watcher.KeyChanged(slot, db, im.key)
		}
		p = p[im.size:]
	}
	return nil
}
