package replay

import (
	"math"

	"github.com/ringcache/ringcache/internal/listpack"
	"github.com/ringcache/ringcache/server/internal/command/stream"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// streamForRedis88 sets Redis88 and NeedsRedis88 of a stream, whose Value is that of DUMP.
//
// DUMP prefers the type of Redis 7.0, which lacks the consumers' active times. And for strings of three lengths, Redis
// 8.8 expects a shorter backlen than Redis 7 does: see [listpack.IsBacklenAmbiguous]. Other types can do without.
func (d *dumper) streamForRedis88(it store.Item, key *Key) error {
	dst, err := d.buffer(it)
	if err != nil {
		return err
	}
	value := stream.AppendValue(dst, it, rdb.TypeStreamListpacks3)
	short, err := d.shortenNodes(it, value)
	if short != nil {
		key.Redis88, key.NeedsRedis88 = short, true
	} else if len(value) != len(key.Value) { // without consumers, the two types agree
		key.Redis88 = value
	}
	return err
}

// shortenNodes shortens the backlens in the nodes of a stream's value. It returns nil if that changes none.
func (d *dumper) shortenNodes(it store.Item, value []byte) (out []byte, _ error) {
	r, copied := rdb.NewReader(value[1:], math.MaxInt), 0
	nodes, _ := r.Length()
	for range nodes {
		_, _ = r.String(nil) // the node's first ID
		start := len(value) - r.Remaining()
		node, err := r.String(nil)
		if err != nil {
			return nil, err
		}
		short := listpack.Packed(node).ShortenBacklens()
		if short == nil {
			continue
		}
		if out == nil {
			if out, err = d.buffer(it); err != nil {
				return nil, err
			}
		}
		out = rdb.AppendString(append(out, value[copied:start]...), short)
		copied = len(value) - r.Remaining()
	}
	if out != nil {
		out = append(out, value[copied:]...)
	}
	return out, nil
}
