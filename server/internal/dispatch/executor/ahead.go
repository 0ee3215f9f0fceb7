package executor

import (
	"bytes"
	"unsafe"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/prefetch"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Looking ahead.
//
// A lookup is mostly waiting for memory, several times in a row. Requests come many at a time: in a pipeline, from a peer, in a stream of
// effects. So before the first of them runs, the keys of the next ones are made out, and the processor is asked for all that their lookups
// will need (store.Keyspace.Fetch): they wait together. What is made out is a hint; the requests are parsed and routed as ever.

// ahead is a loop's room for looking ahead.
type ahead struct {
	keys [store.MaxFetch][]byte
	refs store.Lookahead
}

// prefetch has what a command needs of a slot besides its key brought into the cache.
func (l *Executor) prefetch(slot uint16) {
	l.usage.Prefetch(slot)
	l.n.Serving.Copies.Prefetch(slot)
	if !l.view.NoReplicas {
		prefetch.Line(unsafe.Pointer(&l.view.Map.Slots[slot]))
	}
}

// LookAhead looks at the requests that rd answers next, and answers at how many, at least 1: so many may be run before the next call.
func (l *Executor) LookAhead(rd *resp.Reader, db int) int {
	a := &l.ahead
	n := rd.Ahead(a.keys[:])
	if n < 2 || !l.view.Leased { // before it is a member, a node does not know what keys hash by
		return max(n, 1)
	}
	var last []byte
	for _, key := range a.keys[:n] {
		if key == nil || bytes.Equal(key, last) { // the commands of a transaction often have the same key
			continue
		}
		last = key
		if slot := ring.SlotOf(key); l.view.Elsewhere(slot) < 0 {
			l.prefetch(slot)
			a.refs.Add(l.Ctx.KS, slot, db, key)
		}
	}
	clear(a.keys[:n])
	a.refs.Fetch(l.Ctx.KS)
	return n
}

// LookAheadFrames is [Executor.LookAhead] for the requests of a peer at the start of p.
func (l *Executor) LookAheadFrames(p []byte) int {
	a, n := &l.ahead, 0
	for ; l.view.Leased && n < store.MaxFetch; n++ {
		h, ok, err := bus.ParseHeader(p)
		if !ok || err != nil || len(p)-bus.HeaderSize < int(h.Bytes) {
			break
		}
		payload := p[bus.HeaderSize:][:h.Bytes]
		p = p[bus.HeaderSize+int(h.Bytes):]
		if _, request, whole := request.CutID(&h, payload); whole && h.Flags&bus.FlagPart == 0 {
			if key, size := resp.KeyOf(request); size > 0 && key != nil {
				l.prefetch(h.Slot)
				a.refs.Add(l.Ctx.KS, h.Slot, int(h.DB), key)
			}
		}
	}
	a.refs.Fetch(l.Ctx.KS)
	return max(n, 1)
}
