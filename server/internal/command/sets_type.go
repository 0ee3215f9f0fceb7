package command

import (
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// setType is the type of sets.
type setType struct{}

var (
	_ IncrementalCollection = setType{}
	_ Buildable             = (*restoredSet)(nil)
)

// Describe returns the type's tag and RDB codes.
func (setType) Describe() CoreInfo {
	return CoreInfo{Tag: store.TypeSet, Codes: []rdb.Type{rdb.TypeSet, rdb.TypeSetIntset, rdb.TypeSetListpack}}
}

// Rows returns new rows for all commands on sets.
func (setType) Rows() []*Row { return setRows() }

// Len counts the members.
func (setType) Len(it store.Item) int {
	m := store.MembersOf(it)
	return m.Len()
}

// EncodeStep appends about n more members.
func (setType) EncodeStep(dst []byte, it store.Item, p *DumpPosition, n int) (_ []byte, done bool) {
	m := store.MembersOf(it)
	if !p.Begun {
		dst = rdb.AppendLength(rdb.AppendType(dst, rdb.TypeSet), uint64(m.Len()))
	}
	p.Cursor, done = m.Scan(p.Cursor, n, func(e store.Element) { dst = rdb.AppendString(dst, e.Str) })
	return dst, done
}

// Patch repeats an edit on the copy.
func (setType) Patch(w *ChunkWriter, _ store.Object, e *store.EditOp) {
	if e.Kind == store.EditRemove {
		w.Emit("SREM", w.Items...)
	} else {
		w.Add("SADD", rdb.TypeSet, len(w.Items))
	}
}
