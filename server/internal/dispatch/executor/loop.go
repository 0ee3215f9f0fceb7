package executor

import (
	"math/bits"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/ownership"
	"github.com/ringcache/ringcache/server/internal/dispatch/proxy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
)

// Executor is an event loop's part in running commands. Only that loop's goroutine touches it, but for what is atomic or has a lock.
type Executor struct {
	n      *Shared
	ev     *netloop.Loop
	usage  *stats.Counters
	req    *request.Loop
	copies *replicator.Loop
	view   *ownership.View
	links  *proxy.Proxy
	news   *broker.Loop
	onward onward

	Ctx     command.Ctx  // of the command being run; one at a time
	running *command.Row // of the command that runs in Ctx; nil = none does
	asker   asker        // of the last one that ran in ctx for no session
	once    *replicator.Once
	out     []byte // scratch: replies to takers

	part coverage               // of the Everywhere command that is run
	good func(slot uint16) bool // whether a slot has the replicas that writes to it ask for

	live  func(slot uint16) bool // liveHere
	fresh time.Duration          // monotonic: since when a stream must have stood, that its copies may be read

	Gate       *Barrier     // of this batch
	gates      []*Barrier   // of earlier ones, in their order: closed
	gated      atomic.Int32 // how many; other loops look at it
	gatedBytes int          // of replies in gates
	spareGates []*Barrier

	waiting  waiting
	readings readings
	ahead    ahead
	timing   timing
}

// Begin fixes the time and the rules by which the commands of a batch run.
func (l *Executor) Begin() {
	l.Ctx.Now = l.ev.Now()
	if l.Ctx.Good = nil; l.view.Settings.MinReplicas > 0 {
		l.Ctx.Good = l.good
	}
}

// Execute runs the call in l.Ctx as a command of row, and counts it. bytes is the size of the request. A command
// that has to be run again, because it is Locked or NeedsTransaction, is not counted.
func (l *Executor) Execute(row *command.Row, bytes int) (outcome command.Outcome) {
	c, st, began := &l.Ctx, l.usage.Commands, l.timing.from
	l.timing.from = 0
	if len(l.waiting.toServe) > 0 {
		l.serveReady()
		began = 0
	}
	if !l.readings.none() && row.Keyed() {
		l.readBefore(row, c.Slot)
		began = 0
	}
	start := len(c.Out.B)
	l.running = row
	l.usage.Count[stats.Executed]++
	st.Begin(row)
	if began == 0 {
		began = clock.Tick()
	}
	if row.Route == command.Everywhere {
		outcome = l.executePart(row)
	} else {
		outcome = c.Execute(row)
	}
	l.running = nil
	l.timing.ended = clock.Tick()
	took := l.timing.ended.Since(began)
	if b := c.Out.B; outcome != command.Done || len(b) <= start || b[start] == '-' || !st.Quick(row, took+l.timing.before) {
		l.count(row, outcome, b[start:], took)
	}
	if row.Keyed() {
		l.usage.Ran(c, row, bytes, len(c.Out.B)-start+c.LentBytes(), int(took))
	}
	if len(c.Ready) > 0 {
		l.takeReady(c)
	}
	return outcome
}

// executePart restricts an Everywhere command to the slots of l.part.
func (l *Executor) executePart(row *command.Row) command.Outcome {
	c, owned := &l.Ctx, l.Ctx.Owned
	c.Owned, c.Cover, c.Leave = l.part.cover.Has, &l.part.cover, l.part.leave
	outcome := c.Execute(row)
	c.Owned, c.Cover, c.Leave = owned, nil, nil
	return outcome
}

// ExecuteZeroCopy is Execute for a request whose bytes no longer change, so that replication need not copy its value.
func (l *Executor) ExecuteZeroCopy(row *command.Row, raw []byte) command.Outcome {
	l.copies.Lend(raw)
	outcome := l.Execute(row, len(raw))
	l.copies.Lend(nil)
	return outcome
}

// RunNow executes r on this node and completes it. MustHold: it has to be tried again when a transaction has given the slot back, or when messages may be published.
func (l *Executor) RunNow(r *request.Request, slot uint16) request.Verdict {
	if r.Row.Publishes() {
		if !l.news.Node().Ready() {
			return request.MustHold
		}
		l.news.Gather()
	}
	c := &l.Ctx
	c.Load(r.Caller, nil, r.Args, slot, l.out[:0])
	if r.Part {
		c.Alone = isAlone(r.To)
	}
	if r.ID.Origin != 0 {
		c.Request, l.once.By = r.ID, callerOf(r.To)
		c.Request.Own = l.once.By == nil
	}
	l.asker = asker{request.ID{To: r.To, Tag: r.Tag}, r.Hops, r.InVain, r.Kept && l.Brings(r.Row, len(r.Raw))}
	outcome := l.Execute(r.Row, len(r.Raw))
	c.Request = command.RequestID{}
	if c.Prepared != nil {
		c.Prepared = nil // a taker may run commands of its own
	}
	switch outcome {
	case command.Locked:
		return request.MustHold
	case command.NeedsTransaction:
		return request.MustRunApart
	case command.Offload:
		l.FinishBeside(r.To, r.Tag, r)
		return request.Finished
	case command.Blocked:
		l.wait(r, c.Waiting())
		return request.Finished
	case command.Done:
	}
	if r.Part {
		c.Out.B = AppendLeft(c.Out.B, l.part.left, l.view.Map)
	}
	if r.Row.Publishes() && l.news.Delays() && string(c.Out.B) != nobody {
		l.news.Owe(r.To, r.Tag, c.Out.B)
		l.out = c.Out.B
		return request.Finished
	}
	l.giveReply(r.To, r.Tag, c.Out.B, !r.Row.Publishes() && l.needsAcksFor(r, slot))
	return request.Finished
}

// nobody is the reply to a PUBLISH whose message goes nowhere.
const nobody = ":0\r\n"

// giveReply completes with b, at once or when the gate of this batch opens; b then is this loop's buffer for the next such reply.
func (l *Executor) giveReply(to request.ReplySink, tag uint32, b []byte, held bool) {
	if held {
		l.Gate.owe(to, tag, b)
		if cap(b) <= maxKeptReply {
			l.out = b
		}
		return
	}
	l.out = nil // a taker may run commands of its own
	to.Complete(tag, b)
	if l.out == nil && cap(b) <= maxKeptReply {
		l.out = b
	}
}

// maxKeptReply is the size up to which a loop keeps its buffer for replies to takers.
const maxKeptReply = 1 << 20

// AwaitsAll reports whether transactions over several nodes have all slots of a part. Then it has to be tried again when one of them has been given back.
func (l *Executor) AwaitsAll(cover *ring.SlotSet) bool {
	return l.n.Keyspace.AnyTaken() && l.n.Keyspace.AwaitAll(cover)
}

// RunPart runs this node's own part of a cluster-wide command for those of its slots that this node serves.
func (l *Executor) RunPart(r *request.Request) {
	l.cover(&l.part, r.Cover)
	l.RunNow(r, 0)
}

// GoodNow is Ctx.Good for any goroutine. It goes by the map and the settings of this moment.
func (l *Executor) GoodNow() func(slot uint16) bool {
	if l.Ctx.Good == nil {
		return nil
	}
	m, least := l.view.Map, l.view.Settings.MinReplicas
	return func(slot uint16) bool { return enough(m, slot, least) }
}

// enough reports whether a slot has so many replicas in sync.
func enough(m *ring.Map, slot uint16, n int) bool { return bits.OnesCount8(m.Slots[slot].InSync) >= n }

// UnderWay answers, after a panic on the loop, the command that was run, and for whom if that was no session. nil = none was.
func (l *Executor) UnderWay() (c *command.Ctx, by request.ID) {
	switch w := l.waiting.ctx.Retrying(); {
	case w != nil:
		return &l.waiting.ctx, w.User.(*Waiter).ID
	case l.readings.now != nil:
		rd := l.readings.now
		return &rd.ctx, request.ID{To: rd.again.To, Tag: rd.again.Tag}
	case l.running == nil:
		return nil, by
	}
	return &l.Ctx, l.asker.ID
}

// HasMore reports whether the next batch has something to do though nobody asks for anything.
func (l *Executor) HasMore() bool {
	return !l.readings.none() || l.n.Waiters.Marked() || len(l.waiting.toServe) > 0
}
