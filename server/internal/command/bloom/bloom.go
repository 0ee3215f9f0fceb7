// Package bloom implements scalable Bloom filters, with the BF commands and the formats of Redis 8.8.
//
// A filter is a list of sub-filters, each a bitmap with a capacity and an error rate. An item is present if all of its
// bits are set in any sub-filter. New items go into the newest one. When that is full, a larger one with half of its
// error rate follows, so that the rates add up to less than twice the first.
//
// Hashing and sizing agree with Redis bit for bit, so a filter that moves between the two answers and grows alike.
package bloom

import (
	"cmp"
	"fmt"
	"math"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/internal/rdbmodule"
	"github.com/ringcache/ringcache/server/internal/command"
)

// Versions of the RDB format.
const (
	oldestVersion  = 1
	optionsVersion = 2 // adds the options
	currentVersion = 4 // adds the expansion
)

// Type is the [command.ValueType] of Bloom filters.
type Type struct{}

// Describe implements [command.ValueType].
func (Type) Describe() command.TypeInfo {
	return command.TypeInfo{
		ID: rdbmodule.NewID("MBbloom--", currentVersion), Module: "bf", ModuleVersion: 80800,
		Category: "bloom", Title: "Bloom filters", Level: feature.ValueTypes,
	}
}

// Len returns the number of added items.
func (Type) Len(value []byte) int { return int(min(filter(value).header().items, math.MaxInt)) }

// Preview summarizes the filter, whose items are unknown.
func (Type) Preview(value []byte, limit int) (text []byte, cut bool) {
	h := filter(value).header()
	capacity, _ := filter(value).totals()
	text = fmt.Appendf(nil, "items: %d, capacity: %d, sub-filters: %d", h.items, capacity, h.subFilters)
	return text[:min(len(text), limit)], len(text) > limit
}

// Encode implements [command.ValueType].
func (Type) Encode(w *rdbmodule.Writer, value []byte) {
	w.Grow(len(value))
	h := filter(value).header()
	for _, n := range [...]uint64{h.items, h.subFilters, h.options, h.expansion} {
		w.Uint(n)
	}
	for _, s := range filter(value).oldestFirst() {
		p := s.params()
		p.encode(w, s.bitmap())
	}
}

func (p *params) encode(w *rdbmodule.Writer, bitmap []byte) {
	w.Uint(p.capacity)
	w.Double(p.errorRate)
	w.Uint(p.hashes)
	w.Double(p.bitsPerItem)
	w.Uint(p.bits)
	w.Uint(p.exponent)
	w.Bytes(bitmap)
	w.Uint(p.items)
}

// Decode implements [command.ValueType].
func (Type) Decode(r *rdbmodule.Reader) ([]byte, error) {
	h, err := decodeHeader(r)
	if err != nil {
		return nil, err
	}
	list, bitmaps, size := make([]params, h.subFilters), make([][]byte, h.subFilters), uint64(headerBytes)
	for i := range list {
		p := params{capacity: r.Uint(), errorRate: r.Double(), hashes: r.Uint(), bitsPerItem: r.Double(), bits: r.Uint(), exponent: r.Uint()}
		if size += p.bits/8 + paramsBytes; size > maxBytes { // before the bitmap is decompressed
			return nil, errTooLarge
		}
		bitmaps[i] = r.Bytes()
		p.bytes, p.items = uint64(len(bitmaps[i])), r.Uint()
		if err := cmp.Or(r.Err(), p.validate()); err != nil {
			return nil, err
		}
		list[i] = p
	}
	value := h.appendTo(make([]byte, 0, size))
	for i := range list {
		value = list[i].appendTo(longcopy.Append(value, bitmaps[i]))
	}
	return value, nil
}

func decodeHeader(r *rdbmodule.Reader) (h header, err error) {
	version := r.ID.Version()
	if version < oldestVersion || version > currentVersion {
		return h, fmt.Errorf("version %d of Bloom filters is not supported", version)
	}
	h = header{items: r.Uint(), subFilters: r.Uint(), expansion: defaultExpansion}
	if version >= optionsVersion {
		h.options = r.Uint()
	}
	if version == currentVersion {
		h.expansion = r.Uint()
	}
	return h, cmp.Or(r.Err(), h.validate())
}
