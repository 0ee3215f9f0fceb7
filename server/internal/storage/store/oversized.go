package store

import (
	"unsafe"

	"github.com/ringcache/ringcache/internal/listpack"
	"github.com/ringcache/ringcache/internal/prefetch"
)

// One element above a *-max-listpack-value setting gives a hash, set or sorted set Redis's large encoding. A table
// would cost a small collection hundreds of bytes. So it remains a listpack for as long as that is as fast as a table,
// and is only marked as oversized.
//
// The mark never leaves the node. [Item.Encoding] reports hashtable or skiplist, and replies, DUMP payloads and effects
// are those of a table. So each node chooses its own representation, and nothing that is replicated may depend on it.
//
// Rejected: higher defaults for the settings, which would change OBJECT ENCODING, and would allow 512 long values in
// one listpack.

const (
	// maxOversized limits the bytes that a write may move, and that an undo log copies.
	maxOversized = 8 << 10
	// maxOversizedCost limits members times bytes. A lookup steps over the members, and each step is likelier to miss
	// the CPU cache the longer they are. That allows 4 members of 2 KB, 17 of 100 bytes, or 45 of 16 bytes.
	maxOversizedCost = 32 << 10
)

// staysPacked reports whether a collection in the large encoding is stored as a listpack, which would take that many
// bytes. maxEntries is its type's *-max-listpack-entries setting.
func staysPacked(members, maxEntries, bytes int) bool {
	return members <= maxEntries && bytes <= maxOversized && members*bytes <= maxOversizedCost
}

// prefetchPacked prefetches where the members of an oversized listpack would begin if all were equally long. Otherwise
// each step of a lookup would wait for the cache miss of the one before.
func prefetchPacked(p Packed, elementsPerMember int) {
	const cacheLine = 64
	step := max(cacheLine, len(p)*elementsPerMember/max(p.Count(), 1))
	for i := listpack.HeaderSize + step; i < len(p); i += step {
		prefetch.Line(unsafe.Pointer(&p[i]))
	}
}

// packedSize returns the size of text as an element of a listpack.
func packedSize(text []byte) int { return listpack.Encode(text).Size() }

// packedKind returns the kind byte for packed bytes of type t whose encoding is reported as enc.
func packedKind(t Type, enc Encoding) uint8 {
	if enc == EncHashtable || enc == EncSkiplist {
		enc = encOversized
	}
	return kindOf(t, enc)
}

// isOversized reports whether an existing item is a listpack that reports the large encoding.
func (it Item) isOversized() bool {
	_, enc := it.e.kind()
	return enc == encOversized
}

// markOversized gives a listpack the large encoding, in place.
func (it Item) markOversized() { it.e.setKind(kindOf(it.Type(), encOversized)) }

// HasLargeEncoding reports whether an existing item is a collection whose encoding is neither listpack nor intset. Such
// a collection may have an [Object] on another node, even if it has none here.
func (it Item) HasLargeEncoding() bool {
	_, enc := it.e.kind()
	return enc == encOversized || enc.isObject()
}
