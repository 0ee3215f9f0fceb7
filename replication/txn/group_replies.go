package txn

import "slices"

// maxReplyCopies is the number of slots up to which each slot of a request records its reply. Beyond it, the request's
// first slot does, and the others only record that it ran.
const maxReplyCopies = 16

// collectReplies ends an attempt whose members have finished. It requires a rollback if the reply list is too long.
func (g *Group) collectReplies() {
	size := g.limitReplies()
	if g.rollback {
		return
	}
	g.list = make([]byte, 0, size)
	for i := range g.requests {
		r := &g.requests[i]
		prefix := g.prefix(r)
		lookedUp := g.next >= r.first && !r.evicted
		if r.ran = len(prefix) > 0 || r.empty && lookedUp; !r.ran {
			continue
		}
		if g.commits = true; r.isBatch() {
			g.recordBatch(r, prefix)
		} else if r.reply = prefix[0].reply; prefix[0].writes > 0 {
			g.record(r, prefix[0].allSlots())
		}
	}
}

// limitReplies estimates the size of the reply list, and drops the member with which it exceeds maxGroupResult.
func (g *Group) limitReplies() (size int) {
	for i := range g.members[:g.next] {
		m := &g.members[i]
		recorded := m.writes > 0 || g.requests[m.request].isBatch()
		if m.dropped || m.work == nil || !recorded {
			continue
		}
		own := 2*partOverhead + 2*(len(m.work.Slots())+len(m.used)) + len(m.reply)
		if size += own; size <= maxGroupResult {
			continue
		}
		if g.requireRollback(i); own <= maxGroupResult {
			g.postpone(i)
			break
		}
		g.evict(i)
		size -= own
	}
	return size
}

// allSlots returns the slots that the member has declared or used.
func (m *member) allSlots() []uint16 {
	if len(m.used) == 0 {
		return m.work.Slots()
	}
	list := slices.Concat(m.work.Slots(), m.used)
	slices.Sort(list)
	return slices.Compact(list)
}

func (g *Group) recordBatch(r *groupRequest, prefix []member) {
	replies, slots := make([][]byte, len(prefix)), append(make([]uint16, 0, 1+len(prefix)), r.slot)
	for i := range prefix {
		replies[i], slots = prefix[i].reply, append(slots, prefix[i].allSlots()...)
	}
	r.reply = r.join(replies)
	slices.Sort(slots)
	g.record(r, slices.Compact(slots))
}

// record adds a request to the reply list. slots includes r.slot.
func (g *Group) record(r *groupRequest, slots []uint16) {
	if len(slots) > maxReplyCopies && g.batches {
		others := slices.DeleteFunc(slices.Clone(slots), func(slot uint16) bool { return slot == r.slot })
		g.list, slots = AppendReply(g.list, r.id, others, nil), []uint16{r.slot}
	}
	g.list = AppendReply(g.list, r.id, slots, r.reply)
}
