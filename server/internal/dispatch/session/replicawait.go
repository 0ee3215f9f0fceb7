package session

import (
	"bytes"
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

// replicaWait is a WAIT or WAITAOF in progress, and the reply sink of its polls. Its rounds never overlap.
type replicaWait struct {
	command.ReplicaWait
	request.Wait
	s       *Session
	until   time.Duration // monotonic deadline; 0 = none
	backoff time.Duration // delay before the next round

	withdrawn bool // the client stopped sending, so WAIT ends after the first poll
	extended  bool // until has been extended by waitGrace

	last      pollResult             // of the last complete round; replicas is -1 before the first
	round     pollResult             // the minimum of the current round's replies so far
	polled    *ring.Map              // the map of the current round, whose node indexes are the tags of its polls
	remaining int                    // replies that the current round lacks; 0 between rounds
	tokens    map[ring.NodeID][]byte // stream offsets from each primary's first reply; for WAITAOF, its SyncToken
	done      bool
}

// pollResult says how far a session's writes have got. The zero value stands for a primary that cannot be polled.
type pollResult struct {
	replicas int64
	local    bool // WAITAOF: the primary has synced
}

// waitForReplicas starts a WAIT. All earlier requests of the session must be answered.
func (s *Session) waitForReplicas(ask *command.ReplicaWait) {
	mgr := s.mgr
	a := &replicaWait{ReplicaWait: *ask, s: s, last: pollResult{replicas: -1}, backoff: waitPollMin, tokens: map[ring.NodeID][]byte{}}
	s.serial, s.waitTag = true, s.ReserveReply()
	a.Wait = request.Wait{ID: request.ID{Sink: s, Tag: s.waitTag}, Caller: s.caller, HasTimeout: a.Millis > 0}
	mgr.req.Waits.Put(a)
	if a.until = request.TimeoutAt(clock.Mono(), a.Millis); a.until > 0 {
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
	case late && (w.last.replicas >= 0 || w.extended):
		w.end(request.TimedOut)
	case late: // the first round is still in flight
		w.extended = true
		w.until += waitGrace
		w.setTimer(w.until)
	case w.remaining == 0:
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
		w.reply(w.AppendReply(nil, int(w.Proto), w.last.local, max(0, w.last.replicas)))
	}
}

func (w *replicaWait) reply(reply []byte) {
	w.done = true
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
	if w.last.replicas < 0 && !w.withdrawn { // the first round is still in flight
		w.withdrawn = true
		w.until = clock.Mono() + waitGrace
		w.setTimer(w.until)
		return
	}
	if w.Replicas <= 0 && !w.Local {
		w.end(request.TimedOut)
		return
	}
	w.done = true
	w.s.mgr.req.Waits.Remove(w)
	w.s.Withdrawn(w.ID.Tag)
}

func (w *replicaWait) poll() {
	mgr := w.s.mgr
	w.round, w.polled, w.remaining = pollResult{math.MaxInt64, true}, mgr.view.Map, 1
	switch noJournals := w.Disk && !command.AppendOnly(&mgr.exec.Ctx); {
	case noJournals && w.Local: // appendonly was turned off meanwhile
		w.reply(request.ErrorReply(command.ErrAOFOff))
		return
	case noJournals:
		w.round = pollResult{}
	case !w.s.wrote.empty():
		w.pollPrimaries(&w.s.wrote)
	case w.Disk: // without writes, every working journal counts
		var all slotGroups
		all.fill()
		w.pollPrimaries(&all)
	default:
		w.round.replicas = mgr.exec.GoodReplicas() // without writes, all of them count
	}
	w.answered()
}

// knownAcked returns how many replicas are known to have the session's writes without polling, for WAIT inside MULTI.
// With --acks primary, a write's reply proves nothing about replicas. Nothing is known about their disks.
func (s *Session) knownAcked(ask *command.ReplicaWait) int64 {
	if ask.Disk || s.mgr.view.Settings.AcksPrimary && !s.wrote.empty() {
		return 0
	}
	return s.mgr.exec.GoodReplicas()
}

func (w *replicaWait) pollPrimaries(wrote *slotGroups) {
	mgr, name := w.s.mgr, "WAIT"
	if w.Disk {
		name = "WAITAOF"
	}
	asked := make([]bool, len(w.polled.Nodes))
	for slot := range wrote.slots {
		i := w.polled.Slots[slot].Primary
		if i == ring.None {
			w.round = pollResult{}
			return
		}
		if asked[i] {
			continue
		}
		asked[i] = true
		switch k, token := mgr.proxy.At(i), w.tokens[w.polled.ID(i)]; {
		case i == mgr.view.Self:
			result, next := mgr.pollHere(w.Disk, wrote, token)
			w.record(i, result, next)
		case k.Down() || k.Full(0):
			w.round = pollResult{}
		default:
			w.remaining++
			args := [][]byte{[]byte(name), wrote.encode(), token}
			k.Send(&request.Request{Row: mgr.shared.Table.Lookup(args), Raw: resp.AppendCommand(nil, args), Part: true, Sink: w, Tag: uint32(i)}, slot)
		}
	}
}

// pollHere answers a poll for the slots that have their primary on this node. disk selects WAITAOF.
func (mgr *Manager) pollHere(disk bool, wrote *slotGroups, token []byte) (r pollResult, next []byte) {
	if disk {
		r.local, r.replicas, next = mgr.exec.Synced(wrote.slots, bytes.Clone(token))
	} else {
		r.replicas, next = mgr.exec.Acked(wrote.slots, token)
	}
	return r, next
}

func (w *replicaWait) Complete(node uint32, reply []byte) {
	if result, token, ok := parsePoll(w.Disk, reply); ok {
		w.record(ring.Index(node), result, token)
	} else {
		w.round = pollResult{} // the primary or its link failed
	}
	w.answered()
}

func (w *replicaWait) Gone() bool { return w.done || w.s.closed }

func (w *replicaWait) Requester(tag uint32) request.ID { return request.ID{Sink: w, Tag: tag} }

// record adds the reply of one primary to the round.
func (w *replicaWait) record(node ring.Index, r pollResult, token []byte) {
	w.round = pollResult{min(w.round.replicas, r.replicas), w.round.local && r.local}
	if id := w.polled.ID(node); w.Disk || len(w.tokens[id]) == 0 {
		w.tokens[id] = bytes.Clone(token)
	}
}

// answered counts one reply. After the last, it ends the WAIT or schedules the next round.
func (w *replicaWait) answered() {
	if w.remaining--; w.remaining > 0 || w.done {
		return
	}
	w.last = w.round
	now := clock.Mono()
	switch {
	case w.Disk && w.s.flags&flagMayHaveLost != 0:
		w.s.flags &^= flagMayHaveLost | flagUnsynced
		w.reply(request.ErrorReply(errMayHaveLost))
	case w.last.replicas >= w.Replicas && (w.last.local || !w.Local):
		if w.Disk && w.last.local {
			w.s.flags &^= flagUnsynced
		}
		w.end(request.TimedOut)
	case w.withdrawn:
		w.Withdraw()
	case w.until > 0 && now >= w.until:
		w.end(request.TimedOut)
	default:
		w.setTimer(now + w.backoff)
		w.backoff = min(2*w.backoff, waitPollMax)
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

// validToken checks the size of the token in a poll or its reply.
func validToken(disk bool, token []byte) bool {
	if disk {
		return len(token) <= executor.MaxSyncToken
	}
	return len(token)%executor.OffsetEntrySize == 0 && len(token) <= ring.MaxNodes*executor.OffsetEntrySize
}

// replyToPoll replies to a peer's poll: with [replicas, token] for WAIT, and [local, replicas, token] for WAITAOF.
func (pr *Peer) replyToPoll(row *command.Row, args [][]byte, h *bus.Header) error {
	var g slotGroups
	disk := row.Name == "waitaof"
	if len(args) != 3 || !g.decode(args[1]) || !validToken(disk, args[2]) {
		return fmt.Errorf("%w: malformed %s poll", bus.ErrFrame, args[0])
	}
	var r pollResult
	var token []byte
	if h.Epoch == pr.mgr.view.Map.Epoch {
		r, token = pr.mgr.pollHere(disk, &g, args[2])
	}
	w := resp.Writer{}
	if !disk {
		w.Array(2)
	} else if w.Array(3); r.local {
		w.Int(1)
	} else {
		w.Int(0)
	}
	w.Int(r.replicas)
	w.Bulk(token)
	pr.Complete(h.ID, w.B)
	return nil
}

// parsePoll parses the reply that replyToPoll writes.
func parsePoll(disk bool, reply []byte) (r pollResult, token []byte, ok bool) {
	elements, body, _ := resp.ParseArray(reply)
	if disk {
		first, rest := resp.CutReply(body)
		flag, _ := resp.ParseInt(first)
		r.local, elements, body = flag == 1, elements-1, rest
	}
	count, body := resp.CutReply(body)
	r.replicas, ok = resp.ParseInt(count)
	token, isBulk := resp.ParseBulk(body)
	wellFormed := ok && isBulk && elements == 2
	inRange := r.replicas >= 0 && r.replicas <= ring.MaxReplicas
	return r, token, wellFormed && inRange && validToken(disk, token)
}
