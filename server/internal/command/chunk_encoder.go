package command

import (
	"slices"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// ChunkEncoder copies a large collection, or a value of a [ChunkedType], in chunks while it changes. A [KeyEncoder]
// would hold the latch too long, and buffer the whole value.
//
// The copy grows under a staging key, which clients' effects do not name, and is renamed at the end. The encoder turns
// the edits of a [store.Cursor] into effects on that key. It uses only effects that earlier releases apply, so journals
// and backup streams keep their format. The caller must hold the collection's latch.
type ChunkEncoder struct {
	out        ChunkWriter
	collection Collection // nil if opaque is set
	opaque     ChunkedType
	position   int64 // of the next chunk of opaque
}

// ChunkOptions configure a [ChunkEncoder].
type ChunkOptions struct {
	store.CursorOptions
	Staging []byte // an unused key of the collection's slot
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

// NewChunkEncoder starts the copy of an item that is chunkable or has a [ChunkedType]. Next must follow before the
// latch is released.
func (t *Table) NewChunkEncoder(it store.Item, opt ChunkOptions) *ChunkEncoder {
	ce := &ChunkEncoder{opaque: t.ChunkedTypeOf(it)}
	if ce.opaque == nil {
		ce.collection = t.coreType(it).(Collection)
	}
	ce.out = ChunkWriter{opt: opt, cursor: store.OpenCursor(it, opt.CursorOptions)}
	return ce
}

// Continues reports whether the copy can go on, and the item has its value, under whichever key.
func (ce *ChunkEncoder) Continues(it store.Item) bool { return ce.out.cursor.Copies(it) }

// Abort ends an incomplete copy, and reports whether its changes had exceeded CursorOptions.MaxBytes.
func (ce *ChunkEncoder) Abort() (overflowed bool) {
	ce.out.cursor.Close()
	ce.out.Emit("DEL")
	return ce.out.cursor.Overflowed()
}

// Patch emits the oldest change to the part that has been sent. It returns false if there is none.
func (ce *ChunkEncoder) Patch() bool {
	w := &ce.out
	e, ok := w.cursor.Pop()
	if !ok {
		return false
	}
	w.Items = e.AppendItems(w.Items[:0])
	if e.Kind == store.EditCommand {
		for args := range slices.Chunk(w.Items, int(e.Count)) {
			w.Emit(e.Name, args...)
		}
	} else {
		ce.collection.Patch(w, w.cursor.Object(), &e.EditOp)
	}
	clear(w.Items)
	return true
}

// Next emits a chunk of about the given size, after any remaining patches. If the chunk was the last, Next replaces
// the item's key with the copy, and returns true.
func (ce *ChunkEncoder) Next(it store.Item, bytes int) (done bool) {
	framed, isFramed := ce.collection.(FramedCollection)
	if isFramed && !ce.out.created {
		framed.BeginChunks(&ce.out, it)
	}
	for ce.Patch() {
	}
	if !ce.advance(it, bytes) {
		ce.out.Emit("PEXPIREAT", stagingExpiry) // again, since a patch may have emptied the key
		return false
	}
	if isFramed {
		framed.EndChunks(&ce.out, it)
	}
	if at := it.ExpireAt(); at == 0 {
		ce.out.Emit("PERSIST")
	} else {
		ce.out.Emit("PEXPIREAT", DecimalArg(at))
	}
	ce.out.opt.Emit([][]byte{delName, it.Key()}) // unlike RENAME, this voids the effects that have failed on the key
	ce.out.Emit("RENAME", it.Key())
	ce.out.cursor.Close()
	return true
}

// advance emits the next chunk, and reports whether it was the last.
func (ce *ChunkEncoder) advance(it store.Item, bytes int) (done bool) {
	if ce.opaque != nil {
		name, args, next := ce.opaque.Chunk(it.Value(), ce.position, bytes)
		ce.out.Emit(name, args...)
		ce.position = next
		return next == 0
	}
	done = ce.out.cursor.Advance(bytes)
	for ce.Patch() {
	}
	return done
}

// stagingExpiry is long past. Replicas and loaders expire nothing, but an incomplete replica that is promoted by force
// hides the staging key, and deletes it.
var stagingExpiry = []byte("1")
