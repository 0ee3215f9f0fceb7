// Package zset implements sorted sets: ZADD, ZRANGE, ZUNION and their like, including the blocking commands. The data
// structure is [store.Zset]. Package geo stores its results through [Build] and [StorePrepared].
package zset

import (
	"encoding/binary"
	"math"
	"strconv"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// Type is the type of sorted sets.
type Type struct{}

var (
	_ command.IncrementalCollection = Type{}
	_ command.Buildable             = (*restored)(nil)
)

// Describe returns the type's tag and RDB codes.
func (Type) Describe() command.CoreInfo {
	return command.CoreInfo{Tag: store.TypeZset, Codes: []rdb.Type{
		rdb.TypeZset, rdb.TypeZset2, rdb.TypeZsetZiplist, rdb.TypeZsetListpack,
	}}
}

// Rows returns new rows for all commands on sorted sets.
func (Type) Rows() []*command.Row { return append(nonBlockingRows(), blockingRows()...) }

// Len counts the members.
func (Type) Len(it store.Item) int {
	s := store.ScoresOf(it)
	return s.Len()
}

// EncodeStep appends n more members.
func (Type) EncodeStep(dst []byte, it store.Item, p *command.DumpPosition, n int) (_ []byte, done bool) {
	s := store.ScoresOf(it)
	if !p.Begun {
		dst = rdb.AppendLength(rdb.AppendType(dst, rdb.TypeZset2), uint64(s.Len()))
	}
	n = min(n, s.Len()-p.Written)
	dst = appendScores(dst, &s, p.Written, n)
	p.Written += n
	return dst, p.Written == s.Len()
}

// Patch repeats an edit on the copy.
func (Type) Patch(w *command.ChunkWriter, _ store.Object, e *store.EditOp) {
	switch e.Kind {
	case store.EditRemove:
		w.Emit("ZREM", w.Items...)
	case store.EditRemoveRanks:
		w.Emit("ZREMRANGEBYRANK", command.DecimalArg(e.Index), command.DecimalArg(e.Index+e.Count-1))
	default:
		addItems(w)
	}
}

// addItems adds w.Items, in which binary scores and members alternate, to the copy. The first items create it.
func addItems(w *command.ChunkWriter) {
	score := func(i int) float64 { return math.Float64frombits(binary.LittleEndian.Uint64(w.Items[i])) }
	if !w.Created() {
		value := rdb.AppendLength(rdb.AppendType(w.Buffer[:0], rdb.TypeZset2), uint64(len(w.Items)/2))
		for i := 0; i < len(w.Items); i += 2 {
			value = rdb.AppendFloat64(rdb.AppendString(value, w.Items[i+1]), score(i))
		}
		w.CreateLarge(value)
		return
	}
	w.Buffer = w.Buffer[:0]
	for i := 0; i < len(w.Items); i += 2 {
		from := len(w.Buffer)
		w.Buffer = strconv.AppendFloat(w.Buffer, score(i), 'g', -1, 64)
		w.Items[i] = w.Buffer[from:]
	}
	w.Emit("ZADD", w.Items...)
}
