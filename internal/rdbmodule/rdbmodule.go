// Package rdbmodule reads and writes the values of Redis modules, as RDB files and DUMP payloads hold them: the code
// [rdb.TypeModule], an [ID], tagged fields, and an end mark. It does not know what the fields mean.
package rdbmodule

import (
	"fmt"
	"strings"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/rdb"
)

// Tags of fields.
const (
	tagEnd    = 0
	tagUint   = 2
	tagDouble = 4
	tagString = 5
)

// ID packs the name of a type, as nine characters of six bits, and the version of its format.
type ID uint64

const (
	nameLen, charBits, versionBits = 9, 6, 10

	alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
)

// NewID panics if the name or the version cannot be represented.
func NewID(name string, version int) (id ID) {
	for _, char := range name {
		id = id<<charBits | ID(strings.IndexRune(alphabet, char))
	}
	if id = id<<versionBits | ID(version); id.Name() != name || id.Version() != version {
		panic(fmt.Sprintf("invalid module type %q, version %d", name, version))
	}
	return id
}

// Name returns the name that TYPE reports.
func (id ID) Name() string {
	var name [nameLen]byte
	for i := range name {
		name[i] = alphabet[id>>(64-charBits*(i+1))%(1<<charBits)]
	}
	return string(name[:])
}

// Version returns the version of the format.
func (id ID) Version() int { return int(id % (1 << versionBits)) }

// Writer appends the fields of one value.
type Writer struct{ b []byte }

// NewWriter starts a value at the end of dst, with its type code.
func NewWriter(dst []byte, id ID) *Writer {
	return &Writer{rdb.AppendLength(rdb.AppendType(dst, rdb.TypeModule), uint64(id))}
}

// longBytes is the size above which rdb does not compress a string, and a copy must be preemptible.
const longBytes = 1 << 20

// Grow announces fields of about n bytes, so that a large value is not copied again for each of them.
func (w *Writer) Grow(n int) {
	const framingBytes = 256 // tags and a payload's footer
	if n > longBytes && n > cap(w.b)-len(w.b) {
		w.b = longcopy.Append(longcopy.Alloc(len(w.b)+n+framingBytes), w.b)
	}
}

// Uint appends an integer field.
func (w *Writer) Uint(n uint64) { w.b = rdb.AppendLength(append(w.b, tagUint), n) }

// Double appends a floating-point field.
func (w *Writer) Double(f float64) { w.b = rdb.AppendFloat64(append(w.b, tagDouble), f) }

// Bytes appends a string field.
func (w *Writer) Bytes(s []byte) {
	if w.b = append(w.b, tagString); len(s) > longBytes {
		w.b = longcopy.Append(rdb.AppendLength(w.b, uint64(len(s))), s)
	} else {
		w.b = rdb.AppendString(w.b, s)
	}
}

// End ends the value, and returns the extended buffer.
func (w *Writer) End() []byte { return append(w.b, tagEnd) }

var errField = fmt.Errorf("%w: unexpected field in a module's value", rdb.ErrFormat)

// Reader reads the fields of one value. After an error, all methods return zero values.
type Reader struct {
	ID ID

	r   *rdb.Reader
	err error
}

// NewReader reads the ID that follows the type code. The limit of r bounds all strings.
func NewReader(r *rdb.Reader) *Reader {
	id, err := r.Length()
	return &Reader{ID: ID(id), r: r, err: err}
}

// Err returns the first error. A loop whose count comes from the input must check it.
func (r *Reader) Err() error { return r.err }

func (r *Reader) expect(want uint64) bool {
	if r.err != nil {
		return false
	}
	var tag uint64
	if tag, r.err = r.r.Length(); r.err == nil && tag != want {
		r.err = errField
	}
	return r.err == nil
}

// Uint reads an integer field.
func (r *Reader) Uint() (n uint64) {
	if r.expect(tagUint) {
		n, r.err = r.r.Length()
	}
	return n
}

// Double reads a floating-point field.
func (r *Reader) Double() (f float64) {
	if r.expect(tagDouble) {
		f, r.err = r.r.Float64()
	}
	return f
}

// Bytes reads a string field. The result may alias the input.
func (r *Reader) Bytes() (s []byte) {
	if r.expect(tagString) {
		s, r.err = r.r.String(nil)
	}
	if r.err != nil {
		return nil
	}
	return s
}

// End reads the end mark, and returns the first error.
func (r *Reader) End() error {
	r.expect(tagEnd)
	return r.err
}
