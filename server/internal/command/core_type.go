package command

import (
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// CoreType is a data type that the store knows: strings, hashes, lists, sets, sorted sets and streams. Each has a
// package of its own, and a line in package all. Unlike those of a [ValueType], its handlers use the store directly.
//
// The engine needs a type only to serialize its values: for DUMP and RESTORE, replicas, journals and backups. Whatever
// concerns a single command, such as its capacity cost or how it blocks, is in that command's [Row].
// Any goroutine may call the methods.
type CoreType interface {
	Describe() CoreInfo
	// Rows returns new rows for the type's commands.
	Rows() []*Row
	// Encode appends the RDB type code and the value, in a format that Redis and Valkey read.
	Encode(dst []byte, it store.Item) []byte
	// EncodeExact is like Encode, but preserves the value's encoding for another ringcache node.
	EncodeExact(dst []byte, it store.Item) []byte
	// Decode validates the untrusted value after its type code, within r's size limit. It does not touch the keyspace.
	Decode(code rdb.Type, r *rdb.Reader) (Restored, error)
}

// CoreInfo identifies a [CoreType].
type CoreInfo struct {
	Tag   store.Type
	Codes []rdb.Type // the RDB types that Decode reads; no two types share one
}

// Collection is a [CoreType] whose large values a [ChunkEncoder] copies in steps. All but strings are collections.
type Collection interface {
	CoreType
	// Patch repeats an edit of the collection o on its incomplete copy. A chunk is an edit that adds elements.
	Patch(w *ChunkWriter, o store.Object, e *store.EditOp)
}

// FramedCollection is a [Collection] that has state besides its elements, as a stream does.
type FramedCollection interface {
	Collection
	BeginChunks(w *ChunkWriter, it store.Item) // creates the copy, before the first patch
	EndChunks(w *ChunkWriter, it store.Item)   // completes the copy, after the last patch
}

// IncrementalCollection is a [Collection] whose large values DUMP and COPY serialize in batches.
type IncrementalCollection interface {
	Collection
	// Len returns the number of elements of a value that has its large encoding.
	Len(it store.Item) int
	// EncodeStep appends about n more elements, and advances p. All steps together append what Encode would.
	EncodeStep(dst []byte, it store.Item, p *DumpPosition, n int) (_ []byte, done bool)
}

// DumpPosition is the progress of [IncrementalCollection.EncodeStep].
type DumpPosition struct {
	Begun   bool   // an earlier step has written the header
	Cursor  uint64 // the scan position in a hash or set
	Written int    // the number of elements written of a list or sorted set
}

// Restored is a decoded and validated value that is not in the keyspace yet.
type Restored interface {
	// Create stores the value in a missing key, with the expiry at (Unix milliseconds, 0 for none). large forces a
	// collection's large encoding. Create emits no effect.
	Create(c *Ctx, r store.Ref, it store.Item, at int64, large bool) store.Item
	// BlockBytes returns an upper bound on the shard memory that Create allocates.
	BlockBytes() int
}

// Buildable is a [Restored] collection that a worker can build, so that the event loop only has to store it.
type Buildable interface {
	Restored
	// Build calls [BuildValue]. It returns nil if the collection is small, or if the shard is full.
	Build(c *Ctx, slot uint16) *BuiltValue
}

// Extender is a [Restored] value that can be the argument of [ChunkWriter.Extend].
type Extender interface {
	Restored
	// Extend appends the value to the key's item, which may be missing or of any type, and replies.
	Extend(c *Ctx, r store.Ref, it store.Item)
}

// coreTypes holds a table's core types.
type coreTypes struct {
	byTag  [store.FirstOpaque]CoreType
	byCode map[rdb.Type]CoreType
}

// registerCoreTypes indexes the types, and returns their rows.
func registerCoreTypes(list []CoreType) (types coreTypes, rows []*Row) {
	types.byCode = map[rdb.Type]CoreType{}
	for _, ct := range list {
		info := ct.Describe()
		types.byTag[info.Tag] = ct
		for _, code := range info.Codes {
			types.byCode[code] = ct
		}
		rows = append(rows, ct.Rows()...)
	}
	return types, rows
}

// coreType returns the type of an existing item that is not opaque.
func (t *Table) coreType(it store.Item) CoreType { return t.core.byTag[it.Type()] }
