package executor

import (
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/ownership"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// TestUnrelatedMapChangeSkipsWaiters checks that waiters are scanned only if one of their slots may have moved.
func TestUnrelatedMapChangeSkipsWaiters(t *testing.T) {
	const kept, ended, unused = 1, 2, 3
	m := ring.NewMap()
	for slot := range m.Slots {
		m.Slots[slot].Primary = 0
	}
	l := &Executor{view: &ownership.View{Map: m}, req: new(request.Loop)}
	l.block(new(request.Request), &command.Waiter{Row: new(command.Row), Slots: []uint16{kept}})
	l.blocked.addSlots([]uint16{ended})
	visits := func(lost uint16) bool { // a scan shows by clearing the slots of ended waiters
		m.Slots[lost].Primary = 1
		l.RedirectBlocked(false)
		return !l.blocked.slots.Has(ended)
	}
	if visits(unused) {
		t.Error("the waiters were visited for a slot that never had one")
	}
	if !visits(ended) || !l.blocked.slots.Has(kept) {
		t.Error("the slots were not rebuilt from the waiters that stay")
	}
}
