// Package strings implements strings: GET, SET, INCR, APPEND, MSET, LCS and their like. Packages bitmap and hll have
// further commands on strings. The engine itself runs an MGET of very many keys: see [command.LongRead].
package strings

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// Type is the type of strings.
type Type struct{}

var _ command.CoreType = Type{}

// Describe returns the type's tag and RDB codes.
func (Type) Describe() command.CoreInfo {
	return command.CoreInfo{Tag: store.TypeString, Codes: []rdb.Type{rdb.TypeString}}
}

// Rows returns new rows for all commands on strings.
func (Type) Rows() []*command.Row { return allRows() }

// Encode appends the string.
func (Type) Encode(dst []byte, it store.Item) []byte {
	return rdb.AppendString(rdb.AppendType(dst, rdb.TypeString), it.Value())
}

// EncodeExact equals Encode. Other nodes get a string as SET instead, and its encoding as a second effect.
func (t Type) EncodeExact(dst []byte, it store.Item) []byte { return t.Encode(dst, it) }

// Decode reads a string.
func (Type) Decode(_ rdb.Type, r *rdb.Reader) (command.Restored, error) {
	s, err := r.String(nil)
	return command.RestoredString(s), err
}
