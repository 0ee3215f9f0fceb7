package router

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/ledger"
)

// WaitsForCapacity reports whether a write of n bytes to slots must wait for eviction to free memory, or for a disk.
// It needs memory for its copies too, unless a worker has made them already.
func (rt *Router) WaitsForCapacity(row *command.Row, n int, slots ...uint16) bool {
	if rt.WaitsToStore(row, n, slots...) {
		return true
	}
	return n >= ledger.Unit && rt.exec.Ctx.Prepared == nil && row.WaitsForMemory(0) && rt.req.Memory.WriteMustWait(n)
}

// WaitsToStore is WaitsForCapacity for a value that streams into the keyspace, and so is not copied.
func (rt *Router) WaitsToStore(row *command.Row, n int, slots ...uint16) bool {
	limit := rt.view.Settings.MaxMemory
	if row.Has(command.Write) && rt.view.MustThrottle(slots) {
		rt.journalFullAt = rt.loop.Mono()
	} else if limit <= 0 || !row.WaitsForMemory(n) || !rt.shared.Memory.MustWait(int64(n)) {
		return false
	}
	return true
}

// bytesNeeded returns the memory that a request must wait for. local says that all its keys are on this node.
func (rt *Router) bytesNeeded(r *request.Request, local bool) int {
	if !local {
		return len(r.Raw)
	}
	return len(r.Raw) + rt.exec.Ctx.BytesToEvict(r.Row, r.Args, r.DB)
}

// dispatchStaged routes a write with a staged value. The value waits in keyspace memory for as long as the write must,
// because no memory check has allowed for a copy. It moves into r.Raw only if it cannot be stored from there.
func (rt *Router) dispatchStaged(r *request.Request) (_ request.Verdict, downSince time.Duration) {
	slot := ring.SlotOf(r.Args[r.Row.FirstKey])
	switch k, downSince := rt.LinkTo(slot); {
	case rt.HeldBefore(slot, r.Hops):
		return request.MustHold, 0
	case rt.view.Local(slot):
		if rt.mayHold(heldSize(r)) && rt.WaitsToStore(r.Row, r.Size(), slot) {
			return request.MustHold, 0
		}
		onHeap := *r // passing r to an interface would make every dispatched request escape
		v := r.Staged.RunInPlace(&onHeap)
		if *r = onHeap; v != request.NeedsTransaction {
			return v, 0
		}
	case k == nil || rt.needsNewerMap(r):
		return request.MustHold, downSince
	case waitsForLink(r, k, r.Size()):
		return request.LinkFull, 0
	}
	r.Raw, r.OwnsRaw, r.Staged = r.Staged.Assemble(r.Args), true, nil
	r.Args, _ = rt.req.Parse(r.Raw)
	return rt.dispatch(r)
}

// ownsLongRaw reports whether r may keep its bytes, and they are too many to copy.
func ownsLongRaw(r *request.Request) bool {
	const long = 1 << 20
	return r.OwnsRaw && r.Row != nil && len(r.Raw) >= long
}

// waitsForMemory reports whether raw is a write that waits for eviction, however small it is.
func (rt *Router) waitsForMemory(raw []byte) bool {
	row, _ := rt.req.Command(raw)
	return row != nil && row.WaitsForMemory(0)
}

// lacksMemory reports whether raw is a write whose size in bytes does not fit within maxmemory.
func (rt *Router) lacksMemory(raw []byte, size int) bool {
	limit := rt.view.Settings.MaxMemory
	return limit > 0 && rt.waitsForMemory(raw) && rt.shared.Memory.LacksCapacity(limit, int64(size))
}

// evictingFor reports whether a write should wait beyond --hold because eviction is still freeing memory for it.
func (rt *Router) evictingFor(raw []byte, now time.Duration) bool {
	evicting := rt.view.Settings.MaxMemory > 0 && rt.shared.Memory.FreedSince(now-rt.view.Settings.Hold)
	if !evicting || !rt.view.Leased {
		return false
	}
	return rt.waitsForMemory(raw) && rt.allServed(slices.Values(rt.req.Slots(raw)))
}

// HeldBytes returns the size of the held requests.
func (rt *Router) HeldBytes() int { return rt.heldBytes[0] + rt.heldBytes[1] - rt.stagedBytes }

// notablePart is the size in bytes from which the reply to a part is charged to the ledger.
const notablePart = 4 << 10

// maxExpectedPart is the size in bytes up to which the other parts are expected to be like the first.
const maxExpectedPart = 4 << 20

// chargePart charges a reply that waits for the other parts, and returns what to keep of it. Disconnecting the client
// would not free it, so beyond the ledger's limit a read fails instead.
func (g *gather) chargePart(reply []byte) []byte {
	rt := g.router
	waits := g.remaining > 1 && g.row.Has(command.ReadOnly)
	if !g.hasMemoryFor(len(reply)) || waits && (g.Gone() || rt.req.Memory.Exhausted(len(reply))) {
		return request.ErrorReply(request.ErrNoMemoryForReply)
	}
	if rt.charged == nil {
		rt.charged = map[*gather]struct{}{}
	}
	rt.charged[g] = struct{}{}
	g.charged += len(reply)
	rt.req.Memory.Add(ledger.Forwarding, len(reply))
	rt.req.Memory.Set(&g.expected, ledger.Expected, (g.remaining-1)*min(len(reply), maxExpectedPart))
	return reply
}

// hasMemoryFor reports whether a part of a read fits, with the joined reply. Those of a write are always kept.
func (g *gather) hasMemoryFor(size int) bool {
	return !g.row.Has(command.ReadOnly) || g.router.exec.Ctx.ReplyFits(g.charged+2*size)
}

func (g *gather) releaseParts() {
	if g.charged > 0 {
		g.router.req.Memory.Add(ledger.Forwarding, -g.charged)
		g.router.req.Memory.Set(&g.expected, ledger.Expected, 0)
		g.charged = 0
		delete(g.router.charged, g)
	}
}

// releaseAbandoned ends the charges of the commands whose clients have gone. Their last parts may never be answered.
func (rt *Router) releaseAbandoned() {
	for g := range rt.charged {
		if g.Gone() {
			g.releaseParts()
		}
	}
}
