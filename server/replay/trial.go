package replay

import (
	"bytes"
	"context"
	"errors"
	"hash/maphash"
	"strconv"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/all"
	"github.com/ringcache/ringcache/server/internal/scripting/engine"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

const (
	// The slots of a Trial: one for the key on trial, and one whose index is measured.
	valueSlot, indexSlot = 0, 1
	// maxIndexKeys is the largest index that is measured. Larger ones grow in proportion.
	maxIndexKeys = 1 << 16
	// maintainBytes is how much memory of deleted values may wait to be freed.
	maintainBytes = 1 << 20
	// libraryTimeout ends a library whose body never returns.
	libraryTimeout = time.Minute
)

// Trial loads one key at a time as a node with default settings would, to learn whether it is valid and how much memory
// it takes. It is not safe for concurrent use.
type Trial struct {
	ctx     command.Ctx
	restore *command.Row
	args    [4][]byte
	deleted int64   // bytes since the last maintenance
	slack   []int64 // by number of keys
}

// NewTrial returns a Trial, which must be closed.
func NewTrial() *Trial {
	seed, table := maphash.MakeSeed(), all.NewTable(nil)
	ks := store.New(store.Options{Hash: func(key []byte) uint64 { return maphash.Bytes(seed, key) }})
	env := command.Env{KS: ks, Table: table, SlotOf: func([]byte) uint16 { return valueSlot }}
	return &Trial{ctx: command.NewCtx(env), restore: table.LookupName("restore"), args: [4][]byte{[]byte("restore")}, slack: []int64{0}}
}

// CompressValues makes the trial behave like a node with value-compression.
func (t *Trial) CompressValues() { t.ctx.KS.SetCompression(store.CompressAll) }

// Close frees the memory.
func (t *Trial) Close() { t.ctx.KS.Close() }

// Restore returns what MEMORY USAGE would reply after a RESTORE of payload, or the error of RESTORE.
func (t *Trial) Restore(key, payload []byte, hasTTL bool) (size int64, err error) {
	ttl := "0"
	if hasTTL {
		ttl = "3600000"
	}
	t.args[1], t.args[2], t.args[3] = key, append(t.args[2][:0], ttl...), payload
	t.ctx.Load(command.Caller{Proto: 2}, nil, t.args[:], valueSlot, t.ctx.Out.B[:0])
	t.ctx.Now = time.Now().UnixMilli()
	if t.ctx.Execute(t.restore); resp.IsError(t.ctx.Out.B) {
		return 0, errors.New(string(bytes.TrimSpace(t.ctx.Out.B[1:])))
	}
	ks := t.ctx.KS
	ks.LockSlot(valueSlot)
	ref := ks.Ref(valueSlot, 0, key)
	if it := ks.Lookup(ref, t.ctx.Now, store.Expired); it.Exists() {
		size = int64(it.Size())
		ks.Delete(ref, it)
	}
	ks.UnlockSlot(valueSlot)
	if t.deleted += size; t.deleted > maintainBytes {
		for more := true; more; t.deleted = 0 {
			more = ks.MaintainSlice(maintainBudget)
		}
	}
	return size, nil
}

// IndexSlack returns the bytes by which the keys of one slot and database exceed the sum of their MEMORY USAGE.
func (t *Trial) IndexSlack(keys int64) int64 {
	if keys > maxIndexKeys {
		return t.IndexSlack(maxIndexKeys) * keys / maxIndexKeys
	}
	ks := t.ctx.KS
	ks.LockSlot(indexSlot)
	defer ks.UnlockSlot(indexSlot)
	for n := int64(len(t.slack)); n <= keys; n++ {
		ref, before := ks.Ref(indexSlot, 0, strconv.AppendInt(nil, n, 10)), ks.SlotBytes(indexSlot)
		size := ks.Set(ref, ks.Lookup(ref, 0, 0), nil, 0, 0).Size()
		t.slack = append(t.slack, t.slack[n-1]+ks.SlotBytes(indexSlot)-before-int64(size))
	}
	return t.slack[keys]
}

// CheckLibrary returns the error of FUNCTION LOAD on a node without functions.
func CheckLibrary(ctx context.Context, source []byte) error {
	ctx, cancel := context.WithTimeout(ctx, libraryTimeout)
	defer cancel()
	_, err := engine.New(engine.Options{States: 1}).Check(ctx, source)
	return err
}

// NeedsValkey reports whether a function library calls the API by a name that Redis lacks.
func NeedsValkey(source []byte) bool { return (&engine.Library{Source: string(source)}).UsesServer() }
