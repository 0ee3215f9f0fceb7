// Package hash implements hashes: HSET, HGET and the other commands that begin with H, including those for the expiry
// of fields. The data structure is [store.Hash].
package hash

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// Type is the type of hashes.
type Type struct{}

var (
	_ command.IncrementalCollection = Type{}
	_ command.Buildable             = (*restored)(nil)
)

// Describe returns the type's tag and RDB codes.
func (Type) Describe() command.CoreInfo {
	return command.CoreInfo{Tag: store.TypeHash, Codes: []rdb.Type{
		rdb.TypeHash, rdb.TypeHashZipmap, rdb.TypeHashZiplist, rdb.TypeHashListpack,
		rdb.TypeHashMetadata, rdb.TypeHashListpackEx, rdb.TypeHashListpackExPreGA,
		rdb.TypeHashMetadataPreGA, // also rdb.TypeValkeyHash
	}}
}

// Rows returns new rows for all commands on hashes.
func (Type) Rows() []*command.Row { return allRows() }

// Len counts the fields, including those that have expired.
func (Type) Len(it store.Item) int {
	h := it.Hash()
	return h.Stored()
}

// EncodeStep appends about n more fields.
func (Type) EncodeStep(dst []byte, it store.Item, p *command.DumpPosition, n int) (_ []byte, done bool) {
	h := it.Hash()
	if !p.Begun {
		dst = beginHash(dst, &h)
	}
	p.Cursor, done = h.ScanExpiry(p.Cursor, n, fieldWriter(&dst, &h))
	return dst, done
}

// Patch repeats an edit on the copy.
func (Type) Patch(w *command.ChunkWriter, _ store.Object, e *store.EditOp) {
	fields := len(w.Items) / 2
	if e.Kind == store.EditRemove {
		w.Emit("HDEL", w.Items...)
	} else {
		w.Add("HSET", rdb.TypeHash, fields)
	}
	if e.Time != 0 {
		args := [][]byte{command.DecimalArg(e.Time), fieldsName, command.DecimalArg(int64(fields))}
		for i := 0; i < len(w.Items); i += 2 {
			args = append(args, w.Items[i])
		}
		w.Emit("HPEXPIREAT", args...)
	}
}
