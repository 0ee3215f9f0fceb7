package rdbconv

import (
	"fmt"
	"math"
	"strconv"

	"github.com/ringcache/ringcache/server/rdb"
)

// Since Redis 8.10, hashes with the same field names can share them as a template. A payload has the names before the
// values. A file has each template once, in a record of its own, and its hashes refer to that by an ID.

const (
	maxTemplateBytes = 256 << 20 // of all templates of a file, or of one hash's own field names
	templateOverhead = 128       // bytes that a template counts besides its names
)

// Errors of templates. They wrap [rdb.ErrFormat].
var (
	errTemplate     = fmt.Errorf("%w: invalid hash template", rdb.ErrFormat)
	errTemplateSize = fmt.Errorf("%w: hash templates exceed %d MB", rdb.ErrFormat, maxTemplateBytes>>20)
	errValueCount   = fmt.Errorf("%w: a hash's values do not match its template", rdb.ErrFormat)
)

// Input yields RDB data, as an [rdb.Reader] does. It must limit the size of a string.
type Input interface {
	Length() (uint64, error)
	String(buf []byte) ([]byte, error)
}

// Templates holds the templates of one file. The zero value has none.
type Templates struct {
	byID  map[uint64]template
	bytes int
}

type template struct {
	count uint64
	names []byte // each after its RDB length
}

// IsTemplateHash reports whether the Redis type t is a hash that [Templates.ReadHash] reads.
func IsTemplateHash(t rdb.Type) bool {
	return t >= rdb.TypeHashTemplateListpack && t <= rdb.TypeHashTemplateArrayRef
}

// Read reads the record after [rdb.OpcodeHashTemplate].
func (ts *Templates) Read(in Input) error {
	id, err := in.Length()
	if err != nil {
		return err
	}
	if _, exists := ts.byID[id]; exists {
		return fmt.Errorf("%w: ID %d is repeated", errTemplate, id)
	}
	t, err := readCountedNames(in, maxTemplateBytes-templateOverhead-ts.bytes)
	if err != nil {
		return err
	}
	if ts.byID == nil {
		ts.byID = map[uint64]template{}
	}
	ts.byID[id], ts.bytes = t, ts.bytes+templateOverhead+len(t.names)
	return nil
}

// ReadHash reads a hash of a template type, and writes it as a value of [rdb.TypeHash]. It returns the number of
// fields, and the bytes of their names and values. write must not keep its argument.
func (ts *Templates) ReadHash(in Input, typ rdb.Type, write func([]byte)) (fields, size uint64, err error) {
	var t template
	var id uint64
	switch typ {
	case rdb.TypeHashTemplateListpack, rdb.TypeHashTemplateArray:
		t, err = readOwnNames(in)
	case rdb.TypeHashTemplateArrayRef:
		id, err = in.Length()
	}
	next, packed := func() ([]byte, error) { return in.String(nil) }, new(packedTexts)
	if err == nil && (typ == rdb.TypeHashTemplateListpack || typ == rdb.TypeHashTemplateListpackRef) {
		id, err = packed.openValues(in)
		next = packed.next
	}
	if err != nil {
		return 0, 0, err
	}
	if t.count == 0 {
		if t = ts.byID[id]; t.count == 0 {
			return 0, 0, fmt.Errorf("%w: no hash template has the ID %d", rdb.ErrFormat, id)
		}
	}
	if size, err = t.writeHash(next, write); err == nil && packed.More() {
		err = errValueCount
	}
	return t.count, size, err
}

func (t *template) writeHash(nextValue func() ([]byte, error), write func([]byte)) (size uint64, err error) {
	length := rdb.AppendLength(make([]byte, 0, 9), t.count)
	write(length)
	for names := rdb.NewReader(t.names, math.MaxInt); names.Remaining() > 0; {
		name, _ := names.String(nil) // readNames has encoded it
		value, err := nextValue()
		if err != nil {
			return 0, err
		}
		for _, s := range [...][]byte{name, value} {
			write(rdb.AppendLength(length[:0], uint64(len(s))))
			write(s)
			size += uint64(len(s))
		}
	}
	return size, nil
}

// readNames collects names while more is true, up to limit bytes.
func readNames(more func() bool, next func() ([]byte, error), limit int) (t template, err error) {
	for ; more(); t.count++ {
		name, err := next()
		if err != nil {
			return t, err
		}
		if len(t.names)+len(name) >= limit {
			return t, errTemplateSize
		}
		t.names = append(rdb.AppendLength(t.names, uint64(len(name))), name...)
	}
	if t.count == 0 {
		return t, fmt.Errorf("%w: it has no fields", errTemplate)
	}
	return t, nil
}

func readCountedNames(in Input, limit int) (template, error) {
	left, err := in.Length()
	if err != nil {
		return template{}, err
	}
	return readNames(func() bool { return left > 0 }, func() ([]byte, error) { left--; return in.String(nil) }, limit)
}

// readOwnNames reads the names at the start of a hash that refers to no template.
func readOwnNames(in Input) (template, error) {
	const inListpack, counted = 0, 1
	switch form, err := in.Length(); {
	case err != nil:
		return template{}, err
	case form == counted:
		return readCountedNames(in, maxTemplateBytes)
	case form != inListpack:
		return template{}, fmt.Errorf("%w: unknown format %d", errTemplate, form)
	}
	var names packedTexts
	if err := names.open(in); err != nil {
		return template{}, err
	}
	return readNames(names.More, names.next, maxTemplateBytes)
}

// openValues reads a listpack of values, and returns the template ID that is its first element.
func (l *packedTexts) openValues(in Input) (id uint64, err error) {
	if err := l.open(in); err != nil {
		return 0, err
	}
	first, err := l.next()
	if err != nil {
		return 0, err
	}
	if id, err = strconv.ParseUint(string(first), 10, 64); err != nil {
		return 0, errTemplate
	}
	return id, nil
}
