package driver

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// groupCommit is a set of requests that share a transaction. They are also in Driver.requests, so a retry shares the
// fate of the original.
type groupCommit struct {
	id          writeid.ID
	members     []*pendingRequest
	works       int           // like len(members), but a batch counts each of its own
	slots       []uint16      // distinct
	work        *txn.Group    // nil if the only member runs as a plain transaction
	since       time.Duration // start time; 0 while members are being collected
	progress    int           // the last result of txn.StateMachine.Progress
	progressAt  time.Duration // when that changed
	preparingAt time.Duration // see failInDoubt
	busy        bool          // the group has given up, because a long-running script holds one of its slots

	inline struct { // avoids allocations for a group of one
		members [1]*pendingRequest
		slots   [4]uint16
	}
}

const (
	// A group without progress for NodeTimeout/groupWaitDivisor is stalled, for example by a handoff or a script.
	groupWaitDivisor = 8
	// maxScriptsTime is how far into a round a group may start cross-node scripts, each of which can take 2 ms.
	maxScriptsTime = 10 * time.Millisecond
)

// startGroups starts the requests that have left their groups, and the groups whose slots are free.
func (d *Driver) startGroups(now time.Duration) {
	q := &d.groups
	alone := q.alone
	q.alone = nil
	for _, m := range alone {
		d.begin(m.id, m.work)
	}
	if !q.due() {
		return
	}
	for _, g := range q.form(MaxGroupSlots(d.opt.Level())) {
		g.id, g.since, g.progressAt = d.newLocalID(), now, now
		q.running[g.id.Number] = g
		d.beginGroup(g)
	}
}

func (d *Driver) beginGroup(g *groupCommit) {
	if m := g.members[0]; len(g.members) == 1 && m.mayRunAlone() { // a plain transaction can commit in one round
		m.group = g
		d.begin(m.id, m.work)
		return
	}
	if g.work = txn.NewGroup(d.primary); d.opt.Level() >= feature.Batches {
		g.work.EnableBatches()
	}
	g.work.Grow(len(g.members), g.works)
	scripts := false
	for _, m := range g.members {
		if b := m.batch; b != nil {
			g.work.AddBatch(m.id, m.slots[0], b.works, b.join)
			scripts = scripts || slices.ContainsFunc(b.works, isScripted)
		} else {
			g.work.Add(m.id, m.work)
			scripts = scripts || isScripted(m.work)
		}
	}
	if scripts {
		g.work.StopWhen(func() bool { return clock.Mono()-d.roundStart > maxScriptsTime })
	}
	d.begin(g.id, g.work)
}

func isScripted(w txn.Work) bool {
	_, ok := w.(txn.Scripted)
	return ok
}

func (d *Driver) groupByID(id writeid.ID) *groupCommit {
	if id.Origin != d.origin {
		return nil
	}
	return d.groups.running[id.Number]
}

// endGroup completes the members that ran, and requeues the others. If ok is false, the outcome may be unknown.
func (d *Driver) endGroup(g *groupCommit, ok bool) {
	var again []*pendingRequest
	for i, m := range g.members {
		switch reply, ran := g.work.ReplyOf(i); {
		case g.work.Crashed(i):
			d.complete(m.id, request.ErrorReply(m.r.Row.Refusal(d.opt.ErrPanicked)), true)
		case g.busy:
			d.dismiss(m)
		case !ok, g.work.Evicted(i) && m.batch != nil: // the retry looks for a recorded reply
			d.complete(m.id, nil, false)
		case ran:
			if m.batch != nil {
				m.batch.commit()
			}
			d.complete(m.id, reply, true)
		case g.work.Evicted(i):
			d.dismiss(m)
		default:
			again = append(again, m)
		}
	}
	d.groups.end(g, again)
}

// dismiss takes requests that have not run out of group commit.
func (d *Driver) dismiss(list ...*pendingRequest) {
	for _, m := range list {
		switch {
		case m.mayRunAlone():
			d.groups.alone = append(d.groups.alone, m)
		case m.batch != nil: // most of its members may not need the slot that it would wait for
			d.complete(m.id, command.EmptyBatchReply, true)
		default: // the router gives a retry its own transaction
			d.complete(m.id, nil, false)
		}
	}
}

// expireGroups stops stalled groups from delaying requests that may not need the slot that they wait for. Groups that
// make progress, and the requests behind them, have half of --hold.
//
// So have cross-node members with identical slots. Separately they would only lengthen the lock queue, so that the next
// group stalls too, and a busy slot would never return to group commit.
func (d *Driver) expireGroups(now time.Duration) {
	q, hold := &d.groups, d.opt.Hold()
	timeout, maxWait := min(d.opt.NodeTimeout, hold)/groupWaitDivisor, hold/2
	for _, g := range q.running {
		if progress := d.txn.Progress(g.id); progress != g.progress {
			g.progress, g.progressAt = progress, now
		}
		young := now-g.since <= hold/2
		if young && now-g.progressAt <= timeout {
			continue
		}
		maxWait = 2 * timeout
		if staysTogether := g.work == nil || young && g.uniform(); staysTogether || !d.txn.Withdraw(g.id) {
			q.unblock(g)
			continue
		}
		d.dismiss(g.members...)
		q.end(g, nil)
	}
	d.dismiss(q.takeOlder(now - maxWait)...)
}

// uniform reports whether each member is a cross-node request that uses all slots of the group.
func (g *groupCommit) uniform() bool {
	return !slices.ContainsFunc(g.members, func(m *pendingRequest) bool {
		var used slots.Set
		for _, slot := range m.slots {
			used.Add(slot)
		}
		return !m.mayRunAlone() || used.Len() < len(g.slots)
	})
}

// cancelGroups returns the waiting requests and timed-out groups to their event loops, while the node has no lease.
func (d *Driver) cancelGroups(now, hold time.Duration) {
	q, late := &d.groups, func(m *pendingRequest) bool { return now-m.since > hold }
	for _, g := range q.running {
		if g.work != nil && slices.ContainsFunc(g.members, late) {
			d.txn.Cancel(g.id)
			d.endGroup(g, false)
		}
	}
	d.dismiss(q.waiting...)
	for _, m := range q.alone {
		d.complete(m.id, nil, false)
	}
	q.alone, q.waiting, q.seen = nil, nil, 0
}
