package router

import (
	"hash/maphash"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

const errOldScripts = "ERR scripts with keys of other nodes are possible when all nodes have this version"

// ready reports whether this node may run r now, as far as scripts and messages go. If not, r must wait.
func (l *Router) ready(r *request.Request) bool {
	if l.hasScripts(r) && !l.own.Ctx.WaitsToPublish(r.Row, r.Args) {
		return true
	}
	l.since = 0
	return false
}

// hasScripts reports whether this node has the scripts that r runs. If not, they are being looked for.
func (l *Router) hasScripts(r *request.Request) bool {
	var sums [][]byte // of a transaction, which gets one search for all of them
	ready := l.allScripts(r, func(row *command.Row, args [][]byte) bool {
		if row != r.Row && row.HasSum() {
			sums = append(sums, args[1])
			return true
		}
		return row.ScriptReady(l.own.Ctx.Scripts, args, r.HeldAt, l.view.LostLease)
	})
	return (sums == nil || l.own.Ctx.Scripts.ReadySums(sums, r.HeldAt)) && ready
}

// learn has this node know the scripts whose text r takes to another node. Its client may send only their sums from now on, and does not notice if that node goes.
func (l *Router) learn(r *request.Request) {
	l.allScripts(r, func(row *command.Row, args [][]byte) bool {
		if row.HasSource() {
			l.own.Ctx.Scripts.Learn(args[1])
		}
		return true
	})
}

// allScripts reports whether something is so for each call of a script in r. It asks about all, so that their searches begin at once.
func (l *Router) allScripts(r *request.Request, is func(*command.Row, [][]byte) bool) bool {
	switch {
	case l.own.Ctx.Scripts == nil:
		return true
	case r.Row.RunsScript():
		return is(r.Row, r.Args)
	case !r.Row.IsTransaction() || !l.n.Table.HasScripts(r.Args):
		return true
	}
	list, ok := l.n.Table.Plan(nil, r.Args)
	for _, p := range list {
		if p.Row != nil && p.Row.RunsScript() && !is(p.Row, p.Args) {
			ok = false
		}
	}
	return ok
}

// runApart has a script run beside the event loops. A home can be any node that has slots, if there are no keys.
func (l *Router) runApart(r *request.Request) request.Verdict {
	if l.own.Level() < feature.Scripts {
		return l.notAmongOld(r, errOldScripts)
	}
	if len(r.Slots) == 0 {
		l.slots = append(l.slots[:0], l.keylessHome(r))
		r.Slots = l.slots
	}
	return l.together(r)
}

// keylessHome is the slot that coordinates a script without keys, and keeps its deduplication record.
//
// A retried script may use other keys than its first attempt, and its node may have other slots by then. So the home of
// a write depends on nothing but the request's id. A write without an id is about to get one with a local home.
func (l *Router) keylessHome(r *request.Request) uint16 {
	switch {
	case r.ID.Origin != 0:
		return homeOfID(r.ID)
	case needsID(r):
		return homeOfID(l.links.PreferID(func(id command.RequestID) bool { return l.view.Local(homeOfID(id)) }))
	}
	return homeWithoutKeys(r.Raw, r.Tag, l.view.Local)
}

// homeOfID is the home of a write without keys. All nodes find the same one.
func homeOfID(id command.RequestID) uint16 {
	return uint16((id.Origin + id.Number) * 0x9e3779b97f4a7c15 >> 50) //nolint:gosec // 14 bits
}

// homeSeed differs from process to process.
var homeSeed = maphash.MakeSeed()

// homeWithoutKeys chooses a local slot for a read-only script without keys. Scripts get different slots, so that they
// need not wait for each other.
func homeWithoutKeys(raw []byte, tag uint32, local func(uint16) bool) uint16 {
	from := uint16((maphash.Bytes(homeSeed, raw) + uint64(tag)*0x9e3779b97f4a7c15) >> 50) //nolint:gosec // 14 bits
	for i := range uint16(ring.Slots) {
		if slot := (from + i) % ring.Slots; local(slot) {
			return slot
		}
	}
	return 0
}
