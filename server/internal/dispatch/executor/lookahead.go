package executor

import (
	"bytes"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Lookahead decodes the next requests of a connection before the first of them runs, and prefetches their keys. A key
// lookup is several dependent cache misses, and this lets those of different requests overlap.
//
// An event loop has one Lookahead, for the connection that it is reading. Results, and Ctx.Args if it comes from
// one, alias the input. They are valid until the next call of Requests, Frames or Release.
type Lookahead struct {
	e       *Executor
	decoded [store.MaxPrefetch]Decoded
	args    [store.MaxPrefetch * resp.MaxShortArgs][]byte // backs Decoded.Args
	used    int                                           // elements of args that the last call has filled
	dirty   int                                           // elements of args that may be non-nil
	keys    store.Lookahead
}

// Decoded is a request that has been parsed ahead of its turn, but not checked or routed.
type Decoded struct {
	Args [][]byte     // nil if the caller must parse the request itself
	Row  *command.Row // nil for an unknown command, and for a client's call of a renamed one
	Size int          // of the encoded request, in bytes
	Hint command.KeyHint

	// Simple is set for a [command.Row.IsSimple] command with a valid arity. Hint describes its key.
	Simple bool

	key uint8 // index in Args of the key to prefetch, or 0
}

// Requests decodes the short requests at the start of p, which a client has sent for database db. If there is none, it
// returns one Decoded without Args.
func (a *Lookahead) Requests(p []byte, db int) []Decoded {
	n, table := 0, a.e.shared.Table
	for a.used = 0; n < len(a.decoded); n++ {
		d := &a.decoded[n]
		if !a.parse(d, p) {
			break
		}
		p = p[d.Size:]
		a.route(d, table.LookupUnrenamed(d.Args))
	}
	a.prefetch(a.decoded[:n], db)
	return a.decoded[:max(n, 1)]
}

// Frames is like Requests for the frames of another node, with one result per frame. It stops at a frame that is not a
// plain short request, or is for another database than the first.
func (a *Lookahead) Frames(p []byte) []Decoded {
	n, db, table := 0, 0, a.e.shared.Table
	a.decoded[0].reset()
	for a.used = 0; n < len(a.decoded); n++ {
		var h bus.Header
		if ok, err := h.Parse(p); !ok || err != nil || len(p)-bus.HeaderSize < int(h.Bytes) {
			break
		}
		plain := h.Type == bus.FrameRequest && h.Flags&(bus.FlagPart|bus.FlagSlots) == 0
		if !plain || n > 0 && int(h.DB&^bus.DBImporter) != db {
			break
		}
		d := &a.decoded[n]
		_, raw, whole := request.CutID(&h, p[bus.HeaderSize:][:h.Bytes])
		if !whole || !a.parse(d, raw) || d.Size != len(raw) {
			d.reset()
			break
		}
		p, db = p[bus.HeaderSize+int(h.Bytes):], int(h.DB&^bus.DBImporter)
		a.route(d, table.LookupInternal(d.Args))
	}
	a.prefetch(a.decoded[:n], db)
	return a.decoded[:max(n, 1)]
}

// Release invalidates all results, so that they do not keep the input's buffer alive. Do not defer it: the report of
// a panic needs the request's arguments.
func (a *Lookahead) Release() {
	clear(a.args[:a.dirty])
	a.dirty = 0
}

func (d *Decoded) reset() { d.Args, d.Hint, d.Simple = nil, command.KeyHint{}, false }

// parse sets d.Args and d.Size if p starts with a short request, and otherwise resets d.
func (a *Lookahead) parse(d *Decoded, p []byte) bool {
	args := (*[resp.MaxShortArgs][]byte)(a.args[a.used:])
	n, size := resp.ParseShort(p, args)
	if n == 0 {
		d.reset()
		return false
	}
	d.Args, d.Size = args[:n:n], size
	a.used += n
	a.dirty = max(a.dirty, a.used)
	return true
}

// scriptKey is the index of the first key among the arguments of EVAL and FCALL.
const scriptKey = 3

// route records the row of a parsed request, the slot of its first key, and whether to prefetch that key.
func (a *Lookahead) route(d *Decoded, row *command.Row) {
	at := 0
	if d.Row = row; row != nil {
		if at = row.FirstKey; row.RunsScript() {
			at = scriptKey
		}
	}
	if at <= 0 || at >= len(d.Args) {
		d.Hint, d.Simple, d.key = command.KeyHint{}, false, 0
		return
	}
	d.Simple = row.IsSimple() && row.ArityOK(len(d.Args))
	slot := ring.SlotOf(d.Args[at])
	d.Hint.Set(d.Args[at], slot)
	if !a.e.view.NoReplicas {
		a.e.view.PrefetchRoute(slot)
	}
	if !a.e.view.LikelyLocal(slot) {
		at = 0
	} else if !row.Has(command.ReadOnly) {
		a.e.shared.Ownership.Replicator.PrefetchRoute(slot)
	}
	d.key = uint8(at)
}

// prefetch hashes the local keys of list, and loads them and the state of their slots into the CPU cache. Hashing
// between the prefetches measured faster than a tight loop of them.
func (a *Lookahead) prefetch(list []Decoded, db int) {
	e := a.e
	if len(list) == 0 || !e.view.Leased { // a node does not know the hash seed before it has joined
		return
	}
	acked := e.allAcked()
	var last *Decoded // the commands of a transaction often have the same key
	for i := range list {
		d := &list[i]
		if d.key == 0 {
			continue
		}
		key, slot := d.Args[d.key], d.Hint.Slot
		if last != nil && slot == last.Hint.Slot && bytes.Equal(key, last.Args[last.key]) {
			d.Hint.Hash, d.Hint.Hashed = last.Hint.Hash, true
			continue
		}
		e.counters.Prefetch(slot)
		if write := !d.Row.Has(command.ReadOnly); write || !acked {
			e.shared.Ownership.Replicator.Prefetch(slot, write)
			if !e.view.NoReplicas {
				e.view.Prefetch(slot)
			}
		}
		d.Hint.Hash, d.Hint.Hashed, last = a.keys.Add(e.Ctx.KS, slot, db, key), true, d
	}
	a.keys.Prefetch(e.Ctx.KS)
}

// SlotOf returns the slot of a key of the request that is being dispatched.
func (e *Executor) SlotOf(key []byte) uint16 {
	if h := e.Ctx.Hint; h.Describes(key) {
		return h.Slot
	}
	return ring.SlotOf(key)
}
