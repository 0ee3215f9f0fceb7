package store

import "github.com/ringcache/ringcache/internal/decimal"

// Type is the type of a key's value.
type Type uint8

// Value types.
const (
	TypeString Type = iota
	TypeList
	TypeSet
	TypeZset
	TypeHash
	TypeStream

	// FirstOpaque is the first of the types that package command assigns: see opaque.go.
	FirstOpaque
	// Types is the number of types that an entry can tell apart.
	Types = 16
)

// IsOpaque reports whether the store keeps values of the type as plain bytes, although they are no strings.
func (t Type) IsOpaque() bool { return t >= FirstOpaque }

var typeNames = [...]string{"string", "list", "set", "zset", "hash", "stream", "opaque"}

// String returns the name that TYPE reports, unless the type is opaque.
func (t Type) String() string { return typeNames[min(t, FirstOpaque)] }

// Encoding is a value's Redis encoding, as OBJECT ENCODING reports it.
type Encoding uint8

// Value encodings.
const (
	EncRaw       Encoding = iota
	EncEmbstr             // a string of at most EmbstrMax bytes that was never edited in place
	EncInt                // the canonical decimal form of an int64
	EncListpack           // a small list, set, zset or hash
	EncIntset             // a small set of integers
	encOversized          // stored only: a listpack that reports one of the next encodings; see oversized.go
	EncQuicklist          // a large list
	EncHashtable          // a large set or hash
	EncSkiplist           // a large zset
	EncStream
	EncListpackEx // a small hash whose fields may expire
)

var encodingNames = [...]string{
	"raw", "embstr", "int", "listpack", "intset", "", "quicklist", "hashtable", "skiplist", "stream", "listpackex",
}

// String returns the name that OBJECT ENCODING reports.
func (e Encoding) String() string { return encodingNames[e] }

// isObject reports whether entries with this encoding in their kind hold Objects, not bytes.
func (e Encoding) isObject() bool { return e >= EncQuicklist }

// isPacked reports whether the encoding is that of a small collection.
func (e Encoding) isPacked() bool { return e == EncListpack || e == EncIntset || e == encOversized }

// kindOf packs a type and an encoding into an entry's kind byte.
func kindOf(t Type, e Encoding) uint8 { return uint8(t)<<4 | uint8(e) }

// EmbstrMax is the longest embstr in bytes: with its headers it fills a 64-byte block of Redis's allocator.
const EmbstrMax = 44

// EncodingOf returns the encoding that Redis would choose for a new string v.
func EncodingOf(v []byte) Encoding {
	if len(v) > EmbstrMax {
		return EncRaw
	}
	if len(v) <= maxIntLen {
		if _, ok := ParseInt(v); ok {
			return EncInt
		}
	}
	return EncEmbstr
}

const maxIntLen = decimal.MaxIntLen

// ParseInt is [decimal.ParseInt].
func ParseInt(b []byte) (int64, bool) { return decimal.ParseInt(b) }
