package command

import (
	"encoding/binary"
	"math"
	"slices"
	"strconv"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// ChunkEncoder copies a large collection, or a value of a [ChunkedType], in chunks while it changes. A [KeyEncoder]
// would hold the latch too long, and buffer the whole value.
//
// The copy grows under a staging key, which clients' effects do not name, and is renamed at the end. The encoder turns
// the edits of a [store.Cursor] into effects on that key. It uses only effects that earlier releases apply, so journals
// and backup streams keep their format. The caller must hold the collection's latch.
type ChunkEncoder struct {
	opt      ChunkOptions
	cursor   *store.Cursor
	created  bool  // the staging key has got its first effect
	position int64 // of the next chunk of opt.Type

	payload     []byte
	args, items [][]byte
}

// ChunkOptions configure a [ChunkEncoder].
type ChunkOptions struct {
	store.CursorOptions
	Type    ChunkedType // nil for a collection
	Staging []byte      // an unused key of the collection's slot
	// MaxPending is the number of a stream's pending entries up to which they all go into the first chunk.
	MaxPending int
	// Emit receives the effects. It must not retain args.
	Emit func(args [][]byte)
}

// IsChunkable reports whether the item is a large collection or, if streams is set, a stream. Stream chunks need
// protocol level 2, because they must preserve node boundaries: trimming removes whole nodes.
func IsChunkable(it store.Item, streams bool) bool {
	return it.Object() != nil && it.Encoding() != store.EncListpackEx && (streams || it.Type() != store.TypeStream)
}

// NewChunkEncoder starts the copy of an item that is chunkable or has opt.Type. Next must follow before the latch is
// released.
func NewChunkEncoder(it store.Item, opt ChunkOptions) *ChunkEncoder {
	return &ChunkEncoder{opt: opt, cursor: store.OpenCursor(it, opt.CursorOptions)}
}

// Continues reports whether the copy can go on, and the item has its value, under whichever key.
func (ce *ChunkEncoder) Continues(it store.Item) bool { return ce.cursor.Copies(it) }

// Abort ends an incomplete copy, and reports whether its changes had exceeded CursorOptions.MaxBytes.
func (ce *ChunkEncoder) Abort() (overflowed bool) {
	ce.cursor.Close()
	ce.emit("DEL")
	return ce.cursor.Overflowed()
}

// Patch emits the oldest change to the part that has been sent. It returns false if there is none.
func (ce *ChunkEncoder) Patch() bool {
	e, ok := ce.cursor.Pop()
	if !ok {
		return false
	}
	ce.items = e.AppendItems(ce.items[:0])
	switch o := ce.cursor.Object(); {
	case e.Kind == store.EditCommand:
		for args := range slices.Chunk(ce.items, int(e.Count)) {
			ce.emit(e.Name, args...)
		}
	case o.Type() == store.TypeStream:
		ce.editStream(o.(*store.Stream), &e.EditOp) //nolint:forcetypeassert // as its type says
	case o.Type() == store.TypeList:
		ce.editList(&e.EditOp)
	default:
		ce.editMembers(o.Type(), &e.EditOp)
	}
	clear(ce.items)
	return true
}

// Next emits a chunk of about the given size, after any remaining patches. If the chunk was the last, Next replaces
// the item's key with the copy, and returns true.
func (ce *ChunkEncoder) Next(it store.Item, bytes int) (done bool) {
	if it.Type() == store.TypeStream && !ce.created {
		ce.createStream(asStream(it))
	}
	for ce.Patch() {
	}
	if !ce.advance(it, bytes) {
		ce.emit("PEXPIREAT", stagingExpiry) // again, since a patch may have emptied the key
		return false
	}
	if it.Type() == store.TypeStream {
		ce.finishStream(asStream(it))
	}
	if at := it.ExpireAt(); at == 0 {
		ce.emit("PERSIST")
	} else {
		ce.emit("PEXPIREAT", decimalArg(at))
	}
	ce.opt.Emit([][]byte{delName, it.Key()}) // unlike RENAME, this voids the effects that have failed on the key
	ce.emit("RENAME", it.Key())
	ce.cursor.Close()
	return true
}

// advance emits the next chunk, and reports whether it was the last.
func (ce *ChunkEncoder) advance(it store.Item, bytes int) (done bool) {
	if ce.opt.Type != nil {
		name, args, next := ce.opt.Type.Chunk(it.Value(), ce.position, bytes)
		ce.emit(name, args...)
		ce.position = next
		return next == 0
	}
	done = ce.cursor.Advance(bytes)
	for ce.Patch() {
	}
	return done
}

// stagingExpiry is long past. Replicas and loaders expire nothing, but an incomplete replica that is promoted by force
// hides the staging key, and deletes it.
var stagingExpiry = []byte("1")

func decimalArg(n int64) []byte { return strconv.AppendInt(nil, n, 10) }

// emit emits a command on the staging key.
func (ce *ChunkEncoder) emit(name string, args ...[]byte) {
	ce.args = append(append(ce.args[:0], []byte(name), ce.opt.Staging), args...)
	ce.opt.Emit(ce.args)
	clear(ce.args)
}

// restore emits a RESTORE of a serialized value, which may be in ce.payload.
func (ce *ChunkEncoder) restore(value []byte, options ...[]byte) {
	ce.payload, ce.created = rdb.AppendFooter(value, 0), true
	ce.emit("RESTORE", append([][]byte{stagingExpiry, ce.payload, absttlName}, options...)...)
	if cap(ce.payload) > maxKeptPayload {
		ce.payload = nil
	}
}

// add adds ce.items to the copy. The first items create it, with the large encoding.
func (ce *ChunkEncoder) add(name string, code rdb.Type) {
	if !ce.created {
		ce.restore(appendItems(ce.payload[:0], code, ce.items), replaceName, largeName)
		return
	}
	if code == rdb.TypeZset2 {
		ce.payload = ce.payload[:0]
		for i := 0; i < len(ce.items); i += 2 {
			from := len(ce.payload)
			ce.payload = strconv.AppendFloat(ce.payload, itemScore(ce.items[i]), 'g', -1, 64)
			ce.items[i] = ce.payload[from:]
		}
	}
	ce.emit(name, ce.items...)
}

func itemScore(item []byte) float64 { return math.Float64frombits(binary.LittleEndian.Uint64(item)) }

// appendItems serializes the items of a store.EditAdd as a collection.
func appendItems(dst []byte, code rdb.Type, items [][]byte) []byte {
	n := len(items)
	if code == rdb.TypeHash || code == rdb.TypeZset2 {
		n /= 2
	}
	dst = rdb.AppendLength(rdb.AppendType(dst, code), uint64(n))
	for i, item := range items {
		if code != rdb.TypeZset2 {
			dst = rdb.AppendString(dst, item)
		} else if i%2 == 1 {
			dst = rdb.AppendFloat64(rdb.AppendString(dst, item), itemScore(items[i-1]))
		}
	}
	return dst
}

func (ce *ChunkEncoder) editList(e *store.EditOp) {
	switch e.Kind {
	case store.EditPushHead:
		ce.emit("LPUSH", ce.items...)
	case store.EditKeepRange:
		ce.emit("LTRIM", decimalArg(e.Index), decimalArg(e.Count))
	case store.EditSet:
		ce.emit("LSET", decimalArg(e.Index), ce.items[0])
	case store.EditInsertBefore:
		ce.emit("LINSERT", []byte("BEFORE"), ce.items[0], ce.items[1])
	case store.EditInsertAfter:
		ce.emit("LINSERT", []byte("AFTER"), ce.items[0], ce.items[1])
	case store.EditRemoveEqual:
		ce.emit("LREM", decimalArg(e.Count), []byte(e.Name))
	default:
		ce.add("RPUSH", rdb.TypeList)
	}
}

// memberCommands has the effects that edit a set, sorted set or hash.
var memberCommands = map[store.Type]struct {
	add, remove string
	code        rdb.Type
}{
	store.TypeSet:  {"SADD", "SREM", rdb.TypeSet},
	store.TypeZset: {"ZADD", "ZREM", rdb.TypeZset2},
	store.TypeHash: {"HSET", "HDEL", rdb.TypeHash},
}

func (ce *ChunkEncoder) editMembers(typ store.Type, e *store.EditOp) {
	switch commands := memberCommands[typ]; e.Kind {
	case store.EditRemove:
		ce.emit(commands.remove, ce.items...)
	case store.EditRemoveRanks:
		ce.emit("ZREMRANGEBYRANK", decimalArg(e.Index), decimalArg(e.Index+e.Count-1))
	default:
		ce.add(commands.add, commands.code)
	}
	if e.Time != 0 {
		args := [][]byte{decimalArg(e.Time), fieldsName, decimalArg(int64(len(ce.items) / 2))}
		for i := 0; i < len(ce.items); i += 2 {
			args = append(args, ce.items[i])
		}
		ce.emit("HPEXPIREAT", args...)
	}
}
