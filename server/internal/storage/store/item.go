package store

import (
	"encoding/binary"
	"math"
	"strconv"
	"unsafe"

	"github.com/ringcache/ringcache/internal/decimal"
)

// MaxKey is the longest key in bytes. The reader of requests refuses longer arguments, whatever the settings are.
const MaxKey = math.MaxUint32

// Ref names a key and carries its hash, so that one command hashes once.
//
// It must not exceed four fields and four words, the most that the compiler keeps in registers. Every command passes
// Refs by value, and copying them through memory stalls the CPU.
type Ref struct {
	Slot   uint16
	keyLen uint32
	DB     int
	hashedKey
}

type hashedKey struct {
	Hash uint64
	key  *byte
}

// NewRef returns the Ref of a key whose hash is known.
func NewRef(slot uint16, db int, hash uint64, key []byte) Ref {
	return Ref{slot, uint32(len(key)), db, hashedKey{hash, unsafe.SliceData(key)}}
}

// Key returns the key's name.
func (r Ref) Key() []byte { return unsafe.Slice(r.key, r.keyLen) }

// WithKey returns r with another copy of its key's name, or with none.
func (r Ref) WithKey(key []byte) Ref { return NewRef(r.Slot, r.DB, r.Hash, key) }

// Ref returns the Ref of a key. It needs no latch.
func (ks *Keyspace) Ref(slot uint16, db int, key []byte) Ref {
	return NewRef(slot, db, ks.hash(key), key)
}

// Item is a handle to one key and its value. It is valid under the slot's latch, until that key changes.
type Item struct {
	e  entry
	sh *shard
	r  ref
}

// Exists reports whether the key exists.
func (it Item) Exists() bool { return it.r != 0 }

// Key returns the key's name, which must not be modified or retained.
func (it Item) Key() []byte { return it.e.key() }

// Value returns the string, or the bytes of a packed collection, which must not be modified or retained. An integer's
// digits and a compressed string are valid only until the next call of Value in the same shard.
func (it Item) Value() []byte {
	if f := it.e.flags(); f&(formMask|flagLongKey|flagKind) == formShort { // fast path: short key, short value
		n := it.e.u8(5)
		return bytesAt(unsafe.Add(it.e.p, uintptr(keyStart[f])+uintptr(it.e.u8(4))), int(n))
	}
	if it.e.isInt() {
		return strconv.AppendInt(it.sh.mu.number[:0], it.e.int(), 10)
	}
	if it.e.isCompressed() {
		return it.decompress()
	}
	return it.e.stored()
}

// Int returns the value if it is a string that holds a canonical decimal integer.
func (it Item) Int() (int64, bool) {
	f := it.e.flags()
	switch {
	case f&flagKind != 0 && (it.Type() != TypeString || it.e.isCompressed()):
		return 0, false
	case f&formMask >= formInt8:
		return it.e.int(), true
	}
	if v := it.e.stored(); len(v) <= maxIntLen {
		return decimal.ParseInt(v)
	}
	return 0, false
}

// Len returns the length of Value in bytes.
func (it Item) Len() int {
	if it.e.isInt() {
		return decimalLen(it.e.int())
	}
	if it.e.isCompressed() {
		return it.e.plainLen()
	}
	return it.e.valueLen()
}

// Type returns the type of the value.
func (it Item) Type() Type {
	if it.e.flags()&flagKind == 0 { // kind would also work out a string's encoding
		return TypeString
	}
	t, _ := it.e.kind()
	return t
}

// Encoding returns the encoding that Redis would report for the value.
func (it Item) Encoding() Encoding {
	t, enc := it.e.kind()
	switch {
	case enc.isObject():
		return it.Object().Encoding()
	case enc != encOversized:
		return enc
	case t == TypeZset:
		return EncSkiplist
	}
	return EncHashtable
}

// Object returns the large collection that the item holds, or nil.
func (it Item) Object() Object {
	if _, enc := it.e.kind(); !enc.isObject() {
		return nil
	}
	return it.sh.mu.objects.get(it.handle())
}

// handle returns the index of the item's Object in its shard.
func (it Item) handle() uint32 {
	if it.e.isInt() {
		return uint32(it.e.int())
	}
	return uint32(binary.LittleEndian.Uint64(it.e.stored())) // stored as bytes if the key exceeds maxIntKey
}

// ExpireAt returns the expiry in unix milliseconds, or 0.
func (it Item) ExpireAt() int64 { return it.e.expiry() }

// Size returns the bytes used by the key, its value and its share of the index. See also PlainSize.
func (it Item) Size() int {
	n := it.sh.entryBytes(it.r) + indexShare
	if o := it.Object(); o != nil {
		n += o.Size()
	}
	return n
}

// indexShare is the approximate index size per entry, in bytes.
const indexShare = bucketSize / (bucketSlots * 3 / 4)

// entryBytes returns the memory of an entry and its large block.
func (sh *shard) entryBytes(r ref) int {
	p := &sh.mu.pool
	e := entry{p.at(r)}
	n := classSize(p.classAt(r))
	if e.flags()&formMask == formLarge {
		n += p.maps.largeSize(e.externalLen())
	}
	return n
}

// externalLen returns the number of bytes in the entry's large block.
func (e entry) externalLen() int {
	_, n, _ := e.large()
	if e.flags()&flagExternalKey != 0 {
		n += e.keyLen()
	}
	return n
}

// HashOf returns the hash of an item's key.
func (ks *Keyspace) HashOf(it Item) uint64 { return ks.hash(it.Key()) }

// Mode holds the options of a lookup.
type Mode uint8

// Bits of a Mode.
const (
	Touch    Mode = 1 << iota // the key counts as accessed now
	Count                     // hits and misses are counted
	Hide                      // hide an expired key but keep it: a replica waits for the primary's DEL
	Expired                   // return expired keys too, for applying a primary's effects
	Importer                  // like Expired, but only while the keyspace KeepsOverdue
	Reader                    // like Hide, but only while the keyspace KeepsOverdue
	Modify                    // a client's command may change or delete the key before the latch is released
)

// Lookup finds a key. If it is absent, the item's Exists returns false. Unless mode says otherwise, Lookup deletes an
// expired key and emits an effect. The caller must hold the latch.
func (ks *Keyspace) Lookup(r Ref, now int64, mode Mode) Item {
	sh := ks.shardOf(r.Slot)
	it := Item{sh: sh}
	if d := ks.dbs[r.DB].Load(); d != nil {
		if at := d.tables[r.Slot].find(&sh.mu.pool, r.Hash, r.Key()); at != 0 {
			it.r, it.e = at, entry{sh.mu.pool.at(at)}
			if it.e.flags()&flagExpiry != 0 && mode&Expired == 0 {
				if when := it.e.expiry(); when != 0 && when < now {
					it = ks.lookupOverdue(r, it, mode)
				}
			}
		}
	}
	if mode&Count != 0 {
		if it.r != 0 {
			sh.mu.hits++
		} else {
			sh.mu.misses++
		}
	}
	if it.r != 0 && mode&Touch != 0 {
		ks.touchRead(r, it, now)
	}
	if ks.forecast.samples(r.Hash) {
		ks.sampleLookup(r, it, now, mode)
	}
	return it
}

// lookupOverdue returns the result of Lookup for an item whose TTL has passed.
func (ks *Keyspace) lookupOverdue(r Ref, it Item, mode Mode) Item {
	if !ks.KeepsOverdue() {
		mode &^= Importer | Reader
	}
	if mode&Importer != 0 || ks.ImportMode() {
		return it
	}
	if mode&(Hide|Reader) == 0 {
		ks.expire(r.Slot, r.DB, r.Hash, it)
	}
	return Item{sh: it.sh}
}
