package store

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/pierrec/lz4/v4"
)

// A compressed string is an entry with the kind "raw string", which no other entry has. Its value is the string's
// length in two bytes, followed by an LZ4 block. It never has a large block, so it is neither pinned nor edited in
// place: Resize makes it plain. It has no image either, so full syncs, journals and backups carry plain commands.
//
// Memory therefore says little about the bytes that a key takes in a reply, a stream or a file. Whatever bounds work or
// disk space uses the plain sizes: [Item.PlainSize], [Keyspace.PlainSlotBytes] and [Keyspace.PlainKeyBytes].

// Compression says which strings a keyspace compresses.
type Compression int32

// The modes of compression.
const (
	CompressNone Compression = iota
	// CompressCopies is for a cluster that has turned compression off. Its keys may not fit as plain strings, so a node
	// still compresses what it cannot refuse: see [Keyspace.BeginCopy] and [Keyspace.CompressAbove].
	CompressCopies
	CompressAll
)

const (
	minCompressible, maxCompressible = 1 << 10, math.MaxUint16 // lengths of strings, in bytes

	plainLenSize = 2 // bytes before the LZ4 block
	// maxCompressedHeader bounds an entry's fields before the key. It includes the expiry, which can be added later.
	maxCompressedHeader = 12 + expirySize
)

// hllMagic starts a HyperLogLog, which commands edit through Item.Value.
var hllMagic = []byte("HYLL")

// compression is the state that decides whether a string is compressed.
type compression struct {
	mode   atomic.Int32 // a Compression
	copies atomic.Int32 // calls of BeginCopy without their EndCopy
	above  atomic.Int64 // see CompressAbove
}

// SetCompression sets the mode for later writes. It changes no key.
func (ks *Keyspace) SetCompression(mode Compression) { ks.compression.mode.Store(int32(mode)) }

// Compression returns the mode.
func (ks *Keyspace) Compression() Compression { return Compression(ks.compression.mode.Load()) }

// BeginCopy announces that keys are being copied from another node or from a file, until EndCopy. They were possibly
// compressed there, and must not take more memory here.
func (ks *Keyspace) BeginCopy() { ks.compression.copies.Add(1) }

// EndCopy ends a BeginCopy.
func (ks *Keyspace) EndCopy() { ks.compression.copies.Add(-1) }

// CompressAbove sets the MemoryUsed above which CompressCopies compresses every write, or 0 for none. That keeps
// RENAME, or a replica that catches up, from expanding more strings than the node can hold.
func (ks *Keyspace) CompressAbove(bytes int64) { ks.compression.above.Store(bytes) }

func (ks *Keyspace) compresses() bool {
	if mode := ks.Compression(); mode != CompressCopies {
		return mode == CompressAll
	}
	limit := ks.compression.above.Load()
	return ks.compression.copies.Load() > 0 || limit > 0 && ks.OverMemory(limit)
}

// compressor is the scratch space of one compression. One for each shard would not stay in the CPU's cache.
type compressor struct {
	lz4 lz4.Compressor
	out [maxBlock]byte
}

var compressors = sync.Pool{New: func() any { return new(compressor) }}

// compress returns the compressed form of a string and its layout, which are valid until the next call. It returns nil
// unless that form saves a quarter, and fits into one block with the key.
func (c *compressor) compress(keyLen int, val []byte, flags uint8) ([]byte, layout) {
	most := min(len(val)-len(val)/4, maxBlock-maxCompressedHeader-keyLen)
	if most <= plainLenSize || bytes.HasPrefix(val, hllMagic) {
		return nil, layout{}
	}
	n, err := c.lz4.CompressBlock(val, c.out[plainLenSize:most:most])
	if n == 0 || err != nil { // both mean that the result is too long
		return nil, layout{}
	}
	binary.LittleEndian.PutUint16(c.out[:], uint16(len(val)))
	return c.out[:plainLenSize+n], layoutOf(keyLen, plainLenSize+n, 0, flags|flagKind)
}

func hasCompressibleLen(n int) bool { return n >= minCompressible && n <= maxCompressible }

// setCompressed is SetAs for a string of a compressible length. It changes nothing if it returns false.
func (ks *Keyspace) setCompressed(r Ref, it Item, val []byte, at, now int64) (Item, bool) {
	c := compressors.Get().(*compressor)
	defer compressors.Put(c)
	packed, l := c.compress(len(r.Key()), val, expiryFlag(at))
	if packed == nil {
		return it, false
	}
	it = ks.store(r, it, value{layout: l, bytes: packed, kind: kindOf(TypeString, EncRaw), at: at}, now)
	ks.countSaved(r.Slot, r.DB, it, 1)
	return it, true
}

func (e entry) isCompressed() bool { return e.flags()&flagKind != 0 && e.isRawString() }

func (e entry) isRawString() bool {
	t, enc := e.kind()
	return t == TypeString && enc == EncRaw
}

// plainLen returns the length of a compressed string.
func (e entry) plainLen() int { return int(binary.LittleEndian.Uint16(e.stored())) }

// saved returns the bytes by which compression has shortened the value.
func (e entry) saved() int {
	if !e.isCompressed() {
		return 0
	}
	return e.plainLen() - e.valueLen()
}

// decompress returns a compressed string in the shard's buffer.
func (it Item) decompress() []byte {
	mu := &it.sh.mu
	if mu.pool.poison { // whoever has kept the last string sees garbage, even if this one is equal
		fill(mu.plain, poisonFreed)
		mu.plain = nil
	}
	mu.plain = it.AppendDecompressed(mu.plain[:0])
	return slices.Clip(mu.plain)
}

// AppendDecompressed appends the value of an item that IsCompressed to dst. That saves the copy that Value needs.
func (it Item) AppendDecompressed(dst []byte) []byte {
	at, n := len(dst), it.e.plainLen()
	dst = slices.Grow(dst, n)[:at+n]
	if got, err := lz4.UncompressBlock(it.e.stored()[plainLenSize:], dst[at:at+n:at+n]); got != n || err != nil {
		panic("store: a compressed string is corrupt")
	}
	return dst
}

// IsCompressed reports whether the item is a compressed string.
func (it Item) IsCompressed() bool { return it.e.isCompressed() }

// PlainSize returns about what Size would be without compression.
func (it Item) PlainSize() int { return it.Size() + it.e.saved() }

// countSaved adds (sign 1) or subtracts (-1) what compression saves on a key that enters or leaves a slot.
func (ks *Keyspace) countSaved(slot uint16, db int, it Item, sign int) {
	if it.e.flags()&flagKind != 0 {
		ks.addSaved(slot, db, it, sign)
	}
}

func (ks *Keyspace) addSaved(slot uint16, db int, it Item, sign int) {
	if n := sign * it.e.saved(); n != 0 {
		ks.dbs[db].Load().info[slot].saved += n
		it.sh.saved.Add(int64(n))
	}
}

// SavedBytes returns the bytes by which compression has shortened all strings. It needs no latch.
func (ks *Keyspace) SavedBytes() (n int64) {
	for i := range ks.shards {
		n += ks.shards[i].saved.Load()
	}
	return n
}

// PlainKeyBytes returns about what KeyBytes would be without compression. It needs no latch.
func (ks *Keyspace) PlainKeyBytes() int64 { return ks.KeyBytes() + ks.SavedBytes() }

// PlainSlotBytes returns about what SlotBytes would be without compression. The caller must hold the latch.
func (ks *Keyspace) PlainSlotBytes(slot uint16) (n int64) {
	for db := range ks.dbs {
		if d := ks.dbs[db].Load(); d != nil {
			n += int64(d.info[slot].bytes + d.info[slot].saved)
		}
	}
	return n
}
