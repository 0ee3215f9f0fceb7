// Package replay turns the records of backup streams and journals into keys. It applies them to a scratch keyspace with
// the code that loads a node's journal. [Commands] does the same for Redis's append-only files. The package also
// tells the tools which types of modules are built in.
//
// The package exists because cachectl cannot import server/internal. It is not a stable API.
package replay

import (
	"bytes"
	"fmt"
	"hash/maphash"
	"time"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/spill"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/all"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

const (
	// walkKeys is about how many key names Dump holds at a time.
	walkKeys = 256
	// trimEvery is the number of random accesses between two checks of the resident memory. Each may map 64 KB.
	trimEvery = 128
	// smallKeyBytes is the average size up to which keys stay in memory. In the file, each access to a key costs page
	// faults, which take several times longer than all other work on a small one.
	smallKeyBytes = 1 << 10
	// maintainBudget is the time for freeing deleted values after each Load.
	maintainBudget = 10 * time.Millisecond
)

// Keyspace is a scratch keyspace. It is not safe for concurrent use.
type Keyspace struct {
	// SpoolDir has the temporary files that hold large values. "" is the system's directory.
	SpoolDir string
	// MaxMemory, unless 0, is the bytes of keys above which further ones go to such a file, however small they are.
	MaxMemory int64

	spill   spill.File
	table   *command.Table
	ks      *store.Keyspace
	rep     *replicator.Replicator
	loaders []*replicator.Loader
	wanted  slots.Set
}

// New returns a keyspace without streams. Close must be called.
func New() *Keyspace { return &Keyspace{table: all.NewTable(nil)} }

// Reset empties the keyspace, and prepares it for some streams. Each supplies its own set of slots.
func (k *Keyspace) Reset(streams []slots.Set) {
	k.Close()
	seed, calls := maphash.MakeSeed(), 0
	hash := func(key []byte) uint64 { // the store calls it for each key, field or member that it accesses
		if calls++; calls%trimEvery == 0 {
			k.spill.Trim()
		}
		return maphash.Bytes(seed, key)
	}
	k.spill.Dir = k.SpoolDir
	k.ks = store.New(store.Options{Hash: hash, Spill: k.spillLargeValues})
	k.rep = replicator.New(replicator.Options{})
	k.rep.Attach(replicator.Host{Keyspace: k.ks, Table: k.table})
	k.loaders, k.wanted = nil, slots.Set{}
	for i := range streams {
		k.loaders = append(k.loaders, k.rep.NewLoader(1, streams[i].Has))
		k.wanted.AddAll(&streams[i])
	}
}

// spillLargeValues backs new memory with the file, unless the number of keys explains the memory in use.
func (k *Keyspace) spillLargeValues(m []byte) {
	if used := k.ks.MemoryUsed() + int64(len(m)); used > k.ks.Keys()*smallKeyBytes || k.MaxMemory > 0 && used > k.MaxMemory {
		k.spill.Back(m)
	}
}

// Close frees the keys.
func (k *Keyspace) Close() {
	if k.ks != nil {
		k.spill.Close()
		k.ks.Close()
		k.ks = nil
	}
}

// Load applies whole records of a stream, which is an index into the argument of Reset.
func (k *Keyspace) Load(stream int, records []byte) error {
	defer k.ks.MaintainSlice(maintainBudget)
	return k.loaders[stream].Load(records)
}

// Finish ends the loading. It fails unless every slot is complete, and has no transaction in doubt.
func (k *Keyspace) Finish() error {
	for _, l := range k.loaders {
		if err := l.Finish(); err != nil {
			return err
		}
	}
	for slot := range k.wanted.All() {
		if !k.rep.SlotOffer(slot).Whole {
			return fmt.Errorf("slot %d is incomplete", slot)
		} else if k.rep.Log().Unready(slot) {
			return fmt.Errorf("slot %d has a transaction in doubt", slot)
		}
	}
	return nil
}

// Key is a key with its value.
type Key struct {
	DB       int
	Name     []byte
	ExpireAt int64  // Unix milliseconds, or 0
	Value    []byte // the RDB type and the value, for the oldest Redis that can hold it
	// Redis88 must replace Value in a file that only Redis 8.8 and later read. It is nil if they are the same.
	Redis88 []byte
	// NeedsRedis88 says that the file must be such a one: no encoding of the value suits all servers, and they crash on
	// the wrong one instead of refusing it.
	NeedsRedis88 bool
}

// Dump passes all keys to emit, ordered by database, without the keys and hash fields that have expired at now (Unix
// milliseconds). emit must not retain the slices. Dump must follow Finish.
func (k *Keyspace) Dump(now int64, emit func(Key) error) error {
	d := dumper{ks: k.ks, table: k.table, spill: &k.spill, now: now}
	for i := range d.buffers {
		d.buffers[i].Dir = k.SpoolDir
	}
	defer d.reset()
	var keys []Key
	for db := range store.Databases {
		for slot := range k.wanted.All() {
			for cursor, done := uint64(0), k.ks.SlotLen(slot, db) == 0; !done; {
				keys = keys[:0]
				k.ks.LockSlot(slot)
				cursor, done = k.ks.Walk(slot, db, cursor, walkKeys, now, func(it store.Item) {
					keys = append(keys, Key{DB: db, Name: bytes.Clone(it.Key()), ExpireAt: it.ExpireAt()})
				})
				k.ks.UnlockSlot(slot)
				if err := d.dump(slot, keys, emit); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// dumper serializes keys.
type dumper struct {
	spill   *spill.File
	ks      *store.Keyspace
	table   *command.Table
	now     int64
	buffers [3]spill.Buffer // for the encodings of one value
	used    int
}

func (d *dumper) reset() {
	for ; d.used > 0; d.used-- {
		d.buffers[d.used-1].Reset()
	}
}

// buffer returns an empty slice whose capacity usually suffices for an encoding of the item. It is valid until reset.
func (d *dumper) buffer(it store.Item) ([]byte, error) {
	const headerBytes = 64
	b := &d.buffers[d.used]
	d.used++
	err := b.Grow(it.Size() + it.Size()/8 + headerBytes)
	return b.B, err
}

func (d *dumper) dump(slot uint16, keys []Key, emit func(Key) error) error {
	for _, key := range keys {
		err := d.serialize(slot, &key)
		if err == nil && key.Value != nil {
			err = emit(key)
		}
		if d.reset(); err != nil {
			return err
		}
	}
	return nil
}

// serialize sets the key's value, unless all of it has expired.
func (d *dumper) serialize(slot uint16, key *Key) error {
	d.ks.LockSlot(slot)
	defer d.ks.UnlockSlot(slot)
	it := d.unexpired(d.ks.Ref(slot, key.DB, key.Name))
	if !it.Exists() {
		return nil
	}
	dst, err := d.buffer(it)
	if err != nil {
		return err
	}
	if key.Value = d.table.AppendDump(dst, it, trimEvery, d.spill.Trim); it.Type() == store.TypeStream {
		return d.streamForRedis88(it, key)
	}
	return nil
}

// unexpired looks a key up. It first removes a hash's expired fields, which its encoding would include.
func (d *dumper) unexpired(ref store.Ref) store.Item {
	it := d.ks.Lookup(ref, d.now, 0)
	if !it.Exists() || it.Type() != store.TypeHash {
		return it
	}
	h := d.ks.Hash(ref, it, d.now, false)
	for before := -1; h.Exists() && h.Volatile() > 0 && h.Stored() != before; {
		before = h.Stored()
		h.ExpireFields()
	}
	return d.ks.Lookup(ref, d.now, 0)
}
