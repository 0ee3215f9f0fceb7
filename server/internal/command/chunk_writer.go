package command

import (
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// ChunkWriter emits the effects of a [Collection] on its incomplete copy: see [ChunkEncoder]. Every release must be
// able to apply them.
type ChunkWriter struct {
	Items  [][]byte // the elements of the current edit
	Buffer []byte   // scratch, in which a serialized value may be built

	opt     ChunkOptions
	cursor  *store.Cursor
	created bool // the staging key has got its first effect
	args    [][]byte
}

var extendName = []byte("EXTEND")

// Emit emits a command on the copy, whose key becomes the first argument.
func (w *ChunkWriter) Emit(name string, args ...[]byte) {
	w.args = append(append(w.args[:0], []byte(name), w.opt.Staging), args...)
	w.opt.Emit(w.args)
	clear(w.args)
}

// EmitSubcommand is Emit for a command whose key follows a subcommand.
func (w *ChunkWriter) EmitSubcommand(name, subcommand string, args ...[]byte) {
	w.opt.Emit(append([][]byte{[]byte(name), []byte(subcommand), w.opt.Staging}, args...))
}

// Created reports whether the copy exists.
func (w *ChunkWriter) Created() bool { return w.created }

// Create creates the copy from a serialized value.
func (w *ChunkWriter) Create(value []byte) { w.restore(value, replaceName) }

// CreateLarge is Create with the collection's large encoding.
func (w *ChunkWriter) CreateLarge(value []byte) { w.restore(value, replaceName, largeName) }

// Extend appends a serialized value to the copy. It must decode to an [Extender].
func (w *ChunkWriter) Extend(value []byte) { w.restore(value, extendName) }

func (w *ChunkWriter) restore(value []byte, options ...[]byte) {
	w.Buffer, w.created = rdb.AppendFooter(value, 0), true
	w.Emit("RESTORE", append([][]byte{stagingExpiry, w.Buffer, absttlName}, options...)...)
	if cap(w.Buffer) > maxKeptPayload {
		w.Buffer = nil
	}
}

// Add adds Items, which are n elements, with the command name. The first items instead create the copy, as an RDB value
// of the type code that consists of n and the items.
func (w *ChunkWriter) Add(name string, code rdb.Type, n int) {
	if w.created {
		w.Emit(name, w.Items...)
		return
	}
	value := rdb.AppendLength(rdb.AppendType(w.Buffer[:0], code), uint64(n))
	for _, item := range w.Items {
		value = rdb.AppendString(value, item)
	}
	w.CreateLarge(value)
}

// SkipPending reports whether that many pending entries of a stream fit into its first chunk. If so, the caller must
// put them there, because no later chunk has them.
func (w *ChunkWriter) SkipPending(pending int) bool {
	fits := pending <= w.opt.MaxPending
	if fits {
		w.cursor.SkipPending()
	}
	return fits
}
