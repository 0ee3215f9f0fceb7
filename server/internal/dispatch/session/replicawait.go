package session

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"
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

func (g *slotGroups) intersects(other *slotGroups) bool {
	for i := range g {
		if g[i]&other[i] != 0 {
			return true
		}
	}
	return false
}

// The range of the poll interval, and how long WAIT may overrun its timeout to complete its first round.
const (
	waitPollMin = time.Millisecond
	waitPollMax = 64 * time.Millisecond
	waitGrace   = 100 * time.Millisecond
)

// replicaWait is a WAIT or WAITAOF in progress.
type replicaWait struct {
	command.ReplicaWait
	request.Wait
	s       *Session
	until   time.Duration // monotonic deadline; 0 = none
	backoff time.Duration // delay before the next round

	withdrawn bool // the client stopped sending, so WAIT ends after the first poll
	extended  bool // until has been extended by waitGrace

	acked int64 // replica count from the last complete poll; -1 = none yet
	local bool  // WAITAOF: in that poll, all primaries had synced
	round *pollRound
	ends  map[ring.NodeID][]byte // stream offsets from each primary's first reply; for WAITAOF, its executor.SyncToken
	done  bool
}

// pollRound is the reply sink for one poll of all primaries.
type pollRound struct {
	wait      *replicaWait
	asked     []ring.NodeID // the polled primaries, indexed by request tag
	remaining int
	minAcked  int64
	local     bool // WAITAOF: all primaries so far have synced
}

// missed counts a primary that cannot be polled.
func (r *pollRound) missed() { r.minAcked, r.local = 0, false }

// waitForReplicas starts a WAIT. All earlier requests of the session must be answered.
func (s *Session) waitForReplicas(ask *command.ReplicaWait) {
	mgr := s.mgr
	a := &replicaWait{ReplicaWait: *ask, s: s, acked: -1, backoff: waitPollMin, ends: map[ring.NodeID][]byte{}}
	s.serial, s.waitTag = true, s.ReserveReply()
	a.Wait = request.Wait{ID: request.ID{Sink: s, Tag: s.waitTag}, Caller: s.caller, HasTimeout: a.Millis > 0}
	mgr.req.Waits.Put(a)
	if now := clock.Mono(); a.Millis > 0 && a.Millis < int64(request.Never-now)/int64(time.Millisecond) {
		a.until = now + time.Duration(a.Millis)*time.Millisecond
		a.setTimer(a.until)
	}
	a.poll()
	s.waitFor(a.ID.Tag)
}

// setTimer schedules OnTimer for the given time, or for the deadline if that is earlier.
func (w *replicaWait) setTimer(at time.Duration) {
	if w.until > 0 {
		at = min(at, w.until)
	}
	w.s.mgr.req.Waits.SetTimer(w, at)
}

// OnTimer handles the deadline, or starts the next round.
func (w *replicaWait) OnTimer() {
	late := w.until > 0 && clock.Mono() >= w.until
	switch {
	case late && w.withdrawn:
		w.Withdraw()
	case late && (w.acked >= 0 || w.extended):
		w.end(request.TimedOut)
	case late: // the first round is still in flight
		w.extended = true
		w.until += waitGrace
		w.setTimer(w.until)
	case w.round == nil:
		if w.until > 0 {
			w.setTimer(w.until)
		}
		w.poll()
	}
}

// end replies with the last known count, or with the error of CLIENT UNBLOCK.
func (w *replicaWait) end(why request.CancelReason) {
	if w.done {
		return
	}
	if why == request.Unblocked {
		w.reply(why.Reply(w.Proto))
	} else {
		w.reply(w.AppendReply(nil, int(w.Proto), w.local, max(0, w.acked)))
	}
}

func (w *replicaWait) reply(reply []byte) {
	w.done, w.round = true, nil
	w.s.mgr.req.Waits.Remove(w)
	w.s.Complete(w.ID.Tag, reply)
}

func (w *replicaWait) Cancel(why request.CancelReason) bool {
	w.end(why)
	return true
}

func (w *replicaWait) Drop() {}

// Withdraw ends the WAIT because the client has stopped sending. It gives the first poll of the primaries up to
// waitGrace to finish. If that finds enough replicas, or WAIT asked for none, the client gets its reply; otherwise the
// session closes without it.
func (w *replicaWait) Withdraw() {
	if w.done {
		return
	}
	if w.acked < 0 && !w.withdrawn { // the first round is still in flight
		w.withdrawn = true
		w.until = clock.Mono() + waitGrace
		w.setTimer(w.until)
		return
	}
	if w.Replicas <= 0 && !w.Local {
		w.end(request.TimedOut)
		return
	}
	w.done, w.round = true, nil
	w.s.mgr.req.Waits.Remove(w)
	w.s.Withdrawn(w.ID.Tag)
}

func (w *replicaWait) poll() {
	mgr := w.s.mgr
	r := &pollRound{wait: w, minAcked: math.MaxInt64, local: true, remaining: 1}
	w.round = r
	switch noJournals := w.Disk && !command.AppendOnly(&mgr.exec.Ctx); {
	case noJournals && w.Local: // appendonly was turned off meanwhile
		w.reply(request.ErrorReply(command.ErrAOFOff))
		return
	case noJournals:
		r.missed()
	case !w.s.wrote.empty():
		r.pollPrimaries(mgr, &w.s.wrote)
	case w.Disk: // without writes, every working journal counts
		var all slotGroups
		all.fill()
		r.pollPrimaries(mgr, &all)
	default:
		r.minAcked = int64(mgr.view.Map.MinInSync()) // without writes, every in-sync replica counts
	}
	r.answered()
}

// knownAcked returns how many replicas are known to have the session's writes without polling, for WAIT inside MULTI.
// With --acks primary, a write's reply proves nothing about replicas. Nothing is known about their disks.
func (s *Session) knownAcked(ask *command.ReplicaWait) int64 {
	if ask.Disk || s.mgr.view.Settings.AcksPrimary && !s.wrote.empty() {
		return 0
	}
	return int64(s.mgr.view.Map.MinInSync())
}

func (r *pollRound) pollPrimaries(mgr *Manager, wrote *slotGroups) {
	a, name := r.wait, "WAIT"
	if a.Disk {
		name = "WAITAOF"
	}
	asked := make([]bool, len(mgr.view.Map.Nodes))
	for slot := range wrote.slots {
		i := mgr.view.Map.Slots[slot].Primary
		if i == ring.None {
			r.missed()
			return
		}
		if asked[i] {
			continue
		}
		asked[i] = true
		id := mgr.view.Map.ID(i)
		if i == mgr.view.Self && a.Disk {
			local, n, token := executor.Synced(mgr.exec, wrote.slots, a.ends[id])
			r.recordSynced(id, local, n, token)
			continue
		}
		if i == mgr.view.Self {
			n, ends := mgr.exec.Acked(wrote.slots, a.ends[id])
			r.record(id, n, ends)
			continue
		}
		k := mgr.proxy.At(i)
		if k.Down() || k.Full(0) {
			r.missed()
			continue
		}
		r.remaining++
		r.asked = append(r.asked, id)
		args := [][]byte{[]byte(name), wrote.encode(), a.ends[id]}
		k.Send(&request.Request{Row: mgr.shared.Table.Lookup(args), Raw: resp.AppendCommand(nil, args), Part: true, Sink: r, Tag: uint32(len(r.asked) - 1)}, slot)
	}
}

func (r *pollRound) Complete(tag uint32, reply []byte) {
	if !r.recordReply(r.asked[tag], reply) {
		r.missed() // the primary or its link failed
	}
	r.answered()
}

func (r *pollRound) recordReply(id ring.NodeID, reply []byte) bool {
	if r.wait.Disk {
		local, n, token, ok := parseSynced(reply)
		if ok {
			r.recordSynced(id, local, n, token)
		}
		return ok
	}
	n, ends, ok := parseAcked(reply)
	if ok {
		r.record(id, n, ends)
	}
	return ok
}

func (r *pollRound) Gone() bool { return r.wait.round != r || r.wait.s.closed }

func (r *pollRound) Requester(tag uint32) request.ID { return request.ID{Sink: r, Tag: tag} }

func (r *pollRound) record(id ring.NodeID, n int64, ends []byte) {
	r.minAcked = min(r.minAcked, n)
	if r.wait.ends[id] == nil && len(ends) > 0 {
		r.wait.ends[id] = append([]byte(nil), ends...)
	}
}

// answered counts one reply. After the last, it ends the WAIT or schedules the next round.
func (r *pollRound) answered() {
	a := r.wait
	if r.remaining--; r.remaining > 0 || a.round != r || a.done {
		return
	}
	a.round, a.acked, a.local = nil, r.minAcked, r.local
	now := clock.Mono()
	switch {
	case a.Disk && a.s.flags&flagMayHaveLost != 0:
		a.s.flags &^= flagMayHaveLost | flagUnsynced
		a.reply(request.ErrorReply(errMayHaveLost))
	case a.acked >= a.Replicas && (a.local || !a.Local):
		if a.Disk && a.local {
			a.s.flags &^= flagUnsynced
		}
		a.end(request.TimedOut)
	case a.withdrawn:
		a.Withdraw()
	case a.until > 0 && now >= a.until:
		a.end(request.TimedOut)
	default:
		a.setTimer(now + a.backoff)
		a.backoff = min(2*a.backoff, waitPollMax)
	}
}

func (g *slotGroups) encode() (b []byte) {
	for _, w := range g {
		b = binary.LittleEndian.AppendUint64(b, w)
	}
	return b
}

func (g *slotGroups) decode(b []byte) bool {
	n, err := binary.Decode(b, binary.LittleEndian, g[:])
	return err == nil && n == len(b)
}

// replyToPoll replies to a peer's poll for WAIT or WAITAOF.
func (pr *Peer) replyToPoll(row *command.Row, args [][]byte, h *bus.Header) error {
	if row.Name == "waitaof" {
		return pr.replySynced(args, h)
	}
	return pr.replyAcked(args, h)
}

// replyAcked replies to a peer's WAIT poll.
func (pr *Peer) replyAcked(args [][]byte, h *bus.Header) error {
	var g slotGroups
	if len(args) != 3 || !g.decode(args[1]) || len(args[2])%executor.OffsetEntrySize != 0 || len(args[2]) > ring.MaxNodes*executor.OffsetEntrySize {
		return fmt.Errorf("%w: malformed WAIT poll", bus.ErrFrame)
	}
	var n int64
	var ends []byte
	if h.Epoch == pr.mgr.view.Map.Epoch {
		n, ends = pr.mgr.exec.Acked(g.slots, args[2])
	}
	w := resp.Writer{}
	w.Array(2)
	w.Int(n)
	w.Bulk(ends)
	pr.Complete(h.ID, w.B)
	return nil
}

// parseAcked parses the reply that replyAcked writes.
func parseAcked(reply []byte) (n int64, ends []byte, ok bool) {
	elements, body, _ := resp.ParseArray(reply)
	count, offsets := resp.CutReply(body)
	n, isInt := resp.ParseInt(count)
	ends, isBulk := resp.ParseBulk(offsets)
	return n, ends, elements == 2 && isInt && isBulk && n >= 0 && n <= ring.MaxReplicas && len(ends)%executor.OffsetEntrySize == 0
}
