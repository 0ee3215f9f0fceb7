package executor

import (
	"bytes"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// lookahead is scratch space for prefetching. A key lookup is several dependent cache misses, and requests arrive in
// batches. Prefetching the keys of the next requests lets their misses overlap. It is only a hint: the requests are
// still parsed and routed as usual.
type lookahead struct {
	keys  [store.MaxPrefetch][]byte
	hints [store.MaxPrefetch]command.KeyHint
	refs  store.Lookahead

	writes int64 // the count of clients' writes at the last PrefetchRequests
}

// prefetch loads the per-slot state that a command needs into the CPU cache. Callers hash a key between two calls:
// prefetches in a tight loop measured slower. acked is a recent result of allAcked.
func (e *Executor) prefetch(slot uint16, write, acked bool) {
	if e.counters.Prefetch(slot); acked && !write {
		return
	}
	e.shared.Ownership.Replicator.Prefetch(slot, write)
	if !e.view.NoReplicas {
		e.view.Prefetch(slot)
	}
}

// PrefetchRequests prefetches the keys of rd's next requests. It returns a hint for each request to run before the next
// call, and at least one.
func (e *Executor) PrefetchRequests(rd *resp.Reader, db int) []command.KeyHint {
	a := &e.lookahead
	n := rd.Ahead(a.keys[:])
	keys, hints := a.keys[:n], a.hints[:max(n, 1)]
	if n == 0 || !e.view.Leased { // a node does not know the hash seed before it has joined
		clear(hints)
		return hints
	}
	for i, key := range keys {
		hints[i].Set(key, ring.SlotOf(key))
	}
	var local [store.MaxPrefetch]bool
	for i := range hints { // in a loop of their own, these cache misses overlap too
		local[i] = e.view.RemotePrimary(hints[i].Slot) < 0
	}
	write := a.writes != e.counters.Count[stats.Writes] // the commands are not parsed yet, so expect what came before
	a.writes = e.counters.Count[stats.Writes]
	acked := e.allAcked()
	last := -1 // the commands of a transaction often have the same key
	for i, key := range keys {
		if h := &hints[i]; key != nil && local[i] && (last < 0 || h.Slot != hints[last].Slot || !bytes.Equal(key, keys[last])) {
			e.prefetch(h.Slot, write, acked)
			h.Hash, h.Hashed, last = a.refs.Add(e.Ctx.KS, h.Slot, db, key), true, i
		}
	}
	clear(keys)
	a.refs.Prefetch(e.Ctx.KS)
	return hints
}

// SlotOf returns the slot of a key of the request that is being dispatched.
func (e *Executor) SlotOf(key []byte) uint16 {
	if h := e.Ctx.Hint; h.Describes(key) {
		return h.Slot
	}
	return ring.SlotOf(key)
}

// PrefetchFrames is [Executor.PrefetchRequests] for the request frames at the start of p.
func (e *Executor) PrefetchFrames(p []byte) []command.KeyHint {
	a, n, acked := &e.lookahead, 0, e.allAcked()
	a.hints[0].Set(nil, 0)
	for ; e.view.Leased && n < store.MaxPrefetch; n++ {
		var h bus.Header
		ok, err := h.Parse(p)
		if !ok || err != nil || len(p)-bus.HeaderSize < int(h.Bytes) {
			break
		}
		payload := p[bus.HeaderSize:][:h.Bytes]
		p = p[bus.HeaderSize+int(h.Bytes):]
		hint := &a.hints[n]
		hint.Set(nil, 0)
		if _, request, whole := request.CutID(&h, payload); whole && h.Type == bus.FrameRequest && h.Flags&bus.FlagPart == 0 {
			if key, size := resp.KeyOf(request); size > 0 && key != nil {
				e.prefetch(h.Slot, h.Flags&bus.FlagWriteID != 0, acked)
				hint.Set(key, ring.SlotOf(key))
				hint.Hash, hint.Hashed = a.refs.Add(e.Ctx.KS, h.Slot, int(h.DB), key), true
			}
		}
	}
	a.refs.Prefetch(e.Ctx.KS)
	return a.hints[:max(n, 1)]
}
