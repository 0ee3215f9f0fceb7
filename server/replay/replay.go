// Package replay turns the records of backup streams and journals into keys. It applies them to a scratch keyspace with
// the code that loads a node's journal.
//
// The package exists because cachectl cannot import server/internal. It is not a stable API.
package replay

import (
	"bytes"
	"errors"
	"fmt"
	"hash/maphash"
	"time"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/all"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

const (
	// walkKeys is about how many key names Dump holds at a time.
	walkKeys = 256
	// trailerBytes follow the value in a reply of DUMP: version, checksum and line end.
	trailerBytes = 2 + 8 + 2
	// maintainBudget is the time for freeing deleted values after each Load.
	maintainBudget = 10 * time.Millisecond
)

// Keyspace is a scratch keyspace. It is not safe for concurrent use.
type Keyspace struct {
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
	seed := maphash.MakeSeed()
	k.ks = store.New(store.Options{Hash: func(key []byte) uint64 { return maphash.Bytes(seed, key) }})
	k.rep = replicator.New(replicator.Options{})
	k.rep.Attach(replicator.Host{Keyspace: k.ks, Table: k.table})
	k.loaders, k.wanted = nil, slots.Set{}
	for i := range streams {
		k.loaders = append(k.loaders, k.rep.NewLoader(1, streams[i].Has))
		k.wanted.AddAll(&streams[i])
	}
}

// Close frees the keys.
func (k *Keyspace) Close() {
	if k.ks != nil {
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
	d := dumper{ctx: command.NewCtx(command.Env{KS: k.ks, SlotOf: ring.SlotOf, Table: k.table}), row: k.table.LookupName("dump"), now: now}
	var keys []Key
	for db := range store.Databases {
		for slot := range k.wanted.All() {
			for cursor, done := uint64(0), false; !done; {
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

// dumper runs DUMP.
type dumper struct {
	ctx  command.Ctx
	row  *command.Row
	now  int64
	args [2][]byte
}

func (d *dumper) dump(slot uint16, keys []Key, emit func(Key) error) error {
	d.args[0] = []byte(d.row.Name)
	for _, key := range keys {
		typ, exists := d.expireFields(slot, key)
		if !exists {
			continue
		}
		d.args[1] = key.Name
		d.ctx.Load(command.Caller{DB: key.DB, Proto: 2}, nil, d.args[:], slot, d.ctx.Out.B[:0])
		d.ctx.Now = d.now
		outcome := d.ctx.Execute(d.row)
		_, body, _ := bytes.Cut(d.ctx.Out.B, []byte("\r\n"))
		if outcome != command.Done || resp.IsError(d.ctx.Out.B) || len(body) <= trailerBytes {
			return fmt.Errorf("%w %.100q: %.100q", errDump, key.Name, d.ctx.Out.B)
		}
		if key.Value = body[:len(body)-trailerBytes]; typ == store.TypeStream {
			ks := d.ctx.KS
			ks.LockSlot(slot)
			key.Redis88, key.NeedsRedis88 = streamForRedis88(ks.Lookup(ks.Ref(slot, key.DB, key.Name), d.now, 0), key.Value)
			ks.UnlockSlot(slot)
		}
		if err := emit(key); err != nil {
			return err
		}
	}
	return nil
}

var errDump = errors.New("cannot serialize the key")

// expireFields removes a hash's expired fields, which DUMP would include. It reports whether the key still exists.
func (d *dumper) expireFields(slot uint16, key Key) (typ store.Type, exists bool) {
	ks := d.ctx.KS
	ks.LockSlot(slot)
	defer ks.UnlockSlot(slot)
	ref := ks.Ref(slot, key.DB, key.Name)
	it := ks.Lookup(ref, d.now, 0)
	if !it.Exists() {
		return typ, false
	} else if it.Type() != store.TypeHash {
		return it.Type(), true
	}
	h := ks.Hash(ref, it, d.now, false)
	for before := -1; h.Exists() && h.Volatile() > 0 && h.Stored() != before; {
		before = h.Stored()
		h.ExpireFields()
	}
	return store.TypeHash, h.Exists()
}
