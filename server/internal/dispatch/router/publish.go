package router

import (
	"slices"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/resp"
)

// Batches of publishes.
//
// Only one node's streams keep messages in order. So the client's node locks the channels' slots, and sends all
// messages itself; see driver.Loop.LockChannels. Nothing is forwarded, so nothing is ever retried.
//
// An event loop has one such lock at a time. The batches that arrive meanwhile share the next one, instead of
// competing for their slots.

const (
	// maxWaitingPublishBatches limits an event loop's queue. Further batches are declined.
	maxWaitingPublishBatches = 1024
	// maxSharedPublishes limits the publishes under one lock, and so its slots and their time on the event loop.
	maxSharedPublishes = command.MaxBatchSlots
	// After maxSharedDeliveries messages to subscribers, no publish starts under a lock, which lasts while their
	// nodes lag. So many take tens of milliseconds.
	maxSharedDeliveries = 16 << 10
)

// publisher runs the batches of publishes of one event loop.
type publisher struct {
	waiting []*publishBatch
	locking bool // a publishGroup has not ended
}

// MayBatchPublishes reports whether all nodes support [Router.PublishBatch].
func (rt *Router) MayBatchPublishes() bool { return rt.exec.Level() >= feature.ChannelLocks }

// PublishBatch runs a prefix of a local client's publishes, whose channels are in slots. r has the client, and its sink
// gets the reply of a batch. PublishBatch retains slots, and reads members until the sink is answered or gone.
func (rt *Router) PublishBatch(r *request.Request, members [][]byte, slots []uint16) {
	p := &rt.publisher
	if len(p.waiting) == maxWaitingPublishBatches {
		declineBatch(r)
		return
	}
	p.waiting = append(p.waiting, &publishBatch{r: *r, members: members, slots: slots})
	rt.lockForPublishes()
}

// lockForPublishes requests the lock for the first waiting batches, unless the previous lock has not ended.
func (rt *Router) lockForPublishes() {
	p := &rt.publisher
	if p.locking {
		return
	}
	g := &publishGroup{rt: rt}
	var slots []uint16
	for count := 0; len(p.waiting) > 0 && count+len(p.waiting[0].members) <= maxSharedPublishes; {
		b := p.waiting[0]
		p.waiting[0], p.waiting = nil, p.waiting[1:]
		if !rt.mayPublish() || !rt.allServed(slices.Values(b.slots)) {
			declineBatch(&b.r)
			continue
		}
		g.batches, slots, count = append(g.batches, b), append(slots, b.slots...), count+len(b.members)
	}
	if len(g.batches) == 0 {
		return
	}
	slices.Sort(slots)
	if slots = rt.withLocalSlotFirst(slices.Compact(slots)); slots == nil {
		g.Ended()
		return
	}
	p.locking = true
	rt.txns.LockChannels(slots, g)
}

// mayPublish reports whether this node can send messages now, and is sure of its locks.
func (rt *Router) mayPublish() bool { return rt.view.Leased && rt.exec.Ctx.Node.Broker().Ready() }

// withLocalSlotFirst makes this node the coordinator of slots, if necessary by adding one. It returns nil if the node
// serves no slot.
func (rt *Router) withLocalSlotFirst(slots []uint16) []uint16 {
	if at := slices.IndexFunc(slots, rt.view.Local); at >= 0 {
		slots[0], slots[at] = slots[at], slots[0]
		return slots
	}
	for i := range uint16(ring.Slots) {
		if slot := (slots[0] + i) % ring.Slots; rt.view.Local(slot) {
			return slices.Insert(slots, 0, slot)
		}
	}
	return nil
}

// publishGroup is the batches that share a lock. It is a driver.ChannelLocker.
type publishGroup struct {
	rt      *Router
	batches []*publishBatch // those that have not run
	unacked int             // those that have, and are not answered

	deliveries int64
	unlock     func()
}

// Locked runs the batches.
func (g *publishGroup) Locked(unlock func()) {
	batches := g.batches
	g.batches, g.unacked, g.unlock = nil, len(batches), unlock
	for _, b := range batches {
		b.run(g)
	}
}

// Ended declines the batches unless they have run, and starts the next group.
func (g *publishGroup) Ended() {
	for _, b := range g.batches {
		declineBatch(&b.r)
	}
	g.rt.publisher.locking = false
	g.rt.lockForPublishes()
}

// publishBatch is the publishes of one client. It is the sink of their replies, whose tags are their indexes.
type publishBatch struct {
	r       request.Request
	members [][]byte
	slots   []uint16

	replies [][]byte // of the members that ran
	pending int      // missing replies, plus one while members are running
	group   *publishGroup
}

// run publishes a prefix of the members under the group's lock.
func (b *publishBatch) run(g *publishGroup) {
	rt := g.rt
	b.replies, b.pending, b.group = make([][]byte, 0, len(b.members)), 1, g
	for i, raw := range b.members {
		if b.r.Sink.Gone() || !rt.mayPublish() || g.deliveries >= maxSharedDeliveries {
			break
		}
		r := request.Request{Caller: b.r.Caller, Raw: raw, Sink: b, Tag: uint32(i)}
		r.Row, r.Args = rt.req.Command(raw)
		b.replies, b.pending = append(b.replies, nil), b.pending+1
		subscribers, ran := rt.exec.PublishLocked(&r, b.slots[i])
		if g.deliveries += subscribers; !ran {
			b.replies, b.pending = b.replies[:i], b.pending-1
			break
		}
	}
	b.release()
}

// Gone is false even if the client is gone, because the lock must last until its messages have arrived.
func (b *publishBatch) Gone() bool { return false }

func (b *publishBatch) Requester(uint32) request.ID { return b.r.Sink.Requester(b.r.Tag) }

func (b *publishBatch) Complete(tag uint32, reply []byte) {
	b.replies[tag] = slices.Clone(reply)
	b.release()
}

// release answers the batch if nothing else is pending.
func (b *publishBatch) release() {
	if b.pending--; b.pending > 0 {
		return
	}
	var w resp.Writer
	w.Array(len(b.replies))
	for _, reply := range b.replies {
		w.Raw(reply)
	}
	if b.group.unacked--; b.group.unacked == 0 {
		b.group.unlock()
	}
	b.r.Sink.Complete(b.r.Tag, w.B)
}
