package replicator

import (
	"errors"
	"fmt"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// inStream is the receiving end of a primary's stream.
type inStream struct {
	l      *Loop
	c      *netloop.Conn
	peer   ring.NodeID
	to     *target
	r      *replication.Receiver
	unread []byte // received bytes: an incomplete frame, or frames that wait for a newer cluster map
	deaf   bool   // input was discarded because the journal could not take it

	incomplete, preSent addend        // see Replicator.ArrivingBytes
	readAt              time.Duration // monotonic
}

func (in *inStream) Data(_ *netloop.Conn, p []byte) {
	if in.deaf = in.deaf || in.l.rep.ignoresStreams(); in.deaf {
		return // the primary times out, and takes this node out of the in-sync sets
	}
	in.l.usage.SuspendTiming()
	in.l.usage.Count[stats.ReplIn] += int64(len(p))
	if lacks := in.r.BytesNeeded(in.unread) - len(in.unread); 0 < lacks && lacks < len(p) {
		in.feed(p[:lacks]) // the frames after the partial one then need no copy
		p = p[lacks:]
	}
	if !in.c.Closed() {
		in.feed(p)
	}
	in.l.pingEarly()
}

// feed processes the unread bytes, followed by p.
func (in *inStream) feed(p []byte) {
	if len(in.unread) > 0 {
		in.unread = bus.AppendPartial(in.unread, p, in.r.BytesNeeded(in.unread))
		p = in.unread
	}
	in.receive(p)
}

func (in *inStream) receive(p []byte) {
	in.c.Reserve(responseReserve)
	in.to.ctx.Now = time.Now().UnixMilli()
	if len(p) >= ZeroCopyMin && within(p, in.unread) {
		in.to.immutable = p
	}
	rest, out, err := in.r.Receive(p, in.c.Out, clock.Mono())
	if in.to.immutable != nil && len(rest) < len(p) {
		in.unread = nil // do not reuse the buffer: a backlog may point into it
	}
	in.to.immutable, in.to.ahead.left = nil, nil
	in.c.Out = out
	in.c.Dirty()
	in.l.rep.trimSuperseded()
	if len(in.to.diverged) > 0 {
		in.logDivergences()
	}
	if err == nil {
		in.c.Out = in.r.ReportMap(in.c.Out)
	}
	if err != nil {
		if !errors.Is(err, replication.ErrReplaced) { // otherwise the peer has reconnected, or was removed
			in.l.rep.host.Logger.Warn("closing an inbound replication stream", "node", in.peer, "err", err)
		}
		in.c.Close(err)
		return
	}
	in.unread = bus.KeepRest(in.unread, rest)
	long := in.r.ReceivingLong(in.unread)
	in.countArriving(long)
	paced := in.mustSlowDown(long)
	in.c.ReadLong(long || in.r.BytesNeeded(in.unread) >= netloop.LongInput)
	if in.r.Waiting() || paced {
		in.c.Pause()
	}
}

// resume reports a new map to the primary, and processes the frames that waited for it.
func (in *inStream) resume() {
	switch {
	case in.c.Closed(), in.deaf:
	case in.c.Paused():
		in.receive(in.unread)
		if !in.r.Waiting() {
			in.c.Resume()
		}
	default:
		in.c.Reserve(responseReserve)
		in.c.Out = in.r.ReportMap(in.c.Out)
		in.c.Dirty()
	}
}

func (in *inStream) reportUnfollowed() {
	if in.c.Closed() || in.deaf || !in.r.HasUnfollowed() {
		return
	}
	in.c.Reserve(responseReserve)
	before := len(in.c.Out)
	if in.c.Out = in.r.ReportUnfollowed(in.c.Out); len(in.c.Out) > before {
		in.c.Dirty()
	}
}

func (in *inStream) reportSynced() {
	if in.c.Closed() || in.deaf || !in.r.AwaitsDisk() {
		return
	}
	in.c.Reserve(responseReserve)
	in.c.Out = in.r.ReportSynced(in.c.Out)
	in.c.Dirty()
}

func (in *inStream) requestPings(now time.Duration) {
	if in.c.Closed() || !in.r.WasRead() {
		return
	}
	in.c.Reserve(responseReserve)
	before := len(in.c.Out)
	if in.c.Out = in.r.RequestPings(in.c.Out, now); len(in.c.Out) > before {
		in.c.Dirty()
	}
}

func (in *inStream) Drained(*netloop.Conn) {}

func (in *inStream) Close(*netloop.Conn, error) {
	delete(in.l.inStreams, in)
	in.incomplete.set(&in.l.rep.incomplete, 0)
	in.preSent.set(&in.l.rep.preSentNeeds, 0)
	in.r.Closed()
}

// responseReserve is the output space in bytes that suffices for most responses to a primary.
const responseReserve = 128

// target implements replication.Target on the keyspace.
type target struct {
	rep       *Replicator
	ctx       command.Ctx
	ahead     keysAhead
	clockLead int64        // ms by which this node's clock was ahead of the primary's at the last hints
	bulk      int          // bulk effects since Lock
	immutable []byte       // the input being processed, if Retain may point into it instead of copying
	diverged  []divergence // slots in which an effect failed; logged once no lock is held
}

type divergence struct {
	slot uint16
	why  error
}

func newTarget(c *Replicator) *target {
	return &target{rep: c, ctx: command.NewCtx(command.Env{KS: c.host.Keyspace, SlotOf: ring.SlotOf, Table: c.host.Table})}
}

func (t *target) Lock(slot uint16) {
	t.ctx.KS.LockSlot(slot)
	t.bulk = 0
}

// needsWorker counts an effect, and reports whether it is too much work for the event loop.
func (t *target) needsWorker(args [][]byte) bool {
	if len(args) < 4 {
		return false
	}
	if command.IsBulkEffect(args) {
		t.bulk++
	}
	return t.isLong(args)
}

// isLong reports whether an effect builds a large collection, or belongs to a write whose bulk effects have started the
// backlog. Such a write is exempt from Options.Buffer, as it is on the primary.
func (t *target) isLong(args [][]byte) bool {
	return t.bulk > maxBulkEffects || t.ctx.Table.IsSlowEffect(args)
}

func (t *target) Unlock(slot uint16) { t.ctx.KS.UnlockSlot(slot) }

func (t *target) Check(slot uint16, args [][]byte) error {
	if long := t.isLong(args); (long || t.rep.backlogs.has(slot)) && !t.rep.backlogs.fits(args, long, t.rep.opt.Buffer) {
		return errBacklogs
	}
	return t.ctx.CheckEffect(slot, args)
}

func (t *target) Apply(slot uint16, db int, args [][]byte, filling bool) error {
	if t.rep.backlogs.at(slot) == nil && (filling || !t.needsWorker(args)) {
		t.ctx.Hint = t.ahead.take(args)
		err := t.applyNow(slot, db, args, filling)
		t.ctx.Hint = nil
		return err
	}
	err := t.Check(slot, args) // a failure must be reported before the acknowledgement
	if err == nil {
		t.enqueue(slot, db, args, t.Retain)
	}
	return err
}

// Retain returns p in memory that never changes. It avoids copying long input, which would stall the event loop.
func (t *target) Retain(p []byte) []byte {
	if len(p) >= ZeroCopyMin && within(p, t.immutable) {
		return p
	}
	return longcopy.Append([]byte{}, p)
}

// retainLate retains an argument of ApplyLate. It copies short ones, so that they do not pin a large buffer.
func retainLate(arg []byte) []byte {
	if len(arg) >= ZeroCopyMin {
		return arg
	}
	return longcopy.Append([]byte{}, arg)
}

func (t *target) ApplyLate(slot uint16, db int, args [][]byte) error {
	if t.rep.backlogs.at(slot) == nil && !t.needsWorker(args) {
		return t.applyNow(slot, db, args, false)
	}
	t.enqueue(slot, db, args, retainLate)
	return nil
}

// applyNow applies an effect. An error reply means divergence, because the command succeeded on the primary.
func (t *target) applyNow(slot uint16, db int, args [][]byte, filling bool) error {
	if filling {
		t.ctx.KS.BeginCopy()
		defer t.ctx.KS.EndCopy()
	}
	t.ctx.Out.B = t.ctx.Out.B[:0]
	done := t.ctx.ApplyLocked(slot, db, args)
	t.rep.touchSnapshots(slot, db, args)
	var refusal error
	if resp.IsError(t.ctx.Out.B) {
		refusal = fmt.Errorf("%.20q was refused: %.100q", args[0], t.ctx.Out.B)
	}
	switch {
	case !done && refusal == nil:
		return command.ErrUnknownEffect
	case done && filling:
		return t.trackGaps(slot, db, args, refusal)
	}
	return refusal
}

func (t *target) FinishSync(slot uint16) error {
	t.rep.host.OnFullSync(t.ctx.KS.SlotBytes(slot))
	err := t.rep.gaps.finish(slot)
	if err == nil {
		t.rep.superseded.free(slot)
	}
	return err
}

// maxLoggedDivergences limits the log lines per read.
const maxLoggedDivergences = 16

func (t *target) Diverged(slot uint16, why error) {
	if len(t.diverged) < maxLoggedDivergences {
		t.diverged = append(t.diverged, divergence{slot, why})
	}
}

func (in *inStream) logDivergences() {
	for _, c := range in.to.diverged {
		in.l.rep.host.Logger.Error("replica could not apply a write and needs a full sync", "slot", c.slot, "primary", in.peer, "err", c.why)
	}
	clear(in.to.diverged)
	in.to.diverged = in.to.diverged[:0]
}

func (t *target) Load(slot uint16, db int, counts bool, images []byte) error {
	if counts {
		return t.load(slot, db, store.AccessLFU, images)
	}
	return t.load(slot, db, store.AccessLRU, images)
}

func (t *target) load(slot uint16, db int, mode store.AccessMode, images []byte) error {
	origin := store.AccessOrigin{Mode: mode, ClockLead: t.clockLead}
	return t.ctx.KS.Load(slot, db, images, origin, t.ctx.Now, func(key []byte) bool {
		if t.rep.gaps.n.Load() > 0 {
			t.rep.gaps.fill(slot, gap{db, string(key)})
		}
		return t.ctx.SlotOf(key) == slot
	})
}

func (t *target) Reserve(slot uint16, keys int) { t.ctx.KS.Reserve(slot, keys) }

func (t *target) PrefetchKeys(keys []replication.Key) { t.ahead.prefetch(t.ctx.KS, keys) }
