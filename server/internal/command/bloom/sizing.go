package bloom

import (
	"errors"
	"fmt"
	"math"

	"github.com/ringcache/ringcache/internal/libm"
)

const (
	// maxBytes limits a filter, so that its DUMP payload fits into an argument of 512 MB.
	maxBytes = 500 << 20
	// maxHashes is the number of hashes for the smallest positive error rate.
	maxHashes = 1075
	// maxSubFilters is more than commands can build, because the error rate halves with each sub-filter.
	maxSubFilters = 1075
	// maxProbes limits the bits that one command may have to test: its items times the hashes of all sub-filters.
	maxProbes = 1 << 26
	// fewItems is the number of items that stay within maxProbes in any filter.
	fewItems = maxProbes / (maxHashes * maxSubFilters)
)

// As replies, these get the prefix ERR. The first six are Redis's.
var (
	errNotFound     = errors.New("not found")
	errExists       = errors.New("item exists")
	errCannotCreate = errors.New("could not create filter")
	errFull         = errors.New("non scaling filter is full")
	errCannotGrow   = errors.New("problem inserting into filter")
	errBadData      = errors.New("received bad data")
	errTooLarge     = fmt.Errorf("a Bloom filter may have at most %d MB", maxBytes>>20)
	errSubFilters   = fmt.Errorf("a Bloom filter may have at most %d sub-filters", maxSubFilters)
	errHashes       = fmt.Errorf("a Bloom filter may have at most %d hashes", maxHashes)
	errProbes       = fmt.Errorf("the command could test more than %d bits of the Bloom filter; send fewer items at a time", maxProbes)
	errOptions      = errors.New("the Bloom filter has unsupported options")
	errMaxMemory    = errors.New("the Bloom filter would exceed maxmemory or the free memory")
)

// Redis's results need these constants with 15 digits: an error rate of 1/8 has four hashes, and not three.
const (
	ln2        = 0.693147180559945
	ln2Squared = 0.480453013918201
)

func hashesFor(bitsPerItem float64) float64 { return math.Ceil(ln2 * bitsPerItem) }

// newParams sizes an empty sub-filter. Replicas repeat this, so the result must not depend on the architecture.
// For about one error rate in 10,000, the bits per item differ from Redis's in the last bit, because the C library
// rounds a logarithm the other way.
func (h header) newParams(capacity, errorRate float64) (params, error) {
	const wordBits = 64
	if capacity == 0 || errorRate == 0 {
		return params{}, errCannotGrow
	}
	p := params{errorRate: errorRate, bitsPerItem: -libm.Log(errorRate) / ln2Squared}
	needed := float64(capacity * p.bitsPerItem) // the conversion prevents a fused multiply-add below
	if needed > 8*maxBytes {
		return p, errTooLarge
	}
	p.capacity, p.hashes, p.bits = uint64(capacity), uint64(hashesFor(p.bitsPerItem)), uint64(needed)
	if !h.has(exactSize) {
		p.exponent = uint64(math.Ilogb(needed) + 1)
		p.bits = 1 << p.exponent
		p.capacity += uint64(math.Trunc(float64(p.bits)-needed) / p.bitsPerItem)
	}
	p.bits = (p.bits + wordBits - 1) / wordBits * wordBits
	p.bytes = p.bits / 8
	return p, nil
}

// successor sizes the sub-filter that follows a full one.
func (h header) successor(full params) (params, error) {
	switch {
	case h.has(nonScaling):
		return params{}, errFull
	case h.subFilters == maxSubFilters:
		return params{}, errSubFilters
	}
	return h.newParams(float64(full.capacity)*float64(h.expansion), full.errorRate/2)
}

// shape is what the limits need to know of a filter, which need not exist yet.
type shape struct {
	header header
	newest params
	bytes  int
	hashes uint64 // of all sub-filters
}

func (f filter) shape() shape {
	_, hashes := f.totals()
	return shape{f.header(), f.newest().params(), len(f), hashes}
}

// after returns the shape after n new items, or an error if a sub-filter exceeds a limit that Redis does not have.
func (s shape) after(n int) (shape, error) {
	for free := s.newest.capacity - min(s.newest.capacity, s.newest.items); free < uint64(n); free += s.newest.capacity {
		p, err := s.header.successor(s.newest)
		if errors.Is(err, errFull) || errors.Is(err, errCannotGrow) { // these are replies for single items
			break
		} else if err != nil {
			return s, err
		}
		s.header.subFilters++
		s.newest, s.bytes, s.hashes = p, s.bytes+p.size(), s.hashes+p.hashes
	}
	return s, nil
}

// checkProbes fails if n items could take too long.
func (s shape) checkProbes(n int) error {
	if uint64(n)*s.hashes > maxProbes {
		return errProbes
	}
	return nil
}

// validate checks an untrusted header.
func (h header) validate() error {
	switch {
	case h.subFilters == 0, h.expansion > math.MaxUint32:
		return errBadData
	case h.subFilters > maxSubFilters:
		return errSubFilters
	case h.options&^(exactSize|wideHash|nonScaling) != 0:
		return errOptions
	}
	return nil
}

// validate checks untrusted params.
func (p *params) validate() error {
	validSize := p.bytes > 0 && p.bits%8 == 0 && p.bits/8 == p.bytes
	validRate := p.errorRate > 0 && p.errorRate < 1
	validHashes := p.hashes > 0 && float64(p.hashes) == hashesFor(p.bitsPerItem)
	switch {
	case !validSize, !validRate, !validHashes, p.bits>>p.exponent == 0:
		return errBadData
	case p.bytes > maxBytes:
		return errTooLarge
	case p.hashes > maxHashes:
		return errHashes
	}
	return nil
}
