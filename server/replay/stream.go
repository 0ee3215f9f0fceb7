package replay

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// streamForRedis88 returns a stream's value for Redis 8.8, or nil if that is the one that DUMP has returned. required
// says that Redis 8.8 would crash on the latter.
//
// DUMP prefers the type of Redis 7.0, which lacks the consumers' active times. And for strings of three lengths, Redis
// 8.8 expects a shorter backlen than Redis 7 does: see [store.IsBacklenAmbiguous]. Other types can avoid listpacks.
func streamForRedis88(it store.Item, dumped []byte) (value []byte, required bool) {
	value = command.AppendStream(nil, it, rdb.TypeStreamListpacks3)
	if short := shortenNodes(value); short != nil {
		return short, true
	} else if bytes.Equal(value[1:], dumped[1:]) { // without consumers, the two types agree
		return nil, false
	}
	return value, false
}

// shortenNodes applies shortenBacklens to the nodes of a valid stream. It returns nil if that changes none.
func shortenNodes(value []byte) []byte {
	var out []byte
	r, copied := rdb.NewReader(value[1:], math.MaxInt), 0
	nodes, _ := r.Length()
	for range nodes {
		_, _ = r.String(nil) // the node's first ID
		start := len(value) - r.Remaining()
		node, err := r.String(nil)
		if err != nil {
			return nil
		}
		if short := shortenBacklens(node); short != nil {
			out = rdb.AppendString(append(out, value[copied:start]...), short)
			copied = len(value) - r.Remaining()
		}
	}
	if out == nil {
		return nil
	}
	return append(out, value[copied:]...)
}

// shortenBacklens returns a copy of a listpack without the leading zeros of backlens, or nil if it has none.
func shortenBacklens(p store.Packed) (out []byte) {
	const stringHeader = 5 // of a long element
	copied := 0
	for pos := p.First(); !p.AtEnd(pos); pos, _ = p.Next(pos) {
		if s := p.At(pos).Str; store.IsBacklenAmbiguous(s) {
			zero := int(pos) + stringHeader + len(s)
			out, copied = append(append(out, p[copied:zero]...), p[zero+1]&^0x80), zero+2
		}
	}
	if out == nil {
		return nil
	}
	out = append(out, p[copied:]...)
	binary.LittleEndian.PutUint32(out, uint32(len(out)))
	return out
}
