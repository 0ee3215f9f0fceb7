package bloom

import (
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/datatype/murmur"
)

// itemHash selects the bits first + i*step of a sub-filter, modulo its size (double hashing).
type itemHash struct{ first, step uint64 }

func (f filter) hash(item []byte) itemHash {
	const seed64, seed32 = 0xc6a4a7935bd1e995, 0x9747b28c
	if f.header().has(wideHash) {
		first := murmur.Sum64(item, seed64)
		return itemHash{first, murmur.Sum64(item, first)}
	}
	first := murmur.Sum32(item, seed32)
	return itemHash{uint64(first), uint64(murmur.Sum32(item, first))}
}

// probes returns the number of bits of an item, and the number of bits in use.
func (s subFilter) probes() (hashes uint32, modulus uint64) {
	raw := s.rawParams()
	if modulus = le.Uint64(raw[atBits:]); raw[atExponent] != 0 {
		modulus = 1 << raw[atExponent]
	}
	return le.Uint32(raw[atHashes:]), modulus
}

func (s subFilter) contains(h itemHash) bool {
	bitmap := s.bitmap()
	for n, modulus := s.probes(); n > 0; n, h.first = n-1, h.first+h.step {
		if bit := h.first % modulus; bitmap[bit/8]&(1<<(bit%8)) == 0 {
			return false
		}
	}
	return true
}

func (f filter) contains(h itemHash) bool {
	for s := range f.newestFirst {
		if s.contains(h) {
			return true
		}
	}
	return false
}

// addItem reports whether the item was new. It edits single bytes, which is all that an undo log then saves. The
// caller has checked the limits.
func addItem(v *command.Value, item []byte) (bool, error) {
	f := filter(v.Bytes())
	h := f.hash(item)
	if f.contains(h) {
		return false, nil
	}
	head := f.header()
	if f.newest().free() == 0 {
		p, err := head.successor(f.newest().params())
		if err != nil {
			return false, err
		}
		appendEmpty(v, p)
		head.subFilters++
		f = v.Bytes()
	}
	start, countAt := f.newest().start(), len(f)-paramsBytes+atItems
	for n, modulus := f.newest().probes(); n > 0; n, h.first = n-1, h.first+h.step {
		bit := h.first % modulus
		at := start + int(bit/8)
		v.Edit(at, at+1)[0] |= 1 << (bit % 8) // a test of the bit would make each cache miss wait for the one before
	}
	count := v.Edit(countAt, countAt+8)
	le.PutUint64(count, le.Uint64(count)+1)
	head.items++
	head.appendTo(v.Edit(0, headerBytes)[:0])
	patchItem(v, item)
	return true, nil
}

// create stores a filter in which no bit is set.
func create(v *command.Value, h header, list ...params) {
	v.Replace(h.appendTo(make([]byte, 0, headerBytes)))
	appendEmpty(v, list...)
}

// appendEmpty appends sub-filters in which no bit is set. It does not update the header.
func appendEmpty(v *command.Value, list ...params) {
	const stepBytes = 1 << 20
	end := len(v.Bytes())
	gap := v.Splice(end, end, sizeOf(list))
	for part := range slices.Chunk(gap, stepBytes) {
		clearPart(part)
	}
	for _, p := range list {
		gap = gap[len(p.appendTo(gap[:p.bytes])):]
	}
}

// clearPart is a call, at which the garbage collector can preempt the goroutine. Within clear it cannot.
//
//go:noinline
func clearPart(b []byte) { clear(b) }

func sizeOf(list []params) (bytes int) {
	for i := range list {
		bytes += list[i].size()
	}
	return bytes
}
