package session

import (
	"cmp"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
)

// Held output.
//
// Replication barriers open in any order, but a connection is written only up to its oldest hold. The replies of one
// event loop batch share a hold, even if they wait for different replicas, so that they also share a packet.

// hold keeps a connection's output from being written, from an offset on.
type hold struct {
	from    int64
	holders int32  // barriers, or the wait for a lease
	batch   uint32 // the event loop batch that began it
}

// fewHolds is the capacity up to which a list of holds is shifted in place, which keeps its memory.
const fewHolds = 16

func (o *output) held() bool { return len(o.holds) > 0 }

// endHeld is end for a reply for which Executor.NeedsAcks has returned true.
func (o *output) endHeld(b []byte, start int) {
	switch exec := o.s.mgr.exec; {
	case o.s.replyMode != command.ReplyOn:
		exec.HoldNothing()
	case o.empty():
		from := o.s.c.Produced() // c.Out ends where the reply begins
		if n := len(o.holds); n > 0 && o.holds[n-1].batch == exec.Batch() {
			from = o.holds[n-1].from
		}
		if exec.HoldOutput(o, from) {
			o.addHold(from)
		}
	case exec.HoldPending(o, o.tail-1):
		p := o.at(o.tail - 1)
		p.done, p.batch = false, exec.Batch()
		p.barriers++
	}
	o.end(b, start)
}

// addHold holds the output until a call of endHold. from must not be below the offset of an existing hold.
func (o *output) addHold(from int64) {
	if n := len(o.holds); n > 0 && o.holds[n-1].from == from {
		o.holds[n-1].holders++
		return
	}
	o.holds = append(o.holds, hold{from, 1, o.s.mgr.exec.Batch()})
	o.s.c.Hold(from)
}

// endHold undoes one addHold, and releases the output up to the oldest remaining hold.
func (o *output) endHold(from int64) {
	c := o.s.c
	if c.Closed() {
		return
	}
	i, _ := slices.BinarySearchFunc(o.holds, from, func(h hold, from int64) int { return cmp.Compare(h.from, from) })
	o.holds[i].holders--
	ended := 0
	for ended < len(o.holds) && o.holds[ended].holders == 0 {
		ended++
	}
	switch {
	case ended == 0:
		return
	case cap(o.holds) <= fewHolds:
		o.holds = slices.Delete(o.holds, 0, ended)
	case len(o.holds)-ended <= fewHolds:
		o.holds = append([]hold(nil), o.holds[ended:]...) // frees the long list
	default:
		o.holds = o.holds[ended:]
	}
	if !o.held() {
		c.Release(c.Produced())
		return
	}
	c.Release(o.holds[0].from)
	c.Hold(o.holds[0].from) // Release ends a hold that has no output yet
}

// BarrierOpened ends one hold on the output from that offset on, or closes the connection if lost is set.
func (o *output) BarrierOpened(from int64, lost error) {
	if lost != nil {
		o.s.c.Close(lost)
		return
	}
	o.endHold(from)
}

// PendingReady ends one hold on the pending reply at pos, or closes the connection if lost is set.
func (o *output) PendingReady(pos uint32, lost error) {
	if lost != nil {
		o.s.c.Close(lost)
	}
	if lost != nil || o.s.closed {
		return
	}
	p := o.at(pos)
	if p.barriers--; p.barriers > 0 {
		return
	}
	p.done = true
	o.s.backlog.schedule()
	if pos == o.head {
		o.advance(o.halfFull())
	}
}
