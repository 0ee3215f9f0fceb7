package command

import (
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// hashType is the type of hashes.
type hashType struct{}

var (
	_ IncrementalCollection = hashType{}
	_ Buildable             = (*restoredHash)(nil)
)

// Describe returns the type's tag and RDB codes.
func (hashType) Describe() CoreInfo {
	return CoreInfo{Tag: store.TypeHash, Codes: []rdb.Type{
		rdb.TypeHash, rdb.TypeHashZipmap, rdb.TypeHashZiplist, rdb.TypeHashListpack,
		rdb.TypeHashMetadata, rdb.TypeHashListpackEx, rdb.TypeHashListpackExPreGA,
		rdb.TypeHashMetadataPreGA, // also rdb.TypeValkeyHash
	}}
}

// Rows returns new rows for all commands on hashes.
func (hashType) Rows() []*Row { return hashRows() }

// Len counts the fields, including those that have expired.
func (hashType) Len(it store.Item) int {
	h := it.Hash()
	return h.Stored()
}

// EncodeStep appends about n more fields.
func (hashType) EncodeStep(dst []byte, it store.Item, p *DumpPosition, n int) (_ []byte, done bool) {
	h := it.Hash()
	if !p.Begun {
		dst = beginHash(dst, &h)
	}
	p.Cursor, done = h.ScanExpiry(p.Cursor, n, fieldWriter(&dst, &h))
	return dst, done
}

// Patch repeats an edit on the copy.
func (hashType) Patch(w *ChunkWriter, _ store.Object, e *store.EditOp) {
	fields := len(w.Items) / 2
	if e.Kind == store.EditRemove {
		w.Emit("HDEL", w.Items...)
	} else {
		w.Add("HSET", rdb.TypeHash, fields)
	}
	if e.Time != 0 {
		args := [][]byte{DecimalArg(e.Time), fieldsName, DecimalArg(int64(fields))}
		for i := 0; i < len(w.Items); i += 2 {
			args = append(args, w.Items[i])
		}
		w.Emit("HPEXPIREAT", args...)
	}
}
