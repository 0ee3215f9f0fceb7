// Package list implements lists: LPUSH, LPOP, LRANGE, LMOVE and their like, including the blocking commands. The data
// structure is [store.List].
package list

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// Type is the type of lists.
type Type struct{}

var (
	_ command.IncrementalCollection = Type{}
	_ command.Buildable             = restored(nil)
)

// Describe returns the type's tag and RDB codes.
func (Type) Describe() command.CoreInfo {
	return command.CoreInfo{Tag: store.TypeList, Codes: []rdb.Type{
		rdb.TypeList, rdb.TypeListZiplist, rdb.TypeListQuicklist, rdb.TypeListQuicklist2,
	}}
}

// Rows returns new rows for all commands on lists.
func (Type) Rows() []*command.Row { return append(basicRows(), blockingRows()...) }

// Len counts the elements.
func (Type) Len(it store.Item) int {
	l := store.ListOf(it)
	return l.Len()
}

// EncodeStep appends the whole nodes that hold the next n elements.
func (Type) EncodeStep(dst []byte, it store.Item, p *command.DumpPosition, n int) (_ []byte, done bool) {
	l := store.ListOf(it)
	if !p.Begun {
		dst = beginList(dst, l.Chunks())
	}
	l.Runs(p.Written, min(n, l.Len()-p.Written), func(node store.Packed, _ store.Pos, _ int) {
		dst = appendListNode(dst, node)
		p.Written += node.Len()
	})
	return dst, p.Written == l.Len()
}

// Patch repeats an edit on the copy.
func (Type) Patch(w *command.ChunkWriter, _ store.Object, e *store.EditOp) {
	switch e.Kind {
	case store.EditPushHead:
		w.Emit("LPUSH", w.Items...)
	case store.EditKeepRange:
		w.Emit("LTRIM", command.DecimalArg(e.Index), command.DecimalArg(e.Count))
	case store.EditSet:
		w.Emit("LSET", command.DecimalArg(e.Index), w.Items[0])
	case store.EditInsertBefore:
		w.Emit("LINSERT", []byte("BEFORE"), w.Items[0], w.Items[1])
	case store.EditInsertAfter:
		w.Emit("LINSERT", []byte("AFTER"), w.Items[0], w.Items[1])
	case store.EditRemoveEqual:
		w.Emit("LREM", command.DecimalArg(e.Count), []byte(e.Name))
	default:
		w.Add("RPUSH", rdb.TypeList, len(w.Items))
	}
}
