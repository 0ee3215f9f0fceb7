package driver

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// Cross-node requests have their own groupQueue. Its members are also in Driver.requests, so a retry shares the fate of
// the original. A group of one runs as a plain transaction, which can commit in one round.

// beginCross starts a group of cross-node requests.
func (d *Driver) beginCross(g *groupCommit) {
	if m := g.members[0]; len(g.members) == 1 {
		m.group = g
		d.begin(m.id, m.work)
		return
	}
	if g.cross = txn.NewGroup(d.Primary); d.opt.Level() >= feature.Batches {
		g.cross.EnableBatches()
	}
	for _, m := range g.members {
		g.cross.Add(m.id, m.work)
		d.limitScripts(g.cross, m.work)
	}
	d.begin(g.id, g.cross)
}

// maxScriptsTime is how far into a round a group may start cross-node scripts, each of which can take 2 ms.
const maxScriptsTime = 10 * time.Millisecond

// limitScripts gives a group a time budget if its member is a cross-node script.
func (d *Driver) limitScripts(g *txn.Group, member txn.Work) {
	if _, ok := member.(txn.Scripted); ok {
		g.StopWhen(func() bool { return clock.Mono()-d.roundStart > maxScriptsTime })
	}
}

// endCross completes the members that ran, and requeues the others. If ok is false, the event loops retry them all.
func (d *Driver) endCross(g *groupCommit, ok bool) {
	var again []*pendingRequest
	for i, m := range g.members {
		switch reply, ran := g.cross.ReplyOf(i); {
		case g.cross.Crashed(i):
			d.complete(m.id, request.ErrorReply(m.r.Row.Refusal(d.opt.ErrPanicked)), true)
		case ran || !ok:
			d.complete(m.id, reply, ok)
		case g.cross.Evicted(i):
			d.cross.alone = append(d.cross.alone, m)
		default:
			again = append(again, m)
		}
	}
	d.cross.end(g, again)
}

// expireCross stops stalled groups from delaying requests that may not need the slot that they wait for.
//
// Members with identical slots stay together until half of --hold has passed. Apart they would only lengthen the lock
// queue, so that the next group is slow too, and a busy slot would never return to group commit.
func (d *Driver) expireCross(now time.Duration) {
	q, hold := &d.cross, d.opt.Hold()
	timeout := min(d.opt.NodeTimeout, hold) / groupWaitDivisor
	maxWait := hold / 2
	for _, g := range q.running {
		if progress := d.txn.Progress(g.id); progress != g.progress {
			g.progress, g.progressAt = progress, now
		}
		young := now-g.since <= hold/2
		if young && now-g.progressAt <= timeout {
			continue
		}
		maxWait = 2 * timeout
		if staysTogether := g.cross == nil || young && g.uniform(); staysTogether || !d.txn.Withdraw(g.id) {
			q.unblock(g)
			continue
		}
		q.alone = append(q.alone, g.members...)
		q.end(g, nil)
	}
	q.alone = append(q.alone, q.takeOlder(now-maxWait)...)
}

// uniform reports whether each member uses all slots of the group.
func (g *groupCommit) uniform() bool {
	return !slices.ContainsFunc(g.members, func(m *pendingRequest) bool {
		var used slots.Set
		for _, slot := range m.slots {
			used.Add(slot)
		}
		return used.Len() < len(g.slots)
	})
}

// cancelCross returns the waiting requests and timed-out groups to their event loops, while the node has no lease.
func (d *Driver) cancelCross(now, hold time.Duration) {
	q := &d.cross
	for _, g := range q.running {
		if g.cross != nil && slices.ContainsFunc(g.members, func(m *pendingRequest) bool { return now-m.since > hold }) {
			d.txn.Cancel(g.id)
			d.endCross(g, false)
		}
	}
	for _, m := range slices.Concat(q.alone, q.waiting) {
		d.complete(m.id, nil, false)
	}
	q.alone, q.waiting, q.seen = nil, nil, 0
}
