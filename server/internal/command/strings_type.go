package command

import (
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// stringType is the type of strings.
type stringType struct{}

var _ CoreType = stringType{}

// Describe returns the type's tag and RDB codes.
func (stringType) Describe() CoreInfo {
	return CoreInfo{Tag: store.TypeString, Codes: []rdb.Type{rdb.TypeString}}
}

// Rows returns new rows for all commands on strings.
func (stringType) Rows() []*Row { return stringRows() }

// Encode appends the string.
func (stringType) Encode(dst []byte, it store.Item) []byte {
	return rdb.AppendString(rdb.AppendType(dst, rdb.TypeString), it.Value())
}

// EncodeExact equals Encode. Other nodes get a string as SET instead, and its encoding as a second effect.
func (t stringType) EncodeExact(dst []byte, it store.Item) []byte { return t.Encode(dst, it) }

// Decode reads a string.
func (stringType) Decode(_ rdb.Type, r *rdb.Reader) (Restored, error) {
	s, err := r.String(nil)
	return RestoredString(s), err
}
