package driver

import (
	"cmp"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// failInDoubt reports an unknown outcome for transactions that have been preparing for too long during an outage. They
// cannot be rolled back, and their slots may take until an operator steps in to decide them. They keep their locks, but
// do not restart after an abort.
func (d *Driver) failInDoubt(now time.Duration) {
	timeout, healthy := request.InFlightTimeout(d.opt.Hold(), d.opt.NodeTimeout), sync.OnceValue(d.opt.Healthy)
	timedOut := func(id writeid.ID, preparingAt *time.Duration) bool {
		if !d.txn.Preparing(id) {
			*preparingAt = 0
			return false
		}
		*preparingAt = cmp.Or(*preparingAt, now)
		return now-*preparingAt > timeout && !healthy()
	}
	unknown := request.ErrorReply(request.ErrLostWrite)
	for _, b := range d.requests {
		if timedOut(b.id, &b.preparingAt) {
			d.txn.Cancel(b.id)
			d.complete(b.id, unknown, true)
		}
	}
	for _, g := range d.groups.running {
		if timedOut(g.id, &g.preparingAt) {
			d.txn.Cancel(g.id)
			for _, m := range g.members {
				d.complete(m.id, unknown, m.r.ID.Origin != 0) // a read can be retried
			}
			d.groups.end(g, nil)
		}
	}
}
