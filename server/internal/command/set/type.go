// Package set implements sets: SADD, SPOP, SUNION and their like. The data structure is [store.Set]. Package algebra
// computes large unions, intersections and differences on a worker.
package set

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// Type is the type of sets.
type Type struct{}

var (
	_ command.IncrementalCollection = Type{}
	_ command.Buildable             = (*restored)(nil)
)

// Describe returns the type's tag and RDB codes.
func (Type) Describe() command.CoreInfo {
	return command.CoreInfo{Tag: store.TypeSet, Codes: []rdb.Type{rdb.TypeSet, rdb.TypeSetIntset, rdb.TypeSetListpack}}
}

// Rows returns new rows for all commands on sets.
func (Type) Rows() []*command.Row { return allRows() }

// Len counts the members.
func (Type) Len(it store.Item) int {
	m := store.MembersOf(it)
	return m.Len()
}

// EncodeStep appends about n more members.
func (Type) EncodeStep(dst []byte, it store.Item, p *command.DumpPosition, n int) (_ []byte, done bool) {
	m := store.MembersOf(it)
	if !p.Begun {
		dst = rdb.AppendLength(rdb.AppendType(dst, rdb.TypeSet), uint64(m.Len()))
	}
	p.Cursor, done = m.Scan(p.Cursor, n, func(e store.Element) { dst = rdb.AppendString(dst, e.Str) })
	return dst, done
}

// Patch repeats an edit on the copy.
func (Type) Patch(w *command.ChunkWriter, _ store.Object, e *store.EditOp) {
	if e.Kind == store.EditRemove {
		w.Emit("SREM", w.Items...)
	} else {
		w.Add("SADD", rdb.TypeSet, len(w.Items))
	}
}
