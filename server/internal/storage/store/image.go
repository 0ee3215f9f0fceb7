package store

import (
	"errors"
	"unsafe"
)

// An image is a string with its key, expiry and access as one run of bytes: its entry as it lies in memory (see entry.go). So a copy of a
// slot is made by copying bytes, on either side, and no command runs for it. Strings in large blocks and collections have none.

// MaxImage is the longest image in bytes.
const MaxImage = maxBlock

// ErrImage says that what should be images are none.
var ErrImage = errors.New("store: malformed image of a key")

// Image returns the item's image for [Keyspace.Load], or nil where it has none. It must not be changed or kept. Under the lock.
func (it Item) Image() []byte {
	f := it.e.flags()
	if f&(flagKind|flagFar) != 0 || f&formMask == formLarge {
		return nil
	}
	return bytesAt(it.e.p, int(keyStart[f])+it.e.keyLen()+it.e.valueLen())
}

// image is what an image says of itself.
type image struct {
	size int
	key  []byte
	at   int64 // expiry in unix ms; 0 = none
}

// parseImage reads the image at the start of p. It accepts what the keyspace itself would have made, and nothing else.
func parseImage(p []byte) (im image, err error) {
	if len(p) == 0 || len(p) < int(keyStart[p[0]]) { // all lengths stand before the key
		return im, ErrImage
	}
	e := entry{unsafe.Pointer(&p[0])}
	f := e.flags()
	form := f & formMask
	if f&(flagKind|flagFar) != 0 || form == 0 || form == formLarge || f&flagRaw != 0 && form > formMedium {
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

// imageSpread is how many times its length an image takes in blocks at most, with its share of the index.
const imageSpread = 4

// Load adds the strings whose images are in p, one after the other, to a slot, and replaces what the slot has at their
// keys. lfu says whether the keyspace that made them TracksLFU; if this one does not do the same, the keys count as used
// now. belongs says whether a key belongs to the slot. No effect is emitted. After the error ErrImage, the images before
// the malformed one have been added. After ErrFull, the shard had no room for all, and none has been added. The caller
// holds the lock.
func (ks *Keyspace) Load(slot uint16, db int, p []byte, lfu bool, now int64, belongs func(key []byte) bool) error {
	sh, d := ks.shardOf(slot), ks.database(db)
	t, pool := &d.tables[slot], &sh.mu.pool
	if set := ks.SetOf(slot); !ks.Ample(set) && !ks.Room(set, imageSpread*len(p)) {
		return ErrFull
	}
	sameAccess := lfu == ks.trackLFU.Load()
	bytes, keys := 0, int32(0)
	account := func() { // at the end, not for each
		if keys > 0 {
			ks.counted(slot, db, keys)
		}
		ks.grew(sh, slot, db, bytes)
		bytes, keys = 0, 0
	}
	defer account()
	for len(p) > 0 {
		im, err := parseImage(p)
		if err != nil || !belongs(im.key) {
			return ErrImage
		}
		hash := ks.hash(im.key)
		if sh.mu.awaited.keys > 0 {
			bytes += ks.makeRoom(sh, Ref{Slot: slot, DB: db, Hash: hash})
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
			e.setAccess(ks.accessOfNew(now))
		}
		bytes += classSize(class) + t.insert(ks, pool, hash, r)
		keys++
		if im.at != 0 {
			ks.noteExpiry(slot, db, 0, im.at)
		}
		if sh.mu.watched {
			ks.watcher.KeyChanged(slot, db, im.key)
		}
		p = p[im.size:]
	}
	return nil
}
