package bloom

import (
	"encoding/binary"
	"math"
	"slices"
)

// filter is a key's value: a header, and then the bitmap and the params of each sub-filter, oldest first. So a filter
// grows at its end, and a lookup walks backwards from there. The header and the params are encoded as in the first
// chunk of BF.SCANDUMP.
type filter []byte

// subFilter is a filter up to the end of one sub-filter.
type subFilter []byte

var le = binary.LittleEndian

// Bits of header.options. Only old releases of RedisBloom create filters without the first two.
const (
	exactSize  = 1 // without it, new sub-filters are rounded up to a power of two
	wideHash   = 4 // the hashes have 64 bits, not 32
	nonScaling = 8
)

// header describes a whole filter.
type header struct{ items, subFilters, options, expansion uint64 }

const headerBytes = 20

func (f filter) header() header {
	return header{le.Uint64(f), uint64(le.Uint32(f[8:])), uint64(le.Uint32(f[12:])), uint64(le.Uint32(f[16:]))}
}

func (h header) appendTo(dst []byte) []byte {
	dst = le.AppendUint32(le.AppendUint64(dst, h.items), uint32(h.subFilters))
	return le.AppendUint32(le.AppendUint32(dst, uint32(h.options)), uint32(h.expansion))
}

func (h header) has(option uint64) bool { return h.options&option != 0 }

// params describes a sub-filter.
type params struct {
	bytes, bits, items     uint64
	errorRate, bitsPerItem float64
	hashes, capacity       uint64
	exponent               uint64 // unless 0, only the first 2^exponent bits are used
}

// Offsets in encoded params.
const (
	atBytes, atBits, atItems         = 0, 8, 16
	atErrorRate, atBitsPerItem       = 24, 32
	atHashes, atCapacity, atExponent = 40, 44, 52

	paramsBytes = 53
)

func parseParams(b []byte) params {
	return params{
		bytes: le.Uint64(b[atBytes:]), bits: le.Uint64(b[atBits:]), items: le.Uint64(b[atItems:]),
		errorRate: math.Float64frombits(le.Uint64(b[atErrorRate:])), bitsPerItem: math.Float64frombits(le.Uint64(b[atBitsPerItem:])),
		hashes: uint64(le.Uint32(b[atHashes:])), capacity: le.Uint64(b[atCapacity:]), exponent: uint64(b[atExponent]),
	}
}

func (p *params) appendTo(dst []byte) []byte {
	for _, n := range [...]uint64{p.bytes, p.bits, p.items, math.Float64bits(p.errorRate), math.Float64bits(p.bitsPerItem)} {
		dst = le.AppendUint64(dst, n)
	}
	return append(le.AppendUint64(le.AppendUint32(dst, uint32(p.hashes)), p.capacity), byte(p.exponent))
}

// size returns the bytes that the sub-filter adds to a filter.
func (p *params) size() int { return int(p.bytes) + paramsBytes }

func (s subFilter) rawParams() []byte { return s[len(s)-paramsBytes:] }
func (s subFilter) params() params    { return parseParams(s.rawParams()) }
func (s subFilter) bitmap() []byte    { return s[s.start() : len(s)-paramsBytes] }

// start returns the offset of the bitmap in the filter.
func (s subFilter) start() int { return len(s) - paramsBytes - int(le.Uint64(s.rawParams()[atBytes:])) }

// free returns the number of items that still fit.
func (s subFilter) free() uint64 {
	capacity := le.Uint64(s.rawParams()[atCapacity:])
	return capacity - min(capacity, le.Uint64(s.rawParams()[atItems:]))
}

func (f filter) newest() subFilter { return subFilter(f) }

func (f filter) newestFirst(yield func(subFilter) bool) {
	for s := f.newest(); len(s) > headerBytes && yield(s); {
		s = s[:s.start()]
	}
}

func (f filter) oldestFirst() []subFilter {
	list := slices.Collect(f.newestFirst)
	slices.Reverse(list)
	return list
}

// totals adds up the capacities and the numbers of hashes of all sub-filters.
func (f filter) totals() (capacity, hashes uint64) {
	for s := range f.newestFirst {
		p := s.params()
		capacity, hashes = capacity+p.capacity, hashes+p.hashes
	}
	return capacity, hashes
}
