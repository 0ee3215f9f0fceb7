package router

import (
	"hash/maphash"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

const errOldScripts = "ERR cross-node scripts are unavailable until all nodes are upgraded"

// ready reports whether the scripts that r calls are available, and r need not wait to publish.
func (rt *Router) ready(r *request.Request) bool {
	return rt.hasScripts(r) && !rt.exec.Ctx.MustWaitToPublish(r.Row, r.Args)
}

// hasScripts reports whether this node has the scripts that r calls. If not, it starts fetching them.
func (rt *Router) hasScripts(r *request.Request) bool {
	var digests [][]byte // a transaction's scripts are fetched in one lookup
	ready := rt.allScripts(r, func(row *command.Row, args [][]byte) bool {
		if row != r.Row && row.HasSHA() {
			digests = append(digests, args[1])
			return true
		}
		return row.ScriptReady(rt.exec.Ctx.Scripts, args, r.HeldAt, rt.view.LeaseLostAt)
	})
	return (digests == nil || rt.exec.Ctx.Scripts.ReadyDigests(digests, r.HeldAt)) && ready
}

// cacheScripts caches the script sources in a forwarded request, so that EVALSHA still works if the primary fails.
func (rt *Router) cacheScripts(r *request.Request) {
	rt.allScripts(r, func(row *command.Row, args [][]byte) bool {
		if row.HasSource() {
			rt.exec.Ctx.Scripts.Learn(args[1])
		}
		return true
	})
}

// allScripts reports whether a predicate holds for every script call in r. It visits all, so their fetches overlap.
func (rt *Router) allScripts(r *request.Request, is func(*command.Row, [][]byte) bool) bool {
	switch {
	case rt.exec.Ctx.Scripts == nil:
		return true
	case r.Row.RunsScript():
		return is(r.Row, r.Args)
	case r.Row.IsBatch():
		all := true
		rt.shared.Table.BatchScripts(r.Args, func(row *command.Row, args [][]byte) { all = is(row, args) && all })
		return all
	case !r.Row.IsTransaction() || !rt.shared.Table.HasScripts(r.Args):
		return true
	}
	list, ok := rt.shared.Table.Plan(nil, r.Args)
	for _, p := range list {
		if p.Row != nil && p.Row.RunsScript() && !is(p.Row, p.Args) {
			ok = false
		}
	}
	return ok
}

// runLongScript runs a script as a transaction, off the event loop.
func (rt *Router) runLongScript(r *request.Request) (_ request.Verdict, downSince time.Duration) {
	if rt.exec.Level() < feature.Scripts {
		return rt.rejectUnsupported(r, errOldScripts)
	}
	if len(r.Slots) == 0 {
		rt.slotBuf = append(rt.slotBuf[:0], rt.keylessCoordinator(r))
		r.Slots = rt.slotBuf
	}
	return rt.runTransaction(r)
}

// keylessCoordinator returns the slot that coordinates a script without keys, and keeps its deduplication record.
//
// A retry may use other keys, and its node may have other slots by then. So for a write the slot depends only on the
// write ID. A write without an ID is about to get one that maps to a local slot, if possible.
func (rt *Router) keylessCoordinator(r *request.Request) uint16 {
	switch {
	case r.ID.Origin != 0:
		return coordinatorOfID(r.ID)
	case needsID(r):
		return coordinatorOfID(rt.proxy.PreferID(func(id command.RequestID) bool { return rt.view.Local(coordinatorOfID(id)) }))
	}
	return localCoordinator(r.Raw, r.Tag, rt.view.Local)
}

// coordinatorOfID maps a write ID to a slot by Fibonacci hashing. All nodes get the same result.
func coordinatorOfID(id command.RequestID) uint16 {
	return uint16((id.Origin + id.Number) * 0x9e3779b97f4a7c15 >> 50) // the top 14 bits are the slot
}

var coordinatorSeed = maphash.MakeSeed()

// localCoordinator picks a local slot for a read-only script without keys. It varies, so that scripts do not contend.
func localCoordinator(raw []byte, tag uint32, local func(uint16) bool) uint16 {
	from := uint16((maphash.Bytes(coordinatorSeed, raw) + uint64(tag)*0x9e3779b97f4a7c15) >> 50) // top 14 bits: a slot
	for i := range uint16(ring.Slots) {
		if slot := (from + i) % ring.Slots; local(slot) {
			return slot
		}
	}
	return 0
}
