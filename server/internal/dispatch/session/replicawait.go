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
// The session polls the primaries of the slots that it wrote to, in parallel and with exponential backoff, and takes
// the minimum of their replica counts. The primaries keep no state, so a disconnect leaves nothing behind.
//
// A primary's first reply includes the end offsets of its replication streams, which later polls send back as the
// target. Otherwise the replicas would never catch up while other clients keep writing.
//
// A primary must have a lease and the same cluster map as the polling node, which ensures that every slot is counted by
// the node that serves it. Otherwise, or without a reply, it counts as zero replicas.

// slotGroups is a coarse slot set with one bit per groupSlots slots, cheap enough to update on every write. The extra
// slots only make WAIT more conservative.
type slotGroups [ring.Slots / groupSlots / 64]uint64

const groupSlots = 64

func (g *slotGroups) add(slot uint16) {
	n := slot / groupSlots
	g[n/64] |= 1 << (n % 64)
}

// slots yields the slots of the set in ascending order.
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

// The range of the poll interval, and how long WAIT may overrun its timeout to complete its first round.
const (
	awaitFirst = time.Millisecond
	awaitMost  = 64 * time.Millisecond
	awaitGrace = 100 * time.Millisecond
)

// replicaWait is a WAIT in progress.
type await struct {
	command.ReplicaWait
	request.Wait
	s     *Session
	until time.Duration // monotonic deadline; 0 = none
	pause time.Duration // delay before the next round

	left   bool // the client stopped sending; only the first round may still satisfy it
	graced bool // until has been extended by waitGrace

	known int64 // result of the last complete round; -1 = none yet
	round *round
	ends  map[ring.NodeID][]byte // stream offsets from each primary's first reply
	over  bool
}

// pollRound is the reply sink for one poll of all primaries.
type round struct {
	a     *await
	asked []ring.NodeID // by tag
	left  int
	least int64
}

// waitForReplicas starts a WAIT. All earlier requests of the session must be answered.
func (s *Session) await(ask *command.ReplicaWait) {
	l := s.l
	a := &await{ReplicaWait: *ask, s: s, known: -1, pause: awaitFirst}
	s.barrier, s.waitTag = true, s.Owe()
	a.Wait = request.Wait{ID: request.ID{Sink: s, Tag: s.waitTag}, Caller: s.caller, HasTimeout: a.Millis > 0}
	l.req.Waits.Put(a)
	if now := clock.Mono(); a.Millis > 0 && a.Millis < int64(request.Never-now)/int64(time.Millisecond) {
		a.until = now + time.Duration(a.Millis)*time.Millisecond
		a.alarm(a.until)
	}
	a.ask()
	switch {
	case a.over:
	case s.hangup.seen():
		a.Withdraw()
	case s.rd.Buffered() < maxBehindWait:
		s.c.Resume() // keep reading, to notice a disconnect
	}
}

// setTimer schedules OnTimer for the given time, or for the deadline if that is earlier.
func (a *await) alarm(at time.Duration) {
	if a.until > 0 {
		at = min(at, a.until)
	}
	a.s.l.req.Waits.SetTimer(a, at)
}

// OnTimer handles the deadline, or starts the next round.
func (a *await) OnTimer() {
	late := a.until > 0 && clock.Mono() >= a.until
	switch {
	case late && a.left:
		a.Withdraw()
	case late && (a.known >= 0 || a.graced):
		a.end(request.TimedOut)
	case late: // the first round is still in flight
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

// end replies with the last known count, or with the error of CLIENT UNBLOCK.
func (a *await) end(why request.CancelReason) {
	if a.over {
		return
	}
	a.over, a.round = true, nil
	reply := request.Unblocked.Reply(a.Proto)
	if why != request.Unblocked {
		reply = a.AppendReply(nil, int(a.Proto), max(0, a.known))
	}
	a.s.l.req.Waits.Remove(a)
	a.s.Complete(a.ID.Tag, reply)
}

func (a *await) Cancel(why request.CancelReason) bool {
	a.end(why)
	return true
}

func (a *await) Drop() {}

// Withdraw ends the session without a reply, unless the first round finds enough replicas or none was required.
func (a *await) Withdraw() {
	if a.over {
		return
	}
	if a.known < 0 && !a.left { // the first round is still in flight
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
	a.s.l.req.Waits.Remove(a)
	a.s.Withdrawn(a.ID.Tag)
}

func (a *await) ask() {
	l := a.s.l
	r := &round{a: a, least: math.MaxInt64, left: 1}
	a.round = r
	switch {
	case a.Disk:
		r.least = 0
	case a.s.wrote.empty():
		r.least = int64(l.view.Map.MinInSync()) // without writes, every in-sync replica counts
	default:
		r.askPrimaries(l)
	}
	r.answered(r.least)
}

// knownAcked returns how many replicas are known to have the session's writes without polling, for WAIT inside MULTI.
// With --acks primary, a write's reply proves nothing about replicas.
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
		k.Send(&request.Request{Row: l.node.wait, Raw: w.B, Part: true, Sink: r, Tag: uint32(len(r.asked) - 1)}, slot)
	}
}

var awaitName = []byte("WAIT")

func (r *round) Complete(tag uint32, reply []byte) {
	n, ends, err := parseAcked(reply)
	if err != nil {
		n = 0 // the primary or its link failed
	} else {
		r.took(r.asked[tag], n, ends)
	}
	r.answered(n)
}

func (r *round) Gone() bool { return r.a.round != r || r.a.s.closed }

func (r *round) Requester(tag uint32) request.ID { return request.ID{Sink: r, Tag: tag} }

func (r *round) took(id ring.NodeID, n int64, ends []byte) {
	r.least = min(r.least, n)
	if r.a.ends == nil {
		r.a.ends = make(map[ring.NodeID][]byte)
	}
	if r.a.ends[id] == nil && len(ends) > 0 {
		r.a.ends[id] = append([]byte(nil), ends...)
	}
}

// answered counts one reply. After the last, it ends the WAIT or schedules the next round.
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
		a.Withdraw()
	case a.until > 0 && now >= a.until:
		a.end(request.TimedOut)
	case a.Disk:
	default:
		a.alarm(now + a.pause)
		a.pause = min(2*a.pause, awaitMost)
	}
}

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

// replyAcked replies to a peer's WAIT poll.
func (b *Peer) tellAcked(args [][]byte, h *bus.Header) error {
	var g slotGroups
	if len(args) != 3 || !g.decode(args[1]) || len(args[2])%executor.OffsetEntrySize != 0 || len(args[2]) > ring.MaxNodes*executor.OffsetEntrySize {
		return fmt.Errorf("%w: malformed WAIT poll", bus.ErrFrame)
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

var errAcked = errors.New("session: malformed reply to a WAIT poll")

// parseAcked parses the reply that replyAcked writes.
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
	if !ok || size < 0 || size%executor.OffsetEntrySize != 0 || int64(len(reply)) != size+2 {
		return 0, nil, errAcked
	}
	return n, reply[:size], nil
}
