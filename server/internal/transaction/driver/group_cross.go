package driver

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// Cross-node writes have their own groupQueue. Its members are also in Driver.requests, so a retry shares the fate of
// the original. A group of one runs as a plain transaction, which can commit in one round.

// beginCross starts a group of cross-node requests.
func (d *Driver) beginCross(g *groupCommit) {
	if m := g.members[0]; len(g.members) == 1 {
		m.group = g
		d.begin(m.id, m.work)
		return
	}
	g.cross = txn.NewGroup(d.Primary)
	for _, m := range g.members {
		g.cross.Add(m.id, m.work)
	}
	d.begin(g.id, g.cross)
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
		case g.cross.Failed():
			d.cross.alone = append(d.cross.alone, m)
		default:
			again = append(again, m)
		}
	}
	d.cross.end(g, again)
}

// expireCross stops slow groups from delaying requests that may not need the slot that they wait for.
//
// Members with identical slots stay together until half of --hold has passed. Apart they would only lengthen the lock
// queue, so that the next group is slow too, and a busy slot would never return to group commit.
func (d *Driver) expireCross(now time.Duration) {
	q, hold := &d.cross, d.opt.Hold()
	timeout := min(d.opt.NodeTimeout, hold) / groupWaitDivisor
	for _, g := range q.running {
		switch age := now - g.since; {
		case age <= timeout:
		case g.cross == nil, age <= hold/2 && g.uniform(): // the members stay together
			q.unblock(g)
		case d.txn.Withdraw(g.id):
			q.alone = append(q.alone, g.members...)
			q.end(g, nil)
		default:
			q.unblock(g)
		}
	}
	q.alone = append(q.alone, q.takeOlder(now-2*timeout)...)
}

// uniform reports whether each member uses all slots of the group.
func (g *groupCommit) uniform() bool {
	return !slices.ContainsFunc(g.members, func(m *pendingRequest) bool {
		return slices.ContainsFunc(g.slots, func(slot uint16) bool { return !slices.Contains(m.slots, slot) })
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
