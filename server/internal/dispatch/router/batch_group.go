package router

import (
	"slices"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// beginBatch submits the first attempt of a batch of several slots for group commit. It retains members.
func (rt *Router) beginBatch(r *request.Request, members []command.BatchMember) {
	works := make([]txn.Work, len(members))
	for i := range members {
		m := &members[i]
		if !slices.ContainsFunc(m.Slots, func(slot uint16) bool { return slot != m.Slots[0] }) {
			continue
		}
		rt.counters.SampleCoAccess(m.Slots) // the slots of different members need not belong together
		if rt.hasOnePrimary(m.Slots) {
			continue
		}
		var err error
		if works[i], err = rt.newWork(m.Row, m.Args, rt.stepCaller(r), m.Slots); err != nil {
			works = works[:i] // the member gets its error when it comes alone
			break
		}
	}
	if needsID(r) {
		r.ID = rt.proxy.NewID(false)
	}
	rt.txns.JoinBatch(r, members, works)
}
