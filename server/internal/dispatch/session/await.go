package session

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/bits"
	"strconv"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/executor"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/resp"
)

// WAIT.
//
// How many replicas have all that a session wrote is known to the primaries of the slots that it wrote to. Its node asks them, all at
// once, and answers the least number; while that is too few it asks again, after a millisecond first and ever less often then. So
// nothing is kept at the primaries, no loop stands still, and a client that goes away leaves nothing behind.
//
// A primary's first answer also says where its streams ended then: its replicas need not have more than that. Later questions bring it
// back. Else they would never be up to date where others go on writing.
//
// A primary counts only for a node that goes by the same map, and only with a lease: between the two it is certain that every slot was
// asked for, of the node that serves it. An answer that lacks this counts as no replicas, as does none at all.

// slotGroups is a set of slots, by groups of neighbours: a session has one, and notes each write there, so it is small and quick. The other
// slots of a group are asked about as well, which is right though it may be too careful.
type slotGroups [ring.Slots / groupSlots / 64]uint64

// groupSlots is how many slots are a group.
const groupSlots = 64

func (g *slotGroups) add(slot uint16) {
	n := slot / groupSlots
	g[n/64] |= 1 << (n % 64)
}

// slots visits the slots of the set, in ascending order.
func (g *slotGroups) slots(yield func(uint16) bool) {
	for i, w := range g {
		for ; w != 0; w &= w - 1 {
			first := uint16(i*64+bits.TrailingZeros64(w)) * groupSlots
			for slot := range uint16(groupSlots) {
				if !yield(first + slot) {
					return
				}
			}
		}
	}
}

func (g *slotGroups) fill() {
	for i := range g {
		g[i] = math.MaxUint64
	}
}

func (g *slotGroups) empty() bool { return *g == slotGroups{} }

// How often the primaries are asked, and how long an answer is waited for beyond the time-out where there is none yet.
const (
	awaitFirst = time.Millisecond
	awaitMost  = 64 * time.Millisecond
	awaitGrace = 100 * time.Millisecond
)

// await is a WAIT under way.
type await struct {
	command.Await
	request.Wait
	s     *Session
	until time.Duration // on clock.Mono; 0 = for ever
	pause time.Duration // until the next round

	left   bool // its client sends no more: it is answered if the first whole round finds enough
	graced bool // until is past the time-out, as nothing was known then

	known int64 // what the last whole round found, -1 = there was none yet
	round *round
	ends  map[ring.NodeID][]byte // what each primary said of its streams first
	over  bool
}

// round is one question to all primaries: the taker of their answers.
type round struct {
	a     *await
	asked []ring.NodeID // by tag
	left  int
	least int64
}

// await begins to wait for replicas; all that the session has asked before is answered.
func (s *Session) await(ask *command.Await) {
	l := s.l
	a := &await{Await: *ask, s: s, known: -1, pause: awaitFirst}
	s.barrier, s.waitTag = true, s.Owe()
	a.Wait = request.Wait{ID: request.ID{To: s, Tag: s.waitTag}, Caller: s.caller, Timed: a.Millis > 0}
	l.req.Waits.Put(a)
	if now := clock.Mono(); a.Millis > 0 && a.Millis < int64(request.Never-now)/int64(time.Millisecond) {
		a.until = now + time.Duration(a.Millis)*time.Millisecond
		a.alarm(a.until)
	}
	a.ask()
	switch {
	case a.over:
	case s.hangup.seen():
		a.Leave()
	case s.rd.Buffered() < maxBehindWait:
		s.c.Resume() // else the end of the client would not be seen
	}
}

// alarm has Due called at that time, or at the time-out if that is earlier.
func (a *await) alarm(at time.Duration) {
	if a.until > 0 {
		at = min(at, a.until)
	}
	a.s.l.req.Waits.SetAlarm(a, at)
}

// Due implements request.Pending.
func (a *await) Due() {
	late := a.until > 0 && clock.Mono() >= a.until
	switch {
	case late && a.left:
		a.Leave()
	case late && (a.known >= 0 || a.graced):
		a.end(request.TimedOut)
	case late: // the first answers are on their way
		a.graced = true
		a.until += awaitGrace
		a.alarm(a.until)
	case a.round == nil:
		if a.until > 0 {
			a.alarm(a.until)
		}
		a.ask()
	}
}

// end answers what is known.
func (a *await) end(why request.Ending) {
	if a.over {
		return
	}
	a.over, a.round = true, nil
	reply := request.Unblocked.Reply(a.Proto)
	if why != request.Unblocked {
		reply = a.AppendReply(nil, int(a.Proto), max(0, a.known))
	}
	a.s.l.req.Waits.Forget(a)
	a.s.Complete(a.ID.Tag, reply)
}

// Cancel implements request.Pending.
func (a *await) Cancel(why request.Ending) bool {
	a.end(why)
	return true
}

// Drop implements request.Pending.
func (a *await) Drop() {}

// Leave implements request.Pending: it ends the waiting of a client that sends no more, unless enough replicas have everything already. Who asks for none does not wait, and is answered.
func (a *await) Leave() {
	if a.over {
		return
	}
	if a.known < 0 && !a.left { // the first answers are on their way
		a.left = true
		a.until = clock.Mono() + awaitGrace
		a.alarm(a.until)
		return
	}
	if a.Replicas <= 0 {
		a.end(request.TimedOut)
		return
	}
	a.over, a.round = true, nil
	a.s.l.req.Waits.Forget(a)
	a.s.Withdrawn(a.ID.Tag)
}

// ask begins a round.
func (a *await) ask() {
	l := a.s.l
	r := &round{a: a, least: math.MaxInt64, left: 1}
	a.round = r
	switch {
	case a.Disk:
		r.least = 0
	case a.s.wrote.empty():
		r.least = int64(l.view.Map.MinInSync()) // whoever has nothing has all that it wrote
	default:
		r.askPrimaries(l)
	}
	r.answered(r.least)
}

// surelyAcked is how many replicas are known to have the writes of the session without asking anybody, which WAIT in a transaction can't do. With --acks primary the reply to a write
// says nothing about replicas.
func (s *Session) surelyAcked() int64 {
	if s.l.view.Settings.AcksPrimary && !s.wrote.empty() {
		return 0
	}
	return int64(s.l.view.Map.MinInSync())
}

func (r *round) askPrimaries(l *Manager) {
	a := r.a
	asked := make([]bool, len(l.view.Map.Nodes))
	for slot := range a.s.wrote.slots {
		i := l.view.Map.Slots[slot].Primary
		if i == ring.None {
			r.least = 0
			return
		}
		if asked[i] {
			continue
		}
		asked[i] = true
		id := l.view.Map.ID(i)
		if i == l.view.Self {
			n, ends := l.own.Acked(a.s.wrote.slots, a.ends[id])
			r.took(id, n, ends)
			continue
		}
		k := l.links.At(i)
		if k.Down() || k.Full(0) {
			r.least = 0
			continue
		}
		r.left++
		r.asked = append(r.asked, id)
		w := resp.Writer{}
		w.Array(3)
		w.Bulk(awaitName)
		w.Bulk(a.s.wrote.encode())
		w.Bulk(a.ends[id])
		k.Send(&request.Request{Row: l.node.wait, Raw: w.B, Part: true, To: r, Tag: uint32(len(r.asked) - 1)}, slot)
	}
}

var awaitName = []byte("WAIT")

// Complete implements request.Taker: a primary has answered.
func (r *round) Complete(tag uint32, reply []byte) {
	n, ends, err := parseAcked(reply)
	if err != nil {
		n = 0 // it failed, or its link did
	} else {
		r.took(r.asked[tag], n, ends)
	}
	r.answered(n)
}

// Gone implements request.Taker.
func (r *round) Gone() bool { return r.a.round != r || r.a.s.closed }

// By implements request.Taker.
func (r *round) By(tag uint32) request.ID { return request.ID{To: r, Tag: tag} }

// took notes what a primary says.
func (r *round) took(id ring.NodeID, n int64, ends []byte) {
	r.least = min(r.least, n)
	if r.a.ends == nil {
		r.a.ends = make(map[ring.NodeID][]byte)
	}
	if r.a.ends[id] == nil && len(ends) > 0 {
		r.a.ends[id] = append([]byte(nil), ends...)
	}
}

// answered counts one answer, and ends the round with the last.
func (r *round) answered(n int64) {
	a := r.a
	r.least = min(r.least, n)
	if r.left--; r.left > 0 || a.round != r || a.over {
		return
	}
	a.round, a.known = nil, r.least
	now := clock.Mono()
	switch {
	case a.known >= a.Replicas:
		a.end(request.TimedOut)
	case a.left:
		a.Leave()
	case a.until > 0 && now >= a.until:
		a.end(request.TimedOut)
	case a.Disk:
	default:
		a.alarm(now + a.pause)
		a.pause = min(2*a.pause, awaitMost)
	}
}

// encode is the groups as sent, of which decode is the reverse.
func (g *slotGroups) encode() (b []byte) {
	for _, w := range g {
		b = binary.LittleEndian.AppendUint64(b, w)
	}
	return b
}

func (g *slotGroups) decode(b []byte) bool {
	if len(b) != 8*len(g) {
		return false
	}
	for i := range g {
		g[i] = binary.LittleEndian.Uint64(b[8*i:])
	}
	return true
}

// tellAcked answers a node whose client waits for replicas.
func (b *Peer) tellAcked(args [][]byte, h *bus.Header) error {
	var g slotGroups
	if len(args) != 3 || !g.decode(args[1]) || len(args[2])%executor.EndBytes != 0 || len(args[2]) > ring.MaxNodes*executor.EndBytes {
		return fmt.Errorf("%w: a question about replicas that is none", bus.ErrFrame)
	}
	var n int64
	var ends []byte
	if h.Epoch == b.l.view.Map.Epoch {
		n, ends = b.l.own.Acked(g.slots, args[2])
	}
	w := resp.Writer{}
	w.Array(2)
	w.Int(n)
	w.Bulk(ends)
	b.Complete(h.ID, w.B)
	return nil
}

var errAcked = errors.New("server: an answer about replicas that is none")

// parseAcked reads the answer of tellAcked.
func parseAcked(reply []byte) (n int64, ends []byte, err error) {
	line := func(kind string) (int64, bool) {
		for i := 0; i+1 < len(reply); i++ {
			if reply[i] == '\r' && reply[i+1] == '\n' && i >= len(kind) && string(reply[:len(kind)]) == kind {
				v, err := strconv.ParseInt(string(reply[len(kind):i]), 10, 64)
				reply = reply[i+2:]
				return v, err == nil
			}
		}
		return 0, false
	}
	two, ok := line("*")
	if !ok || two != 2 {
		return 0, nil, errAcked
	}
	n, ok = line(":")
	if !ok || n < 0 || n > ring.MaxReplicas {
		return 0, nil, errAcked
	}
	size, ok := line("$")
	if !ok || size < 0 || size%executor.EndBytes != 0 || int64(len(reply)) != size+2 {
		return 0, nil, errAcked
	}
	return n, reply[:size], nil
}
