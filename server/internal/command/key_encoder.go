package command

import (
	"strconv"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// KeyEncoder encodes a key as effects that recreate it on a replica, overwriting any old value. Buffers are reused,
// so emitted arguments are valid only during the callback.
type KeyEncoder struct {
	Table *Table // needed for all keys but strings

	num     [24]byte
	payload []byte
	args    [7][]byte
}

// maxKeptPayload is the largest buffer that a KeyEncoder keeps for reuse, in bytes.
const maxKeptPayload = 1 << 20

// Emit calls emit with the effects of one item. The caller must hold the item's latch.
func (e *KeyEncoder) Emit(it store.Item, emit func(args [][]byte)) {
	at := it.ExpireAt()
	if it.Type() == store.TypeString {
		e.emitString(it, at, emit)
		clear(e.args[:])
		return
	}
	e.payload = rdb.AppendFooter(e.Table.appendExact(e.payload[:0], it), 0)
	args := append(e.args[:0], restoreName, it.Key(), strconv.AppendInt(e.num[:0], at, 10), e.payload, replaceName, absttlName)
	if it.HasLargeEncoding() {
		args = append(args, largeName) // a collection that shrank keeps its large encoding
	}
	emit(args)
	if cap(e.payload) > maxKeptPayload {
		e.payload = nil
	}
	clear(e.args[:])
}

// emitString emits a SET, and a second effect if SET would choose a different encoding.
func (e *KeyEncoder) emitString(it store.Item, at int64, emit func(args [][]byte)) {
	val := it.Value()
	args := append(e.args[:0], setName, it.Key(), val)
	if at != 0 {
		args = append(args, pxatName, strconv.AppendInt(e.num[:0], at, 10))
	}
	emit(args)
	switch enc := it.Encoding(); {
	case enc == store.EncodingOf(val):
	case enc == store.EncRaw:
		emit(append(e.args[:0], appendName, it.Key(), nil))
	case enc == store.EncEmbstr:
		emit(append(e.args[:0], incrbyfloatName, it.Key(), zero))
	}
}
