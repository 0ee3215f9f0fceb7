package ring

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"slices"
)

// maxSectionBytes limits an encoded section or update. In base64 it still fits in one RPC.
const maxSectionBytes = 3<<20 - 64<<10

// batchLimit returns the size limit of the encoded batch p. A batch of just one UpdateSection may be larger.
func batchLimit(p []byte) int {
	if bytes.HasPrefix(p, []byte{batchVersion, 0, 1, byte(tagUpdateSection)}) {
		return maxSectionBytes
	}
	return MaxBatchBytes
}

// mapLimit returns the size limit of the encoded map p.
func mapLimit(p []byte) int {
	if len(p) > 0 && p[0] > mapVersionCatalog {
		return MaxMapBytes + int(kinds)*maxSectionBytes
	}
	return MaxMapBytes
}

// MarshalBinary implements [encoding.BinaryMarshaler] and never fails. A nil section is only its version, 0:
//
//	version | updates | updates x id | entries | entries x (name | value), sorted by name
func (s *Section) MarshalBinary() ([]byte, error) {
	var e encoder
	e.section(s)
	return e.buf, nil
}

// UnmarshalSection reads what [Section.MarshalBinary] wrote. The error wraps [ErrEncoding], and quotes no entry.
func UnmarshalSection(kind Kind, p []byte) (*Section, error) {
	if kind >= kinds || len(p) > maxSectionBytes {
		return nil, fmt.Errorf("%w: catalogue section %d of %d bytes", ErrEncoding, kind, len(p))
	}
	d := decoder{p: p}
	s := d.section(kind)
	if err := d.end(); err != nil {
		return nil, err
	}
	return s, nil
}

func (e *encoder) section(s *Section) {
	e.uint(s.Version())
	if s == nil {
		return
	}
	e.uint(uint64(len(s.updates)))
	for _, id := range s.updates {
		e.uint(id)
	}
	e.entries(s.entries)
}

func (d *decoder) section(kind Kind) *Section {
	s := &Section{version: d.uint(math.MaxUint64, "section version")}
	if s.version == 0 {
		return nil
	}
	for range d.count(recentUpdates, 1, "number of updates") {
		s.updates = append(s.updates, d.uint(math.MaxUint64, "update id"))
	}
	s.entries = d.entries(kind)
	return s
}

func (d *decoder) catalog() (c Catalog) {
	for kind := range kinds {
		c[kind] = d.section(kind)
	}
	if !c.Used() {
		d.fail("non-canonical version for a map without a catalogue")
	}
	return c
}

func (e *encoder) entries(entries map[string]string) {
	e.uint(uint64(len(entries)))
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		e.string(name)
		e.string(entries[name])
	}
}

func (d *decoder) entries(kind Kind) map[string]string {
	limit, entries, last := sectionLimits[kind], map[string]string{}, ""
	for i := range d.count(limit.entries, 2, "number of entries") {
		name := d.string(limit.bytes, "length of an entry's name")
		if i > 0 && name <= last {
			d.fail("entry %d is not sorted by name", i)
		}
		entries[name], last = d.string(limit.bytes, "length of an entry"), name
	}
	if err := checkEntries(kind, entries); err != nil {
		d.fail("%v", err)
	}
	return entries
}

func (c UpdateSection) encode(e *encoder) {
	e.uint(uint64(c.kind))
	e.uint(c.ID)
	e.uint(c.from)
	e.bool(c.replace)
	e.uint(uint64(len(c.remove)))
	for _, name := range c.remove {
		e.string(name)
	}
	e.entries(c.put)
}

func (d *decoder) updateSection() UpdateSection {
	c := UpdateSection{
		kind: Kind(d.uint(uint64(kinds-1), "catalogue section")), ID: d.uint(math.MaxUint64, "update id"),
		from: d.uint(math.MaxUint64, "section version"), replace: d.bool("replace"),
	}
	limit := sectionLimits[c.kind]
	for range d.count(limit.entries, 1, "number of removed entries") {
		c.remove = append(c.remove, d.string(limit.bytes, "length of an entry's name"))
	}
	c.put = d.entries(c.kind)
	return c
}
